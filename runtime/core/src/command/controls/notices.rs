//! Adds notices to the event log for tag changes and operator actions, such as holds and cancellations.
//!
//! A *notice* is a log entry for something other than a state change. Most are derived here, from the command and
//! its staged changes, so that the rules need not write them.

use crate::command::{Command, HoldOutcome, ReleaseOutcome, Reply};
use crate::log::Notice;
use crate::record::flow::FlowRecord;
use crate::record::{Execution, Record};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Adds the notices of a decided command, then copies each execution's labels onto its staged log entries.
///
/// The labels are the fields by which readers filter the log. `reply` is `None` if the command was refused.
pub(crate) fn follow(view: &mut View<'_>, command: &Command, reply: Option<&Reply>, now: TimestampMs) {
    if let (Command::RunDeferred(run), Some(Reply::RunDeferred(Some(ran)))) = (command, reply) {
        // A timer has run a stored command, so report on that inner command.
        return follow(view, &run.command, (**ran).as_ref().ok(), now);
    }

    let hold_notice = match (command, reply) {
        (Command::HoldExecution(args), Some(Reply::HoldExecution(HoldOutcome::Held))) => {
            Some((args.execution_id, Notice::Held { reason: args.reason.clone() }))
        }
        (Command::ReleaseHold(args), Some(Reply::ReleaseHold(ReleaseOutcome::Released))) => {
            Some((args.execution_id, Notice::HoldReleased))
        }
        _ => None,
    };

    let mut execution_notices = Vec::from_iter(hold_notice);
    let mut flow_notices = Vec::new();
    for change in view.staged() {
        match (&change.old, &change.new) {
            (old, Some(Record::Execution(new))) => {
                let notices = tag_notices(old.as_ref().and_then(Record::as_execution), new);
                let caused = reply.and_then(|_| intervention(command, new, now));
                execution_notices.extend(notices.into_iter().chain(caused).map(|notice| (new.id, notice)));
            }
            (Some(Record::Flow(FlowRecord::Flow(old))), Some(Record::Flow(FlowRecord::Flow(new))))
                if old.cancelled.is_none() =>
            {
                flow_notices.extend(new.cancelled.as_ref().map(|cancelled| Notice::FlowCancelRequested {
                    namespace: new.namespace.clone(),
                    flow_id: new.flow_id,
                    reason: cancelled.reason.clone(),
                }));
            }
            _ => {}
        }
    }

    for (id, notice) in execution_notices {
        view.notify_of(id, now, notice);
    }
    for notice in flow_notices {
        view.notify(now, notice);
    }
    view.label_entries();
}

/// Returns the notice for a reschedule, or for a cancellation that the worker did not request itself.
fn intervention(command: &Command, changed: &Execution, now: TimestampMs) -> Option<Notice> {
    match command {
        Command::RescheduleExecution(args) if args.execution_id == changed.id => {
            Some(Notice::Rescheduled { delay_ms: args.delay_until.map_or(0, |until| until.since(now)) })
        }
        Command::CancelExecution(args) if args.execution_id == changed.id && !args.source.is_worker() => {
            Some(Notice::CancelRequested { reason: args.reason.clone(), source: args.source.as_str().to_owned() })
        }
        _ => None,
    }
}

/// Returns the notices for new and changed tags. A changed value clears the old tag and attaches the new one.
fn tag_notices(old: Option<&Arc<Execution>>, new: &Execution) -> Vec<Notice> {
    let mut notices = Vec::new();
    if old.is_some_and(|old| Arc::ptr_eq(&old.tags, &new.tags)) {
        return notices;
    }

    for (key, value) in new.tags.iter() {
        let before = old.and_then(|old| old.tags.get(key));
        if before != Some(value) {
            notices.extend(before.map(|value| Notice::TagCleared { key: key.clone(), value: value.clone() }));
            notices.push(Notice::TagAttached { key: key.clone(), value: value.clone() });
        }
    }
    notices
}
