//! `leasehold actor delete`: deletes one actor, or many actors of one name.
//!
//! With `--purge`, it also erases the finished messages of a single actor.

use super::keys::Keys;
use super::{Target, at, state};
use crate::erase::{self, Chosen};
use crate::error::{CliError, invalid};
use crate::server::Server;
use crate::{output, progress};
use clap::Args;
use futures::future::join_all;
use leasehold_contract::{
    CancelExecution, CommandSource, DeleteActors, Executions, FenceTriple, KeysChanged, SearchExecutions, Streams,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::ADDRESS_TAG;
use serde_json::json;
use std::collections::BTreeSet;

#[derive(Args, Debug)]
pub(super) struct Delete {
    #[command(flatten)]
    pub keys: Keys,
    /// Delete only if the state still has this version, as shown by `actor state`. Use `none` if no state is stored.
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["prefix", "all"])]
    #[arg(required_unless_present_any = ["prefix", "all", "purge", "dry_run"])]
    if_version: Option<String>,
    /// Pause the mailbox and cancel its messages first.
    ///
    /// If a message is still running or undoing its steps, the command fails and leaves the mailbox paused. Run the
    /// command again when that message has finished.
    #[arg(long)]
    cancel: bool,
    /// Also erase the arguments, results, steps and errors of the actor's finished messages, and list the executions
    /// that may contain copies.
    #[arg(long, conflicts_with_all = ["prefix", "all"])]
    purge: bool,
}

