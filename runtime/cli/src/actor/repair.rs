//! `leasehold actor resume` and `forget`: resume a paused or stuck mailbox, and remove a reminder.
//!
//! Both work on one actor, or on many with `--prefix` or `--all`.

use super::keys::Keys;
use super::{Target, at, mailbox};
use crate::error::{CliError, invalid};
use crate::output;
use crate::server::Server;
use clap::Args;
use leasehold_contract::{
    ForgetReminder, KeysChanged, ListActors, MailboxView, PoisonChoice, Reads, RefusedKey, Streams,
};
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::state::PublicState;
use serde_json::json;

#[derive(Args, Debug)]
pub(super) struct Resume {
    #[command(flatten)]
    pub keys: Keys,
    /// Replay the failed message that paused the mailbox, before any other message runs.
    #[arg(long, conflicts_with = "skip")]
    retry: bool,
    /// Skip the failed message and continue with the next. If the mailbox is not paused but its first message is
    /// blocked, cancel that message.
    ///
    /// A message counts as blocked if it has failed at least once, calls a missing method or is stuck.
    #[arg(long)]
    skip: bool,
    /// With --prefix or --all, select only actors whose failed or blocked message has this kind, such as cart.add.
    #[arg(long)]
    kind: Option<String>,
}

#[derive(Args, Debug)]
pub(super) struct Forget {
    #[command(flatten)]
    pub keys: Keys,
    /// The name of the reminder, as `actor show` prints it.
    reminder: String,
}

/// Returns the message whose failure has paused the mailbox, if there is one.
fn poison(mailbox: &MailboxView) -> Option<ExecutionId> {
    mailbox.paused.as_ref()?.poison
}

impl Resume {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let Some(target) = self.keys.one()? else {
            let (action, done) = match self.choice() {
                Some(PoisonChoice::Retry) => ("retry the failed message in", "retried"),
                Some(_) => ("skip the first message in", "skipped"),
                None => ("resume", "resumed"),
            };
            return self
                .keys
                .change(action, done, &|cursor, dry_run| Box::pin(self.page(server, cursor, dry_run)))
                .await;
        };
        if self.kind.is_some() || self.keys.dry_run {
            return Err(invalid(
                "NAME/KEY",
                "--kind and --dry-run need --prefix or --all; use `actor show` to inspect a single actor",
            ));
        }
        if self.skip {
            return self.skip_one(server, &target).await;
        }
        mailbox::show(&self.resume(server, &target).await?, &target);
        Ok(())
    }

    fn choice(&self) -> Option<PoisonChoice> {
        self.retry.then_some(PoisonChoice::Retry).or(self.skip.then_some(PoisonChoice::Skip))
    }

    async fn resume(&self, server: &Server, target: &Target) -> Result<MailboxView, CliError> {
        let mut args = at!(ResumeMailbox, target);
        args.poison = self.choice();
        server.ask(server.engine.resume_mailbox(args)).await
    }

    /// Runs `--skip` for one actor, and reports which message was skipped. That needs the mailbox from before the call,
    /// so the report is left out if the API key may not read it.
    async fn skip_one(&self, server: &Server, target: &Target) -> Result<(), CliError> {
        let before = match server.ask(server.engine.describe_mailbox(at!(DescribeMailbox, target))).await {
            Err(error) if error.is_forbidden() => {
                mailbox::show(&self.resume(server, target).await?, target);
                return Ok(());
            }
            before => before?,
        };

        let after = self.resume(server, target).await?;
        let skipped = skipped(server, &before).await?;

        if target.connection.json {
            let mut shown = json!(after);
            shown["skipped"] = json!(skipped);
            output::json(&shown);
            return Ok(());
        }

        mailbox::show(&after, target);
        output::note(&match (skipped.map(|id| id.plain()), &before.paused, before.front) {
            (Some(id), Some(_), _) => format!("skipped the failed message {id}"),
            (Some(id), None, _) => format!("cancelled the blocked first message {id}"),
            (None, Some(_), _) => "nothing to skip: no message had failed; the mailbox was resumed".to_owned(),
            (None, None, None) => "nothing to skip: the mailbox has no messages".to_owned(),
            (None, None, Some(id)) => {
                format!(
                    "nothing to skip: the first message has not failed; to cancel it, run `leasehold cancel {}`",
                    id.plain()
                )
            }
        });
        Ok(())
    }

    /// Returns true if the options select this paused or stuck mailbox. One command never selects both the mailboxes
    /// that an operator has paused and those that a failure has paused.
    async fn means(&self, server: &Server, mailbox: &MailboxView) -> Result<bool, CliError> {
        let is_meant = match (&mailbox.paused, poison(mailbox)) {
            // A failed message has paused it.
            (Some(_), Some(_)) => self.retry || self.skip,
            // An operator has paused it.
            (Some(_), None) => !self.retry && !self.skip,
            // It is not paused, but stuck behind its first message.
            (None, _) => self.skip,
        };
        match (&self.kind, poison(mailbox).or(mailbox.front)) {
            (Some(kind), Some(id)) if is_meant => {
                let message = server.ask(server.engine.read_execution_info(id)).await?;
                Ok(message.is_some_and(|message| message.execution_kind == *kind))
            }
            (Some(_), _) => Ok(false),
            (None, _) => Ok(is_meant),
        }
    }

    /// Resumes the selected mailboxes in one page of the list of paused and stuck ones.
    async fn page(&self, server: &Server, cursor: Option<String>, dry_run: bool) -> Result<KeysChanged, CliError> {
        let mut list = ListActors::default();
        list.name = Some(self.keys.name().to_owned());
        list.namespace = Some(self.namespace(server).await?);
        list.prefix.clone_from(&self.keys.prefix);
        list.stuck = true;
        list.cursor = cursor;
        let found = server.ask(server.patient().list_actors(list)).await?;

        let mut page = KeysChanged::default();
        for mailbox in found.items {
            if !self.means(server, &mailbox).await? {
                continue;
            }
            let resumed =
                if dry_run { Ok(()) } else { self.resume(server, &self.keys.target(&mailbox.key)).await.map(drop) };
            match resumed {
                Ok(()) => page.keys.push(mailbox.key),
                Err(error) if error.refusal().is_some_and(|refusal| matches!(refusal.status.as_u16(), 400 | 409)) => {
                    let reason = format!("{}/{}: {error}", mailbox.name, mailbox.key);
                    page.refused.push(RefusedKey::new(mailbox.key, reason));
                }
                Err(error) => return Err(error),
            }
        }
        page.next = found.next;
        Ok(page)
    }

    /// Returns the namespace that the server uses for this caller's actors. A list without a namespace would cover all.
    async fn namespace(&self, server: &Server) -> Result<Namespace, CliError> {
        // Any key will do, because the response names the namespace even for an actor that does not exist.
        let any = self.keys.target("-");
        Ok(server.ask(server.engine.describe_mailbox(at!(DescribeMailbox, any))).await?.namespace)
    }
}

