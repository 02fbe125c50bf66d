//! `leasehold profile`: keeps the addresses and tokens of servers under names.

pub(crate) mod choice;
mod file;

pub(crate) use file::folder;

use crate::error::{CliError, invalid};
use crate::server::Server;
use crate::table::Table;
use crate::variables::variable;
use crate::{codec, output};
use clap::{Args, Subcommand};
use file::{Profile, Profiles};
use serde_json::{Value, json};
use std::fmt;
use std::io::{BufRead, IsTerminal, Read, stdin};
use std::path::PathBuf;

/// The most bytes of a token on the standard input.
const TOKEN_BYTES_MAX: u64 = 16 << 10;

/// Save server URLs and tokens as named profiles.
#[derive(Args, Debug)]
pub struct ProfileArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Save a server's URL and token as a profile.
    Add(Add),
    /// Set the default profile, for commands that do not specify a server.
    Use {
        /// The profile name.
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Clear the default profile.
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// List the profiles, without their tokens.
    List {
        /// Print the output as JSON.
        #[arg(long)]
        json: bool,
    },
    /// Delete a profile and its token.
    Remove {
        /// The profile name.
        name: String,
    },
}

#[derive(Args)]
struct Add {
    /// The profile name: letters, digits and `._-`.
    name: String,
    /// The server's http:// or https:// URL, or several node URLs separated by commas.
    #[arg(long)]
    url: String,
    /// The API key or root token. Prefer --token-stdin, which keeps the token out of your shell history.
    #[arg(long)]
    token: Option<String>,
    /// Read the token from stdin.
    #[arg(long, conflicts_with = "token")]
    token_stdin: bool,
    /// A PEM file with CA certificates to trust instead of the system's.
    #[arg(long)]
    ca_file: Option<PathBuf>,
    /// The name of a codec encryption key, and the file that contains it. Repeat the option to add older keys for
    /// decryption; the first key is used to encrypt.
    ///
    /// The idempotency keys of `submit --file` are not encrypted. If the profile has the codec, `actor export` writes
    /// decrypted states, and `actor import` encrypts them.
    #[arg(long, value_name = "NAME=FILE")]
    codec_key_file: Vec<String>,
    /// The folder in which your codec keeps large values.
    ///
    /// The command line cannot show large values that the codec has moved to S3. It prints their encoded form instead,
    /// and exits with code 1.
    #[arg(long, value_name = "FOLDER")]
    codec_folder: Option<PathBuf>,
    /// Ask for confirmation before each command that changes something.
    ///
    /// Without a terminal, such a command fails unless you pass --yes. The confirmation only guards against mistakes.
    /// To really restrict access, give the profile an API key with fewer permissions.
    #[arg(long)]
    protected: bool,
    /// Overwrite an existing profile with this name, including all its settings.
    #[arg(long)]
    replace: bool,
}

impl fmt::Debug for Add {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Add").field("name", &self.name).finish_non_exhaustive()
    }
}

impl ProfileArgs {
    pub(crate) const fn is_json(&self) -> bool {
        matches!(self.verb, Verb::List { json: true })
    }

    pub(crate) fn run(&self) -> Result<(), CliError> {
        match &self.verb {
            Verb::Add(add) => add.run(),
            Verb::List { json } => Profiles::load().map(|all| list(&all, *json)),
            Verb::Use { name, .. } => {
                Profiles::change(&mut |all| {
                    name.as_deref().map(|name| all.get(name)).transpose()?;
                    all.current.clone_from(name);
                    Ok(())
                })?;
                let variables = ["LEASEHOLD_URL", "LEASEHOLD_PROFILE", "LEASEHOLD_CONFIG"];
                if let Some(name) = variables.into_iter().find(|name| variable(name).is_some()) {
                    output::warn(&format!("{name} is set in this shell, and overrides the default profile"));
                }
                Ok(())
            }
            Verb::Remove { name } => Profiles::change(&mut |all| {
                all.get(name)?;
                all.profiles.remove(name);
                all.current.take_if(|current| current == name);
                Ok(())
            }),
        }
    }
}

impl Add {
    fn run(&self) -> Result<(), CliError> {
        let name = self.name.as_str();
        if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "._-".contains(c)) {
            return Err(invalid("name", "a profile name must consist of letters, digits and `._-`"));
        }
        let token = if self.token_stdin { Some(read_token()?) } else { self.token.clone() };
        let token = token.map(|token| token.trim().to_owned()).filter(|token| !token.is_empty());
        let ca_file = self.ca_file.as_ref().map(std::path::absolute).transpose();
        let ca_file = ca_file.map_err(|error| invalid("ca_file", error))?;
        Server::new(&self.url, token.as_deref())?.trusting(ca_file.as_deref())?;
        let codec = codec::Settings::of(&self.codec_key_file, self.codec_folder.as_deref())?;
        let profile = Profile { url: self.url.trim().to_owned(), token, ca_file, protected: self.protected, codec };
        Profiles::change(&mut |all| match all.profiles.insert(name.to_owned(), profile.clone()) {
            Some(_) if !self.replace => {
                Err(CliError::Failed(format!("the profile {name} already exists; pass --replace to overwrite it")))
            }
            _ => Ok(()),
        })?;
        output::note(&format!(
            "profile saved; use it with `--profile {name}`, or make it the default with `leasehold profile use {name}`"
        ));
        Ok(())
    }
}

fn read_token() -> Result<String, CliError> {
    let (mut bytes, mut input) = (Vec::new(), stdin().lock().take(TOKEN_BYTES_MAX + 1));
    let read = if stdin().is_terminal() {
        output::note("Paste the token, and press Enter:");
        input.read_until(b'\n', &mut bytes)
    } else {
        input.read_to_end(&mut bytes)
    };
    read.map_err(|source| CliError::Unreadable { path: "the standard input".to_owned(), source })?;
    let text = leasehold_input::text(&bytes).map_err(|error| invalid("token", error))?;
    if text.trim().is_empty() || bytes.len() as u64 > TOKEN_BYTES_MAX {
        return Err(invalid("token", format!("stdin must contain only the token, of 1 to {TOKEN_BYTES_MAX} bytes")));
    }
    Ok(text.into_owned())
}

fn list(all: &Profiles, as_json: bool) {
    let is_current = |name: &String| all.current.as_ref() == Some(name);
    if as_json {
        let items = all.profiles.iter().map(|(name, Profile { url, token, ca_file, protected, codec })| {
            json!({
                "name": name, "url": url, "has_token": token.is_some(), "protected": protected,
                "has_codec": codec.is_some(),
                "ca_file": ca_file.as_ref().map(|file| file.to_string_lossy()), "is_current": is_current(name),
            })
        });
        return output::json(&json!({"items": items.collect::<Value>()}));
    }
    if all.profiles.is_empty() {
        return output::note("no profiles; create one with `leasehold profile add NAME --url URL`");
    }
    let mut table = Table::new(["", "PROFILE", "URL", "TOKEN", "PROTECTED", "CODEC"]);
    let word = |is_so| if is_so { "yes" } else { "no" };
    for (name, profile) in &all.profiles {
        let mark = if is_current(name) { "*" } else { "" };
        let Profile { url, token, protected, codec, .. } = profile;
        table.row([mark, name, url, word(token.is_some()), word(*protected), word(codec.is_some())]);
    }
    output::data(&table.to_string());
}
