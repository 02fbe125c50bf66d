//! Checks that removed executions left nothing behind. At rest, no removal is half done.

use super::contents::{Contents, Pages, answer};
use super::{Assumptions, Report, Rule};
use leasehold_backend::{Backend, LoggedEvent};
use leasehold_core::event::Fact;
use leasehold_core::ids::{ExecutionId, LeaseEpoch};
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::FlowKey;
use leasehold_core::record::{BlobKey, BlobKind, Execution, Record, RecordKind, WaitKey};
use leasehold_core::retention::{CleanupMarker, Horizon, Reminded};
use leasehold_core::state::TerminalOutcome;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The kinds whose names begin with an execution.
const UNDER_EXECUTIONS: [RecordKind; 11] = {
    use RecordKind as K;
    [
        K::Waitpoint,
        K::Signal,
        K::SignalBytes,
        K::SignalDedup,
        K::SuspendDedup,
        K::StreamHead,
        K::StreamSummary,
        K::StoredFrame,
        K::StepEntry,
        K::StepBytes,
        K::MessageKey,
    ]
};

/// Returns true for a message that has failed for good. The reminder of a poison outlasts its skip or its replay.
fn may_have_poisoned(execution: &Execution) -> bool {
    let has_failed =
        matches!(execution.vector().terminal_outcome(), TerminalOutcome::Failed | TerminalOutcome::Expired);
    execution.is_message() && (has_failed && !execution.is_rejected() || execution.replay_count > 0)
}

/// Returns true for an end from outside. Only that can leave a worker or a predecessor to wait for.
fn may_have_settled_late(execution: &Execution) -> bool {
    matches!(execution.vector().terminal_outcome(), TerminalOutcome::Cancelled | TerminalOutcome::Expired)
}

/// Returns true for a marker that a sweep has left, ten seconds before it is due, for an earlier execution of this id.
fn is_older(marker: &CleanupMarker, execution: &Execution) -> bool {
    marker.due_at.minus(10_000) < execution.spec.created_at
}

/// Returns true if the next fact about an id can only be the first of an execution, so that the id was used again.
fn begins_anew(id: ExecutionId, later: &[LoggedEvent]) -> bool {
    let mut facts = later.iter().filter(|logged| logged.event.execution_id == id).flat_map(|one| &one.event.facts);
    matches!(facts.next(), Some(Fact::Lease { lease_epoch: LeaseEpoch(1), .. } | Fact::Completed { .. }))
}

/// Checks a partition, and takes the events of rightly removed executions out of `contents`.
pub async fn check(backend: &dyn Backend, contents: &mut Contents, assumptions: Assumptions, report: &mut Report) {
    let home = Partition::flow(contents.partition);
    let loaded = answer(backend.load(home, &[Horizon::record_key()], &[]).await, "load", report);
    let Some(horizon) = loaded.records.iter().flatten().find_map(Record::named::<Horizon>) else { return };
    let mut ends = BTreeMap::new();
    for (index, logged) in contents.events.iter().enumerate() {
        let (id, at) = (logged.event.execution_id, logged.event.at);
        let heir = contents.executions.get(&id.uuid()).map(|stored| stored.execution.spec.created_at);
        let gone = heir.is_none_or(|created_at| {
            if assumptions.clock_stepped_back {
                begins_anew(id, &contents.events[index + 1..])
            } else {
                at < created_at
            }
        });
        for fact in logged.event.facts.iter().filter(|_| gone && at <= horizon.up_to) {
            if let Fact::Completed { flow_id, .. } = fact {
                ends.insert(id, (logged.id, *flow_id));
            }
        }
    }
    // A fact behind such an end stays, and is found to have no subject.
    contents.events.retain(|logged| {
        !logged.event.facts.is_empty() && ends.get(&logged.event.execution_id).is_none_or(|(end, _)| logged.id > *end)
    });
    let stored = |id: Uuid| contents.executions.get(&id).map(|stored| Record::Execution(stored.execution.clone()));
    ends.retain(|id, _| stored(id.uuid()).is_none());
    for (id, (_, flow)) in ends {
        let execution = id.uuid();
        let mut keys = vec![WaitKey::Waits(execution).into()];
        if let Some(flow) = flow {
            keys.push(FlowKey::Member(flow, execution).into());
        }
        let blobs = [BlobKind::Payload, BlobKind::Result].map(|kind| BlobKey { execution, kind });
        let left = answer(backend.load(home, &keys, &blobs).await, "load", report);
        let attempts = answer(backend.list_attempts(id, None, 1).await, "list_attempts", report);
        let clean = left.records.iter().all(Option::is_none) && left.blobs.iter().all(Option::is_none);
        report.ensure(clean && attempts.is_empty(), id, Rule::Remains, || format!("{left:?} {attempts:?}"));
    }
    for kind in UNDER_EXECUTIONS.into_iter().chain([RecordKind::Reminder]) {
        let mut pages = Pages::new(Rule::PageOrder, "scan_kept", Record::key);
        while pages.more() {
            pages.add(backend.scan_kept(home, kind.into(), pages.after().as_ref(), 100).await, report);
        }
        for record in pages.into_all() {
            let belongs = match record.named::<CleanupMarker>().as_deref() {
                Some(reminder @ CleanupMarker { of: Reminded::Execution(id), .. }) => {
                    // A sweep also leaves one for an execution that is not settled, trims its journal or pauses a mailbox.
                    let owner = contents.executions.get(&id.uuid());
                    let belongs = owner.is_some_and(|owner| {
                        may_have_poisoned(&owner.execution)
                            || matches!(owner.execution.lingers_until(), Ok(Some(_)))
                            || matches!(owner.execution.journal(), Ok(Some(_)))
                    }) || stored(id.uuid()).and_then(|owner| CleanupMarker::derived(&owner)).as_ref()
                        == Some(reminder);
                    // Any other must go. It is a step of a removal if its execution is gone, or had yet to settle.
                    let is_step = owner.is_none_or(|owner| {
                        may_have_settled_late(&owner.execution) || is_older(reminder, &owner.execution)
                    });
                    report.half_removed += usize::from(!belongs && is_step);
                    belongs
                }
                Some(CleanupMarker { of: Reminded::Remains(_) | Reminded::FlowRemains(_), .. }) => {
                    report.half_removed += 1;
                    false
                }
                Some(_) => true,
                None => {
                    record.key().kept().and_then(|(_, name)| stored(Uuid::from_slice(name.get(1..17)?).ok()?)).is_some()
                }
            };
            if !belongs {
                report.add(None, Rule::Remains, format!("{:?}", record.key()));
            }
        }
    }
}