/// Returns the message that a skip has passed over, given the mailbox before it.
async fn skipped(server: &Server, before: &MailboxView) -> Result<Option<ExecutionId>, CliError> {
    let Some(front) = before.front.filter(|_| before.paused.is_none()) else { return Ok(poison(before)) };
    let message = server.ask(server.engine.read_execution_info(front)).await?;
    Ok(message.is_some_and(|message| message.public_state == PublicState::Cancelled).then_some(front))
}

impl Forget {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let Some(target) = self.keys.one()? else {
            let action = format!("forget {} in", self.reminder);
            return self
                .keys
                .change(&action, "forgotten", &|cursor, dry_run| Box::pin(self.page(server, None, cursor, dry_run)))
                .await;
        };
        let (name, key) = &target.address;
        let dry_run = self.keys.dry_run;
        let outcome = match (self.page(server, Some(key), None, dry_run).await?.keys.is_empty(), dry_run) {
            (true, _) => {
                let fault = format!(
                    "{name}/{key} has no reminder named {:?}; list the reminders with `leasehold actor show`",
                    self.reminder
                );
                return Err(invalid("reminder", fault));
            }
            (false, true) => "would_forget",
            (false, false) => "forgotten",
        };
        output::outcome(&json!({"outcome": outcome}), &[&outcome.replace('_', " ")], target.connection.json);
        Ok(())
    }

    async fn page(
        &self,
        server: &Server,
        key: Option<&String>,
        cursor: Option<String>,
        dry_run: bool,
    ) -> Result<KeysChanged, CliError> {
        let mut args = ForgetReminder::new(self.keys.name(), &self.reminder);
        args.namespace.clone_from(&self.keys.namespace);
        args.key = key.cloned();
        args.prefix.clone_from(&self.keys.prefix);
        args.all = self.keys.all;
        args.dry_run = dry_run;
        args.cursor = cursor;
        server.ask(server.patient().forget_reminder(args)).await
    }
}
