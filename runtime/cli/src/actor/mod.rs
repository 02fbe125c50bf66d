//! `leasehold actor`: calls durable and live actors, and manages their states and mailboxes.

mod delete;
mod keys;
mod live;
mod mailbox;
mod repair;
mod send;
mod state;
mod transfer;

use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::payload;
use clap::{Args, Subcommand};
use leasehold_contract::{EngineError, JsonText, MailboxAddress};
use leasehold_core::error::ValidationKind;
use leasehold_core::ids::Namespace;
use serde_json::value::RawValue;
use std::path::Path;

/// Call durable and live actors, and manage their states and mailboxes.
#[derive(Args, Debug)]
pub struct ActorArgs {
    #[command(subcommand)]
    verb: Box<Verb>,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Call a method, and print its result.
    ///
    /// If only live actors have the name, the call goes to an exposed method of the live actor. It runs at most once.
    Ask(send::Ask),
    /// Call a method without waiting for the result, and print the message id.
    ///
    /// If only live actors have the name, the call goes to an exposed method of the live actor, and has no id.
    Tell(send::Message),
    /// Print the stored state of an actor.
    State(Target),
    /// Print an actor's state, and print it again whenever it changes.
    Watch(Target),
    /// Replace an actor's stored state.
    ///
    /// To copy a state together with its schema version, pipe the output of `actor state --json` into --state-file -.
    Edit(state::Edit),
    /// Delete the state and reminders of one or more actors, and clear any pause.
    ///
    /// With --prefix or --all, actors that have pending messages are deleted only if you add --cancel.
    Delete(delete::Delete),
    /// Show an actor's queued messages and reminders, and whether it is paused.
    ///
    /// For a live actor, show its node, age, queue, running method and stored state.
    Show(mailbox::Show),
    /// Stop the instance of a live actor.
    ///
    /// The instance runs its stop hook, and loses what it keeps only in memory, including its timers. Its stored state
    /// stays. A queued or later message starts a new instance.
    Stop(Target),
    /// Pause an actor's mailbox. New messages are accepted, but do not start.
    Pause(mailbox::Pause),
    /// Resume the paused mailbox of one or more actors.
    ///
    /// With --prefix or --all, --retry selects the mailboxes that a failed message paused, and --skip also selects
    /// those that are stuck behind their first message. Without either option, the command selects the mailboxes that
    /// an operator paused.
    Resume(repair::Resume),
    /// Remove a reminder from one or more actors.
    ///
    /// This also cancels the reminder's message if it has not started.
    Forget(repair::Forget),
    /// List actors, and the mailboxes of ordered tasks.
    ///
    /// The list begins with the number of running instances of each live actor on each node, unless you filter by more
    /// than a name.
    ///
    /// --idle, --min-bytes and --schema-below can be slow, because they read the actors' states until they have a full
    /// page of matches. A state that has not changed since the upgrade to store format 6 has no modification time, so
    /// it matches any --idle.
    List(mailbox::List),
    /// Print actor states and their schema versions as JSON Lines.
    ///
    /// Each line has the fields `namespace`, `name`, `key`, `schema` and `state`, and for a live actor `is_live`. The
    /// lines are in no particular order.
    /// Numbers and the order of fields within a state are preserved exactly. Your API key needs the `payloads` scope.
    ///
    /// An export is not a consistent snapshot, so stop all writes before you use it to move actors. It does not include
    /// reminders, pending messages or mailbox pauses, and a warning tells you how many of those were left out.
    ///
    /// If you use a codec that is not configured in your profile, states are exported encrypted, and large states stay
    /// in the codec's object storage, so you must copy those objects too.
    Export(transfer::Export),
    /// Import actor states from an export. You can safely run it again.
    ///
    /// The whole file is checked first, and nothing is stored if any line is invalid. Each imported state gets a new
    /// version and modification time, and identical states are skipped. If an actor already has a different state or
    /// schema, the command keeps the existing state and exits with code 1.
    ///
    /// Your API key needs the scopes `payloads` and `operate`.
    Import(transfer::Import),
}

