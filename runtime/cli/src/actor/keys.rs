//! Selects the actors for `actor delete`, `resume` and `forget`: one key, or many with `--prefix` or `--all`.
//!
//! A change to many actors first runs as a dry run, so that the user can confirm their number.

use super::Target;
use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::output;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use futures::future::BoxFuture;
use leasehold_contract::{KeysChanged, MailboxAddress, RefusedKey};
use leasehold_core::ids::Namespace;
use serde_json::json;

/// The most keys, and the most refusals, that a report lists individually.
pub(super) const NAMED_MAX: usize = 10;

/// One key, or many of one name.
#[derive(Args, Debug)]
pub(super) struct Keys {
    /// The actor, such as cart/ann. With --prefix or --all, pass only the name, such as cart.
    #[arg(value_name = "NAME[/KEY]", value_parser = split)]
    address: (String, Option<String>),
    /// Select all actors of this name whose key starts with this prefix.
    #[arg(long, conflicts_with = "all", value_parser = NonEmptyStringValueParser::new())]
    pub prefix: Option<String>,
    /// Select all actors of this name.
    ///
    /// With --prefix or --all, the command counts the matching actors of one namespace and asks you to confirm. If it
    /// is interrupted, run it again. It exits with code 1 if any actor could not be changed.
    #[arg(long)]
    pub all: bool,
    /// The actor's namespace. Defaults to your API key's namespace, or `default`.
    #[arg(long)]
    pub namespace: Option<Namespace>,
    /// Show what would change, without changing anything.
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub connection: Connection,
}

/// Parses `NAME` or `NAME/KEY`.
fn split(text: &str) -> Result<(String, Option<String>), String> {
    if text.contains('/') {
        return super::split(text).map(|(name, key)| (name, Some(key)));
    }
    MailboxAddress::check_name(text).map_err(|error| error.to_string())?;
    Ok((text.to_owned(), None))
}

/// Changes the page of actors after a cursor. If its second argument is true, it only makes a dry run.
pub(super) type Change<'a> = dyn Fn(Option<String>, bool) -> BoxFuture<'a, Result<KeysChanged, CliError>> + Sync + 'a;

/// The sum of the pages of a change.
#[derive(Default)]
struct Tally {
    changed: usize,
    /// The number of actors that could not be changed.
    kept: usize,
    /// The first few keys that were changed.
    keys: Vec<String>,
    /// The first few refusals.
    refused: Vec<RefusedKey>,
}

impl Keys {
    pub fn name(&self) -> &str {
        &self.address.0
    }

    /// Returns true if the command must make a dry run before it changes anything.
    pub const fn previews(&self) -> bool {
        self.dry_run || !self.connection.yes
    }

    /// Returns the one actor that was named, or none for many.
    pub fn one(&self) -> Result<Option<Target>, CliError> {
        let name = self.name();
        match (&self.address.1, self.all || self.prefix.is_some()) {
            (Some(key), false) => Ok(Some(self.target(key))),
            (None, true) => Ok(None),
            (Some(_), true) => {
                Err(invalid("NAME", format!("with --prefix or --all, pass only the name ({name}) without a key")))
            }
            (None, false) => Err(invalid(
                "NAME/KEY",
                format!("the actor key is missing; write {name}/KEY, or add --prefix or --all"),
            )),
        }
    }

    pub fn target(&self, key: &str) -> Target {
        Target {
            address: (self.name().to_owned(), key.to_owned()),
            namespace: self.namespace.clone(),
            connection: self.connection.clone(),
        }
    }

    /// Previews a change, asks for confirmation, and makes the change.
    ///
    /// `action` and `done` are its verb in the prompt and in the report, such as "delete" and "deleted".
    pub async fn change(&self, action: &str, done: &str, change: &Change<'_>) -> Result<(), CliError> {
        let as_json = self.connection.json;
        if self.previews() {
            let preview = self.tally(change, true, "found").await?;
            // If nothing will be changed, the preview is the final output. With `--json`, only that is printed.
            let is_last = self.dry_run || preview.changed == 0;
            if is_last || !as_json {
                self.show(&preview, true, &format!("to {action}"));
            }
            if self.dry_run {
                return Ok(());
            }
            if is_last {
                return preview.verdict();
            }
            self.connection.confirm_to(&format!("{action} {}", self.counted(preview.changed)))?;
        }

        let report = self.tally(change, false, done).await?;
        self.show(&report, false, done);
        report.verdict()
    }

    fn counted(&self, keys: usize) -> String {
        format!("{keys} {} of {}", if keys == 1 { "key" } else { "keys" }, self.name())
    }

    /// Runs a change page by page, and sums the results. `done` is the verb in the progress messages.
    async fn tally(&self, change: &Change<'_>, dry_run: bool, done: &str) -> Result<Tally, CliError> {
        let mut tally = Tally::default();
        let mut cursor = None;
        loop {
            let page = change(cursor, dry_run).await.inspect_err(|_| {
                if tally.changed > 0 && !dry_run && !self.connection.json {
                    output::note(&format!("actors {done}: {}; run the same command again to continue", tally.changed));
                }
            })?;
            tally.changed += page.keys.len();
            tally.kept += page.refused.len();
            tally.keys.extend(page.keys.into_iter().take(NAMED_MAX - tally.keys.len()));
            tally.refused.extend(page.refused.into_iter().take(NAMED_MAX - tally.refused.len()));
            cursor = page.next;
            if cursor.is_none() {
                return Ok(tally);
            }
            output::advance(&format!("{done} so far: {}", tally.changed), self.connection.json);
        }
    }

    fn show(&self, tally: &Tally, dry_run: bool, done: &str) {
        let Tally { changed, kept, keys, refused } = tally;
        if self.connection.json {
            let report =
                json!({"dry_run": dry_run, "changed": changed, "kept": kept, "keys": keys, "refused": refused});
            return output::json(&report);
        }
        for one in refused {
            output::note(&output::printable(&format!("not changed: {}", one.reason)));
        }
        let more = if *changed > keys.len() { ", …" } else { "" };
        let named = if keys.is_empty() { String::new() } else { format!(" ({}{more})", keys.join(", ")) };
        output::data(&output::printable(&format!("{done}: {}{named}", self.counted(*changed))));
    }
}

impl Tally {
    /// Fails if any actor could not be changed.
    fn verdict(&self) -> Result<(), CliError> {
        match self.kept {
            0 => Ok(()),
            kept => Err(CliError::Failed(format!(
                "actors that could not be changed: {kept}; fix the reported problems and run the command again"
            ))),
        }
    }
}
