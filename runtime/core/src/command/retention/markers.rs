//! Writes and dismisses cleanup markers, and deletes expired idempotency keys.
//!
//! A *cleanup marker* tells the retention duty to look at an execution, flow or key at a given time.
//!
//! That duty's sweep finds most old records by their finish time, and needs markers for those that must stay longer.
//! `Reminded` names a marker's subject, and is unrelated to an actor's reminders.

use crate::command::Subject;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::partition_rule::PartitionRule;
use crate::partition::Partition;
use crate::record::flow::FlowRecord;
use crate::record::{AT_ONCE, IdempotencyKey, Kinded, Named, Record, RecordKey};
use crate::retention::{CleanupMarker, DAY_MS, Reminded};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

impl CleanupMarker {
    /// Returns the cleanup marker that must be stored together with this record, if it needs one.
    pub fn derived(record: &Record) -> Option<Self> {
        match record {
            Record::Execution(execution) if execution.is_being_removed() => {
                Some(Self::at_once(Reminded::Remains(execution.id)))
            }
            Record::Execution(execution) => {
                // An actor's completed message is deleted early, unless it has its own retention period.
                let brief_until = execution.brief_until().filter(|_| execution.own_retention_ms().is_none());
                Some(Self { due_at: execution.kept_until().max(brief_until)?, of: Reminded::Execution(execution.id) })
            }
            Record::Flow(FlowRecord::Summary(summary)) if summary.removal().is_some() => {
                Some(Self::at_once(Reminded::FlowRemains(summary.flow_id)))
            }
            Record::Flow(FlowRecord::Summary(summary)) => {
                Some(Self { due_at: summary.kept_until()?, of: Reminded::Flow(summary.flow_id) })
            }
            _ => None,
        }
    }
}

/// Updates the cleanup markers that derive from the staged records.
pub(in crate::command) fn follow(view: &mut View<'_>) {
    let moves =
        view.staged().map(|change| [&change.old, &change.new].map(|side| CleanupMarker::derived(side.as_ref()?)));
    for [old, new] in moves.filter(|[old, new]| old != new).collect::<Vec<_>>() {
        if let Some(old) = old {
            discard(view, old.key());
        }
        // Write without reading: the key may contain the current time, so each rerun would ask to load a new key.
        if let Some(new) = new {
            view.put_new(Arc::new(new).into_record());
        }
    }
}

/// Deletes a record if it exists.
pub(super) fn discard(view: &mut View<'_>, key: impl Into<RecordKey>) {
    let key = key.into();
    if view.get(&key).is_some() {
        view.set(key, None);
    }
}

/// Writes a cleanup marker unless it exists. Its time must not change when the step reruns after a load.
pub(in crate::command) fn set_marker(view: &mut View<'_>, marker: CleanupMarker) {
    if view.get(&marker.key()).is_none() {
        view.put_named(marker);
    }
}

/// Deletes an expired idempotency key, or leaves a cleanup marker to check it later.
pub(super) fn free_key(view: &mut View<'_>, key: IdempotencyKey, now: TimestampMs) {
    let Some(known) = view.idempotency(&key) else { return };
    // An SDK generates such a key only for its own retries, so nobody sends it again after it has expired.
    if key.is_generated() && known.expires_at <= now {
        return discard(view, RecordKey::Idempotency(key));
    }

    let due_at = match view.find_execution(known.execution_id) {
        // The key's execution is still stored, and its removal will free the key.
        Some(first) if first.held_key().as_ref() == Some(&key) => return,
        _ if now < known.expires_at => known.expires_at,
        // Check again each day until the execution has finished.
        Some(first) if first.ended_at().is_none() => {
            known.expires_at.plus((now.since(known.expires_at) / DAY_MS + 1) * DAY_MS)
        }
        _ => return discard(view, RecordKey::Idempotency(key)),
    };
    set_marker(view, CleanupMarker { due_at, of: Reminded::Key(key) });
}

/// Deletes due cleanup markers that the sweep has handled, and frees the idempotency keys that they name.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct DismissReminders {
    /// The partition.
    pub partition: Partition,
    /// The cleanup markers. They need not be stored.
    pub reminders: Vec<Arc<CleanupMarker>>,
}

impl PartitionRule for DismissReminders {
    fn subject(&self) -> Subject {
        Subject::Partition(self.partition)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        for marker in self.reminders.iter().filter(|marker| marker.due_at <= on.context.now) {
            match &marker.of {
                // The last step of the removal deletes these.
                Reminded::Remains(_) | Reminded::FlowRemains(_) => continue,
                Reminded::Key(key) => free_key(&mut view.view, key.clone(), on.context.now),
                Reminded::Execution(_) | Reminded::Failure(_) | Reminded::Flow(_) | Reminded::FlowAgain(_) => {}
            }
            // A key's marker that is due `AT_ONCE` is never stored, so there is nothing to read or delete.
            if marker.due_at != AT_ONCE || !matches!(marker.of, Reminded::Key(_)) {
                discard(&mut view.view, marker.key());
            }
        }
        Ok(())
    }
}
