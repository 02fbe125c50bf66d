//! `leasehold actor state`, `watch`, `edit` and `delete`.

use super::{Target, at, json};
use crate::error::{CliError, invalid};
use crate::server::Server;
use crate::{output, progress, render};
use clap::Args;
use futures::future::join_all;
use leasehold_contract::{ActorSnapshot, CancelExecution, CommandSource, Executions, FenceTriple, Streams};
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::STATE_BYTES_MAX;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::path::PathBuf;

#[derive(Args, Debug)]
pub(super) struct Edit {
    #[command(flatten)]
    pub target: Target,
    /// The new state, a JSON object.
    #[arg(required_unless_present = "state_file")]
    state: Option<String>,
    /// A file with the new state; `-` is the standard input.
    #[arg(long, conflicts_with = "state")]
    state_file: Option<PathBuf>,
    #[command(flatten)]
    seen: Seen,
    /// The schema of the new state, if it changes.
    #[arg(long)]
    schema: Option<u32>,
    /// Edit although the front runs or has finished steps. It goes on with the new state.
    #[arg(long)]
    force: bool,
}

#[derive(Args, Debug)]
pub(super) struct Delete {
    #[command(flatten)]
    pub target: Target,
    #[command(flatten)]
    seen: Seen,
    /// Pause the mailbox and cancel its messages first.
    #[arg(long)]
    cancel: bool,
}

#[derive(Args, Debug)]
struct Seen {
    /// The version that `actor state` has shown, or `none`. Any other state stays as it is.
    #[arg(long, value_name = "VERSION")]
    if_version: String,
}

impl Seen {
    fn version<T: DeserializeOwned>(&self) -> Result<Option<T>, CliError> {
        serde_json::from_value(Some(self.if_version.trim()).filter(|text| *text != "none").into())
            .map_err(|_| invalid("--if-version", "give the version that `leasehold actor state` shows, or `none`"))
    }
}

/// Prints the state as data and its version as a note, so that a pipe gets plain JSON.
fn show(stored: &ActorSnapshot, target: &Target) {
    if target.connection.json {
        return render::line(stored, true);
    }
    let state = stored.state.as_ref().map_or("null".into(), |state| String::from_utf8_lossy(state.bytes()));
    output::data(&output::printable(&state.replace(['\n', '\r', '\t'], " ")));
    output::note(&match stored.version.zip(stored.schema) {
        Some((version, schema)) => format!("version {version}, schema {schema}"),
        None => "version none: no state is stored".to_owned(),
    });
}

pub(super) async fn read(server: &Server, target: &Target) -> Result<(), CliError> {
    show(&server.ask(server.engine.read_actor(at!(ReadActor, target))).await?, target);
    Ok(())
}

pub(super) async fn watch(server: &Server, target: &Target) -> Result<(), CliError> {
    let mut feed = server.for_feeds().watch_actor(at!(WatchActor, target)).await?;
    while !output::is_closed() {
        let Some(stored) = feed.next().await else { break };
        show(&stored?, target);
    }
    Ok(())
}

impl Edit {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let state = json("state", self.state.as_deref(), self.state_file.as_deref(), STATE_BYTES_MAX)?;
        let mut args = at!(PutActor, self.target, state.ok_or_else(|| invalid("state", "give a JSON object"))?);
        (args.if_version, args.schema, args.force) = (self.seen.version()?, self.schema, self.force);
        show(&server.ask(server.engine.put_actor(args)).await?, &self.target);
        Ok(())
    }
}

impl Delete {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let (mut args, as_json) = (at!(DeleteActor, self.target), self.target.connection.json);
        args.if_version = self.seen.version()?;
        let mut cancelled = 0;
        if self.cancel {
            if server.ask(server.engine.read_actor(at!(ReadActor, self.target))).await?.version != args.if_version {
                return Err(invalid(
                    "--if-version",
                    "the state has another version, so nothing was cancelled; read it again",
                ));
            }
            cancelled = self.cancel_all(server).await?;
        }
        let deleted = server.ask(server.engine.delete_actor(args)).await;
        if self.cancel && !as_json {
            let rest =
                if deleted.is_ok() { "" } else { "; the mailbox stays paused until you repeat this or resume it" };
            output::note(&format!("cancelled messages: {cancelled}{rest}"));
        }
        deleted?;
        output::outcome(&serde_json::json!({"outcome": "deleted", "cancelled": cancelled}), &[&"deleted"], as_json);
        Ok(())
    }

    /// Returns the number of cancelled messages. One that still unwinds stays in the mailbox.
    async fn cancel_all(&self, server: &Server) -> Result<u64, CliError> {
        let mut mailbox = server.ask(server.engine.pause_mailbox(at!(PauseMailbox, self.target))).await?;
        let (mut tried, mut cancelled) = (BTreeSet::new(), 0);
        let cancel = |execution_id: ExecutionId| {
            let (reason, source) = ("its actor is deleted".to_owned(), CommandSource::OperatorOverride);
            server.ask(server.engine.cancel_execution(CancelExecution {
                execution_id,
                reason,
                source,
                fence: FenceTriple::default(),
            }))
        };
        loop {
            mailbox.messages.retain(|id| tried.insert(*id));
            if mailbox.messages.is_empty() {
                return Ok(cancelled);
            }
            for outcome in join_all(mailbox.messages.into_iter().map(cancel)).await {
                match outcome {
                    Ok(_) => cancelled += 1,
                    Err(error) if error.refusal().is_some_and(|refusal| refusal.code() == "execution_not_active") => {}
                    Err(error) => return Err(error),
                }
            }
            progress::show(&format!("{cancelled} cancelled so far"));
            mailbox = server.ask(server.engine.describe_mailbox(at!(DescribeMailbox, self.target))).await?;
        }
    }
}
