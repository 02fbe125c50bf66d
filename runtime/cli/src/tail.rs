//! `leasehold tail`: prints events as they happen, or the streamed output of one execution (see `frames.rs`).

use crate::connection::{Connection, execution_id};
use crate::error::{CliError, invalid};
use crate::frames::Choice;
use crate::output;
use clap::Args;
use leasehold_contract::{CursorTooOld, EventCursor, EventFeed, EventItem, EventView, Events, Reads, Subscribe};
use leasehold_core::event::EventId;
use leasehold_core::ids::ExecutionId;
use leasehold_core::search::is_end;
use leasehold_core::time::Rfc3339;
use serde_json::json;
use std::io::{ErrorKind, Write};

/// Print events as they happen, or the streamed output of one execution.
#[derive(Args, Debug)]
pub struct TailArgs {
    /// Print the streamed output and the result of this execution, instead of events.
    #[arg(conflicts_with_all = ["from", "no_follow", "family", "namespace", "lane", "kind", "tag", "execution"])]
    id: Option<String>,
    /// Wait for the execution to finish, and print only the output of its last attempt.
    #[arg(long, requires = "id")]
    last_attempt: bool,
    /// Wait for the execution to finish, and print the text that it streamed. Text from failed tries of a step and
    /// from lost attempts is left out.
    #[arg(long, requires = "id", conflicts_with = "last_attempt")]
    text: bool,
    /// Begin at `now`, at `start` or after the given cursor. The default is `now`, or `start` with --no-follow.
    #[arg(long, alias = "cursor")]
    from: Option<String>,
    /// Print the existing events and exit, instead of waiting for new ones.
    #[arg(long)]
    no_follow: bool,
    /// Only this family of events.
    #[arg(long, ignore_case = true, value_parser = ["lease", "completion", "signal", "tag", "operator", "worker", "budget", "step", "schedule", "audit"])]
    family: Option<String>,
    /// Only this namespace.
    #[arg(long)]
    namespace: Option<String>,
    /// Only this lane, or several separated by commas.
    #[arg(long)]
    lane: Option<String>,
    /// Only executions of this kind, or of several separated by commas.
    #[arg(long)]
    kind: Option<String>,
    /// Only executions with this tag.
    #[arg(long, value_name = "KEY=VALUE")]
    tag: Option<String>,
    /// Only the events of this execution.
    #[arg(long)]
    execution: Option<String>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl TailArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        if let Some(id) = &self.id {
            let choice = match (self.text, self.last_attempt) {
                (true, _) if self.connection.json => {
                    return Err(invalid("--text", "this option cannot be used with --json"));
                }
                (true, _) => Choice::Text,
                (_, true) => Choice::LastAttempt,
                _ => Choice::All,
            };
            return crate::frames::follow(&self.connection, execution_id(id)?, choice).await;
        }

        let mut cursor: EventCursor =
            self.from.as_deref().unwrap_or(if self.no_follow { "start" } else { "now" }).parse()?;
        let args = json!({
            "cursor": cursor,
            "family": self.family.as_deref().map(str::to_lowercase),
            "namespace": self.namespace,
            "lane_id": self.lane,
            "kind": self.kind,
            "tag": self.tag,
            "execution_id": self.execution.as_deref().map(execution_id).transpose()?,
        });
        let args: Subscribe = serde_json::from_value(args).map_err(|error| invalid("filter", error))?;

        // If the user asked for an execution's whole history, check whether retention has removed some of it.
        let history_of = args.execution_id.filter(|_| cursor == EventCursor::START);
        let feed = self.connection.server()?.for_feeds().subscribe_events(args).await?;
        let loss = match history_of {
            Some(id) => self.lost_history(id).await?,
            None => None,
        };

        if !(self.no_follow || self.connection.json) {
            output::note("following events; press Ctrl-C to stop");
        }
        let printed = self.print(feed, &mut cursor).await;
        if matches!(&printed, Err(CliError::Refused(error)) if error.is_retryable()) && !self.connection.json {
            output::note(&format!("resume with --from {cursor}"));
        }
        printed.and(loss.map_or(Ok(()), |loss| Err(CliError::Failed(loss))))
    }

    /// Checks whether retention has removed events of an execution.
    ///
    /// With `--no-follow` and no `--family`, returns an error message if retention has deleted all events of a finished
    /// execution. The command then exits with code 1. Otherwise it prints a note if events may be missing.
    async fn lost_history(&self, id: ExecutionId) -> Result<Option<String>, CliError> {
        let engine = self.connection.engine()?;
        let from = |cursor| engine.subscribe_events(Subscribe { execution_id: Some(id), ..Subscribe::after(cursor) });

        // The error for a cursor that is too old gives the time of the last removed event. To get that error, subscribe
        // with a cursor that points before the first event of the execution's partition.
        let mut before_all = EventCursor::START;
        if let Some(first) = from(EventCursor::START).await?.next().await.transpose()? {
            first.advance(&mut before_all);
        }
        before_all.pass_entry(id.home(), EventId { epoch: 0, number: 0 });
        let removed_until = match from(before_all).await {
            Ok(_) => return Ok(None),
            Err(error) => CursorTooOld::of(&error).ok_or(error)?.removed_until,
        };

        let cause = format!("retention has removed events up to {}", Rfc3339(removed_until));
        let execution = engine.describe_execution(id).await?;
        if execution.as_ref().is_some_and(|execution| execution.created_at > removed_until) {
            return Ok(None);
        }
        // Finishing always produces an event, so an execution that finished before `removed_until` has lost events.
        let is_lost = execution.is_some_and(|one| is_end(one.public_state) && one.last_mutation_at <= removed_until);
        if is_lost && self.no_follow && self.family.is_none() {
            return Ok(Some(format!("the history of {} is missing: {cause}", id.plain())));
        }
        output::note(&format!("history may be missing: {cause}"));
        Ok(None)
    }

    async fn print(&self, mut feed: EventFeed, cursor: &mut EventCursor) -> Result<(), CliError> {
        while let Some(item) = feed.next().await.transpose()? {
            let text = match &item {
                _ if self.connection.json => Some(json!(item).to_string()),
                EventItem::Event(event) => Some(line(event)),
                EventItem::Checkpoint { .. } => None,
            };
            match text.map(|text| writeln!(std::io::stdout(), "{text}")) {
                Some(Err(error)) if error.kind() == ErrorKind::BrokenPipe => break,
                Some(Err(error)) => {
                    return Err(CliError::Failed(format!("the standard output cannot be written: {error}")));
                }
                _ => item.advance(cursor),
            }
            if self.no_follow && matches!(item, EventItem::Checkpoint { caught_up: true, .. }) {
                break;
            }
        }
        Ok(())
    }
}

fn line(event: &EventView) -> String {
    let notice = json!(event.notice);
    let mut words = vec![event.occurred_at.to_string(), format!("{:16}", output::plain(&notice["type"]))];
    words.extend(event.execution_id.map(|id| id.plain()));
    words.extend(event.labels.as_ref().map(|labels| format!("{}/{}", labels.lane_id, labels.kind)));
    for (name, value) in notice.as_object().into_iter().flatten() {
        let text = output::shortened(&output::plain(value), 200);
        if !(text.is_empty() || ["type", "lease_id", "lease_epoch", "cascade"].contains(&name.as_str())) {
            words.push(format!("{name}={text}"));
        }
    }
    output::printable(&words.join("  "))
}