/// An actor on a server.
#[derive(Args, Debug)]
struct Target {
    /// The actor, such as cart/ann. The mailbox of `submit --ordered-by KEY` is ordered/KEY.
    #[arg(value_name = "NAME/KEY", value_parser = split)]
    address: (String, String),
    /// The actor's namespace. Defaults to your API key's namespace, or `default`.
    #[arg(long)]
    namespace: Option<Namespace>,
    #[command(flatten)]
    connection: Connection,
}

/// Builds the arguments of an operation on a [`Target`].
macro_rules! at {
    ($args:ident, $target:expr $(, $further:expr)?) => {
        leasehold_contract::$args::new(&$target.address.0, &$target.address.1 $(, $further)?)
            .in_namespace($target.namespace.clone())
    };
}
use at;

/// Splits at the first slash, because only a key may have further ones.
fn split(text: &str) -> Result<(String, String), String> {
    let (name, key) = text.split_once('/').ok_or("expected an actor name and a key, such as cart/ann")?;
    let address = MailboxAddress::new(Namespace::new("default"), name, key).map_err(|error| error.to_string())?;
    Ok((address.name, address.key))
}

/// Reads JSON from an argument or a file, which may be in UTF-16. `most` is the size limit in bytes, and `field` names
/// the value in errors.
fn json(field: &str, text: Option<&str>, file: Option<&Path>, most: usize) -> Result<Option<JsonText>, CliError> {
    // Allow four times the limit here, because a file in UTF-16 is larger than the JSON that is sent. The server checks
    // the exact size.
    let bytes = match (text, file) {
        (Some(text), _) => text.as_bytes().to_vec(),
        (None, Some(path)) => payload::file_bytes(path, 4 * most)?,
        (None, None) => return Ok(None),
    };
    if bytes.len() > 4 * most {
        let detail =
            format!("{field}: exceeds the limit of {most} bytes; store the data elsewhere and keep a reference");
        return Err(EngineError::validation(ValidationKind::PayloadTooLarge, detail).into());
    }
    let text = leasehold_input::text(&bytes).map_err(|error| invalid(field, error))?;
    let json = serde_json::from_str::<&RawValue>(&text).map_err(|error| {
        invalid(field, format!("not JSON ({error}); a string needs double quotes, as in '\"tea\"'"))
    })?;
    Ok(JsonText::new(json.get().to_owned()))
}

impl ActorArgs {
    pub(crate) fn connection(&mut self) -> &mut Connection {
        let target = match &mut *self.verb {
            Verb::List(args) => return &mut args.connection,
            Verb::Export(args) => return &mut args.connection,
            Verb::Import(args) => return &mut args.connection,
            Verb::Delete(args) => return &mut args.keys.connection,
            Verb::Resume(args) => return &mut args.keys.connection,
            Verb::Forget(args) => return &mut args.keys.connection,
            Verb::Ask(args) => &mut args.message.target,
            Verb::Tell(args) => &mut args.target,
            Verb::Edit(args) => &mut args.target,
            Verb::Pause(args) => &mut args.target,
            Verb::Show(args) => &mut args.target,
            Verb::State(target) | Verb::Watch(target) | Verb::Stop(target) => target,
        };
        &mut target.connection
    }

    pub(crate) async fn run(&mut self) -> Result<(), CliError> {
        let server = &self.connection().server()?;
        match &*self.verb {
            Verb::Ask(args) => args.run(server).await,
            Verb::Tell(args) => args.tell(server).await,
            Verb::State(target) => state::read(server, target).await,
            Verb::Watch(target) => state::watch(server, target).await,
            Verb::Edit(args) => args.run(server).await,
            Verb::Delete(args) => args.run(server).await,
            Verb::Show(args) => args.run(server).await,
            Verb::Stop(target) => live::stop(server, target).await,
            Verb::Pause(args) => args.run(server).await,
            Verb::Resume(args) => args.run(server).await,
            Verb::Forget(args) => args.run(server).await,
            Verb::List(args) => args.run(server).await,
            Verb::Export(args) => args.run(server).await,
            Verb::Import(args) => args.run(server).await,
        }
    }
}