impl Delete {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let as_json = self.keys.connection.json;
        match self.keys.one()? {
            Some(target) if self.purge => self.purge(server, &target).await,
            Some(target) if self.keys.dry_run => {
                let (_, effect) = self.look(server, &target).await?;
                output::outcome(&json!({"outcome": "would_delete", "detail": effect}), &[&effect], as_json);
                Ok(())
            }
            Some(target) => {
                let cancelled = self.delete(server, &target).await?;
                output::outcome(&json!({"outcome": "deleted", "cancelled": cancelled}), &[&"deleted"], as_json);
                Ok(())
            }
            None => {
                self.keys
                    .change("delete", "deleted", &|cursor, dry_run| Box::pin(self.page(server, cursor, dry_run)))
                    .await
            }
        }
    }

    /// Checks that the actor can be deleted, without changing it. Returns the search for its finished messages, and a
    /// sentence that says what would be deleted.
    async fn look(&self, server: &Server, target: &Target) -> Result<(SearchExecutions, String), CliError> {
        let mailbox = server.ask(server.engine.describe_mailbox(at!(DescribeMailbox, target))).await?;
        let address = format!("{}/{}", mailbox.name, mailbox.key);
        if mailbox.count > 0 && !self.cancel {
            let count = mailbox.count;
            return Err(invalid(
                &address,
                format!("the actor has open messages ({count}); wait for them to finish, or add --cancel"),
            ));
        }
        if self.if_version.is_some() {
            self.check_version(server, target).await?;
        }
        let state = if mailbox.has_state { "its state" } else { "no state" };
        let effect = format!(
            "to delete: {address}, with {state}; reminders: {}, open messages: {}",
            mailbox.reminders.len(),
            mailbox.count
        );
        let search = SearchExecutions {
            state: Some("ended".to_owned()),
            tag: Some(format!("{ADDRESS_TAG}={address}")),
            namespace: Some(mailbox.namespace),
            ..SearchExecutions::default()
        };
        Ok((search, effect))
    }

    /// Fails if the stored state does not have the version that `--if-version` names.
    async fn check_version(&self, server: &Server, target: &Target) -> Result<(), CliError> {
        let expected = state::version(self.if_version.as_deref().unwrap_or("none"))?;
        if server.ask(server.engine.read_actor(at!(ReadActor, target))).await?.version != expected {
            return Err(invalid(
                "--if-version",
                "the state has a different version, so nothing was cancelled; \
                 get the current version with `leasehold actor state`",
            ));
        }
        Ok(())
    }

    /// Deletes one actor, and returns the number of messages that it has cancelled. Without `--if-version`, it deletes
    /// whichever version is stored now.
    async fn delete(&self, server: &Server, target: &Target) -> Result<u64, CliError> {
        let mut cancelled = 0;
        if self.cancel {
            if self.if_version.is_some() {
                self.check_version(server, target).await?;
            }
            cancelled = cancel_all(server, target).await?;
        }

        let mut args = at!(DeleteActor, target);
        args.if_version = match &self.if_version {
            Some(text) => state::version(text)?,
            None => server.ask(server.engine.read_actor(at!(ReadActor, target))).await?.version,
        };
        let deleted = server.ask(server.engine.delete_actor(args)).await;

        if self.cancel && !target.connection.json {
            let rest = if deleted.is_ok() {
                ""
            } else {
                "; the mailbox stays paused until you rerun this command or resume the mailbox"
            };
            output::note(&format!("cancelled messages: {cancelled}{rest}"));
        }
        deleted.map(|_| cancelled)
    }

    /// Deletes one actor, and then erases its finished messages.
    ///
    /// The deletion comes first because it clears a pause. A failed message cannot be erased while it pauses its
    /// mailbox.
    async fn purge(&self, server: &Server, target: &Target) -> Result<(), CliError> {
        let as_json = target.connection.json;
        let (search, effect) = self.look(server, target).await?;
        let chosen = Chosen::Found(Box::new(search));

        if self.keys.previews() {
            let preview = erase::run(server, &chosen, true, as_json).await?;
            if !as_json {
                output::data(&output::printable(&effect));
            }
            if self.keys.dry_run || !as_json {
                preview.show(as_json);
            }
            if self.keys.dry_run {
                return Ok(());
            }
            target.connection.confirm_to("permanently delete the actor and erase its messages")?;
        }

        self.delete(server, target).await?;
        if !as_json {
            output::data("deleted");
        }
        erase::run(server, &chosen, false, as_json).await?.finish(as_json)
    }

    /// Deletes one page of the actors that `--prefix` or `--all` selects.
    async fn page(&self, server: &Server, cursor: Option<String>, dry_run: bool) -> Result<KeysChanged, CliError> {
        let mut args = DeleteActors::new(self.keys.name());
        args.namespace.clone_from(&self.keys.namespace);
        args.prefix.clone_from(&self.keys.prefix);
        args.all = self.keys.all;
        args.dry_run = dry_run;
        args.cursor = cursor;
        let mut page = server.ask(server.patient().delete_actors(args)).await?;
        if !self.cancel {
            return Ok(page);
        }

        // The server refuses actors that have open messages. With `--cancel`, cancel and delete those one at a time.
        for mut busy in std::mem::take(&mut page.refused) {
            let deleted = if dry_run { Ok(0) } else { self.delete(server, &self.keys.target(&busy.key)).await };
            match deleted {
                Ok(_) => page.keys.push(busy.key),
                Err(error) if error.refusal().is_some_and(|refusal| refusal.code() == "invalid_input") => {
                    busy.reason = error.to_string();
                    page.refused.push(busy);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(page)
    }
}

/// Pauses a mailbox, cancels its messages, and returns their number. A message that is still undoing its steps stays in
/// the mailbox.
async fn cancel_all(server: &Server, target: &Target) -> Result<u64, CliError> {
    let mut mailbox = server.ask(server.engine.pause_mailbox(at!(PauseMailbox, target))).await?;
    let (mut tried, mut cancelled) = (BTreeSet::new(), 0);
    let cancel = |execution_id: ExecutionId| {
        let (reason, source) = ("its actor is deleted".to_owned(), CommandSource::OperatorOverride);
        server.ask(server.engine.cancel_execution(CancelExecution {
            execution_id,
            reason,
            source,
            fence: FenceTriple::default(),
            if_replays: None,
        }))
    };

    // Read the mailbox again after each round, until it lists no message that has not been tried.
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
        mailbox = server.ask(server.engine.describe_mailbox(at!(DescribeMailbox, target))).await?;
    }
}
