//! `leasehold actor show`, `pause` and `list`: show one actor's mailbox, pause it, or list many actors.

use super::{Target, at, live};
use crate::connection::Connection;
use crate::error::CliError;
use crate::server::Server;
use crate::table::Table;
use crate::{output, progress, render, time};
use clap::Args;
use leasehold_contract::{ActorPage, ListActors, LiveActorPage, MailboxView, Streams};
use leasehold_core::ids::Namespace;
use serde::Serialize;
use std::time::Duration;

/// The most message ids that `show` prints.
const SHOWN_MAX: usize = 10;

const COLUMNS: [&str; 8] = ["ACTOR", "NAMESPACE", "CONDITION", "MESSAGES", "REMINDERS", "CHANGED", "BYTES", "SCHEMA"];

/// The number of leading columns that can be filled without reading the actors' states.
const PLAIN_COLUMNS: usize = 5;

#[derive(Args, Debug)]
pub(super) struct Show {
    #[command(flatten)]
    pub target: Target,
    /// Show the live actor, even if a durable actor has the same name.
    #[arg(long)]
    live: bool,
}

#[derive(Args, Debug)]
pub(super) struct Pause {
    #[command(flatten)]
    pub target: Target,
    /// The reason for the pause, shown by `actor show`.
    #[arg(long)]
    reason: Option<String>,
}

#[derive(Args, Debug)]
pub(super) struct List {
    /// Only actors of this name.
    name: Option<String>,
    /// Only actors whose key starts with this prefix.
    #[arg(long)]
    prefix: Option<String>,
    /// Only this namespace.
    #[arg(long)]
    namespace: Option<Namespace>,
    /// Only mailboxes that are paused, or stuck on their first message.
    #[arg(long)]
    stuck: bool,
    /// Also show each state's size, schema version and time of last change.
    #[arg(long)]
    details: bool,
    /// Only actors that have an empty mailbox and whose state has not changed for this long, such as 30d.
    #[arg(long, value_name = "DURATION", value_parser = leasehold_input::duration)]
    idle: Option<Duration>,
    /// Only actors whose stored state has at least this many bytes.
    #[arg(long, value_name = "BYTES")]
    min_bytes: Option<u64>,
    /// Only actors whose state has a schema version below this number. Use it to find states that need migrating.
    #[arg(long, value_name = "SCHEMA")]
    schema_below: Option<u32>,
    /// Continue from the cursor that the previous page printed.
    #[arg(long)]
    cursor: Option<String>,
    /// The maximum number of actors to list.
    #[arg(long)]
    limit: Option<u32>,
    #[command(flatten)]
    pub connection: Connection,
}

/// The JSON of `actor list`.
#[derive(Serialize)]
struct Listed<'a> {
    #[serde(flatten)]
    page: &'a ActorPage,
    #[serde(skip_serializing_if = "Option::is_none")]
    live: Option<&'a LiveActorPage>,
}

const fn condition(mailbox: &MailboxView) -> &'static str {
    match (&mailbox.paused, mailbox.stuck_since, mailbox.count) {
        _ if mailbox.is_live => "live",
        (Some(_), ..) => "paused",
        (_, Some(_), _) => "stuck",
        (.., 0) => "idle",
        _ => "busy",
    }
}

pub(super) fn show(mailbox: &MailboxView, target: &Target) {
    if target.connection.json {
        return render::show(mailbox, true);
    }

    let mut table = Table::of_pairs();
    let since = mailbox.stuck_since.map_or_default(|at| format!(" since {at}"));
    table.row(["mailbox", &format!("{}/{} in {}", mailbox.name, mailbox.key, mailbox.namespace)]);
    table.row(["condition", &format!("{}{since}", condition(mailbox))]);
    // `poison` is the message whose failure has paused the mailbox.
    let poison = mailbox.paused.as_ref().and_then(|pause| pause.poison);
    if let Some(reason) = mailbox.paused.as_ref().and_then(|pause| pause.reason.as_deref()) {
        table.row(["reason", reason]);
    }
    if let Some(id) = poison {
        table.row(["failed message", &format!("{}; resume with --retry or --skip", id.plain())]);
    }

    let size =
        mailbox.state_bytes.zip(mailbox.schema).map(|(bytes, schema)| format!(", {bytes} bytes, schema {schema}"));
    let changed = mailbox.changed_at.map(|at| format!(", changed at {at}"));
    let stored = format!("stored{}{}", size.unwrap_or_default(), changed.unwrap_or_default());
    table.row(["state", if mailbox.has_state { &stored } else { "none" }]);

    table.row(["messages", &mailbox.count.to_string()]);
    for (place, id) in mailbox.messages.iter().take(SHOWN_MAX).enumerate() {
        table.row([if place == 0 { "  first" } else { "" }, &id.plain()]);
    }
    for reminder in &mailbox.reminders {
        let due = reminder.due_at.map_or_else(|| "was sent".to_owned(), |at| format!("at {at}"));
        let every = reminder.every_ms.map_or_default(|ms| format!(", every {}", render::span(ms)));
        table.row(["reminder", &format!("{}: {} {due}{every}", reminder.name, reminder.kind)]);
    }

    output::data(&table.to_string());
    if let Some(id) = poison.or(mailbox.front).filter(|_| mailbox.stuck_since.is_some()) {
        output::note(&format!("see `leasehold explain {}`", id.plain()));
    }
}

