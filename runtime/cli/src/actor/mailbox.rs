//! `leasehold actor show`, `pause`, `resume` and `list`.

use super::{Target, at};
use crate::connection::Connection;
use crate::error::CliError;
use crate::server::Server;
use crate::table::Table;
use crate::{output, render};
use clap::Args;
use leasehold_contract::{ListActors, MailboxView, PoisonChoice, Streams};
use leasehold_core::ids::Namespace;

/// The messages that `show` names.
const SHOWN_MAX: usize = 10;

#[derive(Args, Debug)]
pub(super) struct Pause {
    #[command(flatten)]
    pub target: Target,
    /// Why, for people.
    #[arg(long)]
    reason: Option<String>,
}

#[derive(Args, Debug)]
pub(super) struct Resume {
    #[command(flatten)]
    pub target: Target,
    /// Replay the failed message that has paused it, before all others.
    #[arg(long, conflicts_with = "skip")]
    retry: bool,
    /// Leave that message failed, and go on with the next.
    #[arg(long)]
    skip: bool,
}

#[derive(Args, Debug)]
pub(super) struct List {
    /// Only actors of this name.
    name: Option<String>,
    /// Only keys that begin with this text.
    #[arg(long)]
    prefix: Option<String>,
    /// Only this namespace.
    #[arg(long)]
    namespace: Option<Namespace>,
    /// Only mailboxes that are paused, or whose front does not end.
    #[arg(long)]
    stuck: bool,
    /// Go on where the page before has ended.
    #[arg(long)]
    cursor: Option<String>,
    /// The most rows.
    #[arg(long)]
    limit: Option<u32>,
    #[command(flatten)]
    pub connection: Connection,
}

const fn condition(mailbox: &MailboxView) -> &'static str {
    match (&mailbox.paused, mailbox.stuck_since, mailbox.count) {
        (Some(_), ..) => "paused",
        (_, Some(_), _) => "stuck",
        (.., 0) => "idle",
        _ => "busy",
    }
}

fn show(mailbox: &MailboxView, target: &Target) {
    if target.connection.json {
        return render::show(mailbox, true);
    }
    let mut table = Table::of_pairs();
    let since = mailbox.stuck_since.map(|at| format!(" since {at}")).unwrap_or_default();
    table.row(["mailbox", &format!("{}/{} in {}", mailbox.name, mailbox.key, mailbox.namespace)]);
    table.row(["condition", &format!("{}{since}", condition(mailbox))]);
    let poison = mailbox.paused.as_ref().and_then(|pause| pause.poison);
    if let Some(reason) = mailbox.paused.as_ref().and_then(|pause| pause.reason.as_deref()) {
        table.row(["reason", reason]);
    }
    if let Some(id) = poison {
        table.row(["failed message", &format!("{}; resume with --retry or --skip", id.plain())]);
    }
    table.row(["state", if mailbox.has_state { "stored" } else { "none" }]);
    table.row(["messages", &mailbox.count.to_string()]);
    for (place, id) in mailbox.messages.iter().take(SHOWN_MAX).enumerate() {
        table.row([if place == 0 { "  front" } else { "" }, &id.plain()]);
    }
    for reminder in &mailbox.reminders {
        let due = reminder.due_at.map_or_else(|| "was sent".to_owned(), |at| format!("at {at}"));
        let every = reminder.every_ms.map(|ms| format!(", every {}", render::span(ms))).unwrap_or_default();
        table.row(["reminder", &format!("{}: {} {due}{every}", reminder.name, reminder.kind)]);
    }
    output::data(&table.to_string());
    if let Some(id) = poison.or(mailbox.front).filter(|_| mailbox.stuck_since.is_some()) {
        output::note(&format!("see `leasehold explain {}`", id.plain()));
    }
}

pub(super) async fn describe(server: &Server, target: &Target) -> Result<(), CliError> {
    show(&server.ask(server.engine.describe_mailbox(at!(DescribeMailbox, target))).await?, target);
    Ok(())
}

impl Pause {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let mut args = at!(PauseMailbox, self.target);
        args.reason.clone_from(&self.reason);
        show(&server.ask(server.engine.pause_mailbox(args)).await?, &self.target);
        Ok(())
    }
}

impl Resume {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let mut args = at!(ResumeMailbox, self.target);
        args.poison = self.retry.then_some(PoisonChoice::Retry).or(self.skip.then_some(PoisonChoice::Skip));
        show(&server.ask(server.engine.resume_mailbox(args)).await?, &self.target);
        Ok(())
    }
}

impl List {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let mut args = ListActors::default();
        (args.name, args.prefix, args.namespace) = (self.name.clone(), self.prefix.clone(), self.namespace.clone());
        (args.stuck, args.cursor, args.limit) = (self.stuck, self.cursor.clone(), self.limit);
        let page = server.ask(server.engine.list_actors(args)).await?;
        if self.connection.json {
            render::show(&page, true);
            return Ok(());
        }
        let mut table = Table::new(["ACTOR", "NAMESPACE", "CONDITION", "MESSAGES", "REMINDERS"]);
        for one in &page.items {
            let (address, reminders) = (format!("{}/{}", one.name, one.key), one.reminders.len().to_string());
            table.row([address.as_str(), one.namespace.as_str(), condition(one), &one.count.to_string(), &reminders]);
        }
        if page.items.is_empty() {
            output::note("no match; an actor exists while it has a state, messages, reminders or a pause");
        } else {
            output::data(&table.to_string());
        }
        render::more("cursor", page.next.as_deref());
        Ok(())
    }
}