impl Show {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let target = &self.target;
        if self.live {
            return live::show(server, target).await;
        }

        let mailbox = server.ask(server.engine.describe_mailbox(at!(DescribeMailbox, target))).await?;
        let is_empty =
            !mailbox.has_state && mailbox.count == 0 && mailbox.paused.is_none() && mailbox.reminders.is_empty();
        if mailbox.is_live || (is_empty && live::is_only_live(server, target).await?) {
            return live::show(server, target).await;
        }
        show(&mailbox, target);
        Ok(())
    }
}

impl Pause {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let mut args = at!(PauseMailbox, self.target);
        args.reason.clone_from(&self.reason);
        show(&server.ask(server.engine.pause_mailbox(args)).await?, &self.target);
        Ok(())
    }
}

impl List {
    pub async fn run(&self, server: &Server) -> Result<(), CliError> {
        let mut args = ListActors::default();
        (args.name, args.prefix, args.namespace) = (self.name.clone(), self.prefix.clone(), self.namespace.clone());
        (args.stuck, args.cursor, args.limit) = (self.stuck, self.cursor.clone(), self.limit);
        args.details = self.details;
        args.idle_ms = self.idle.map(|idle| u64::try_from(idle.as_millis()).unwrap_or(u64::MAX));
        args.min_bytes = self.min_bytes;
        args.schema_below = self.schema_below;
        let has_details = args.details || args.filters_states();

        // The counts of live actors cannot be filtered, so they appear only on the first page of a plain list.
        let is_narrowed = args.filters_states() || args.stuck || args.prefix.is_some() || args.cursor.is_some();
        let live = if is_narrowed {
            LiveActorPage::default()
        } else {
            live::kinds(server, self.name.as_ref(), self.namespace.as_ref()).await?
        };
        let page = fill(server, args).await?;
        if self.connection.json {
            render::show(&Listed { page: &page, live: (live != LiveActorPage::default()).then_some(&live) }, true);
            return Ok(());
        }

        live::show_kinds(&live);
        if !live.items.is_empty() {
            if page.items.is_empty() && page.next.is_none() {
                return Ok(());
            }
            output::data("");
        }

        let columns = if has_details { COLUMNS.len() } else { PLAIN_COLUMNS };
        let mut table = Table::new(COLUMNS.into_iter().take(columns));
        for one in &page.items {
            let cells = [
                format!("{}/{}", one.name, one.key),
                one.namespace.to_string(),
                condition(one).to_owned(),
                one.count.to_string(),
                one.reminders.len().to_string(),
                one.changed_at
                    .map_or_else(|| if one.has_state { "unknown" } else { "" }.to_owned(), |at| time::minute(at.0)),
                one.state_bytes.map_or_default(|bytes| bytes.to_string()),
                one.schema.map_or_default(|schema| schema.to_string()),
            ];
            table.row(cells.iter().take(columns).map(String::as_str));
        }

        table.show_or(
            "no actors match; only actors that have a state, messages or reminders, or are paused, are listed",
        );
        if self.idle.is_some() && page.items.iter().any(|one| one.changed_at.is_none()) {
            output::note(
                "`unknown` means that the state last changed before the store was upgraded to format 6, \
                 which may have been recently",
            );
        }
        render::more("cursor", page.next.as_deref());
        Ok(())
    }
}

/// Reads pages until the list is full or ends, because a filter on states may leave many of them empty.
async fn fill(server: &Server, mut args: ListActors) -> Result<ActorPage, CliError> {
    let limit = args.limit.unwrap_or(100) as usize;
    let mut all = server.ask(server.engine.list_actors(args.clone())).await?;
    while args.filters_states() && all.items.len() < limit && all.next.is_some() {
        progress::show(&format!("{} found so far", all.items.len()));
        args.cursor = all.next.take();
        args.limit = Some((limit - all.items.len()) as u32);
        let page = server.ask(server.patient().list_actors(args.clone())).await?;
        all.items.extend(page.items);
        all.next = page.next;
    }
    all.items
        .sort_by(|one, other| (&one.namespace, &one.name, &one.key).cmp(&(&other.namespace, &other.name, &other.key)));
    Ok(all)
}
