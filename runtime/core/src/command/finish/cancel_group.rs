//! The commands behind `cancel_group`, which cancels all executions that were submitted with one group name.
//!
//! The members of a [group](crate::record::group) can be in any partition, so each partition stores the time of the
//! cancellation, the *cut-off*. Executions that join the group later are not affected. `StoreCutOff` stores that time,
//! `CancelInGroup` cancels one member, and `ForgetCutOff` removes the cut-off a day later.

use super::groups;
use crate::command::flow::{FlowView, Halt, On, member_rule};
use crate::command::{ExecutionRule, PartitionRule, Subject};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::partition::Partition;
use crate::record::group::GroupCancel;
use crate::record::{Named, RecordKey, StoredCommand, Timer};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// The lifetime of a cut-off, which must also catch children that are still in transit between partitions.
const KEPT_MS: u64 = 86_400_000;

/// A timer that fires later than this was delayed by an outage. Children in transit were delayed too, so the cut-off
/// is kept for another day.
const LATE_MS: u64 = 60_000;

/// Stores a cancellation and the timer that removes it, replacing any earlier one for the group.
fn store_with_timer(
    view: &mut View<'_>,
    partition: Partition,
    mut cancel: GroupCancel,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let key = cancel.key();
    // The timer is named after the record's key, so that the next cancellation can find and replace it.
    let timer_name = key.kept().map_or_default(|(_, name)| name);
    if let Some(old) = view.named::<GroupCancel>(&key) {
        view.cancel_timer(old.kept_until, &timer_name);
    }

    cancel.kept_until = cancel.cut_off.max(now).plus(KEPT_MS);
    let forget = StoredCommand::of(&ForgetCutOff { partition, key })?;
    view.set_timer(Timer::new(cancel.kept_until, &timer_name, forget));
    view.put_named(cancel);
    Ok(())
}

/// Stores a cancellation in one partition, and returns the cut-off that now applies there.
///
/// The system partition receives each cancellation first, and ensures that a group's cut-offs strictly increase.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StoreCutOff {
    /// The partition.
    pub partition: Partition,
    /// The cancel.
    pub cancel: Arc<GroupCancel>,
}

impl PartitionRule for StoreCutOff {
    fn subject(&self) -> Subject {
        Subject::Partition(self.partition)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![self.cancel.key()]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<TimestampMs, Halt> {
        // If the stored cut-off is not older, the system partition moves the new one past it. Any other partition
        // has already received this cancellation or a later one.
        let stored = view.view.named::<GroupCancel>(&self.cancel.key()).map(|old| old.cut_off);
        let cut_off = match stored.filter(|stored| *stored >= self.cancel.cut_off) {
            None => self.cancel.cut_off,
            Some(stored) if self.partition == Partition::SYSTEM => stored.plus(1),
            Some(stored) => return Ok(stored),
        };
        store_with_timer(
            &mut view.view,
            self.partition,
            GroupCancel { cut_off, ..(*self.cancel).clone() },
            on.context.now,
        )?;
        Ok(cut_off)
    }
}

/// The command of the timer that removes a cancel.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ForgetCutOff {
    /// The partition.
    pub partition: Partition,
    /// The key of the cancel.
    pub key: RecordKey,
}

impl PartitionRule for ForgetCutOff {
    fn subject(&self) -> Subject {
        Subject::Partition(self.partition)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let Some(cancel) = view.view.named::<GroupCancel>(&self.key) else { return Ok(()) };
        if on.context.now.since(cancel.kept_until) > LATE_MS {
            return Ok(store_with_timer(&mut view.view, self.partition, Arc::unwrap_or_clone(cancel), on.context.now)?);
        }
        view.view.set(self.key.clone(), None);
        Ok(())
    }
}

/// Cancels an execution if its group's stored cancellation covers it. Returns true if this call cancelled it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CancelInGroup {
    /// The execution.
    pub execution_id: ExecutionId,
}

impl PartitionRule for CancelInGroup {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<bool, Halt> {
        member_rule::decide(self, view, on)
    }
}

impl ExecutionRule for CancelInGroup {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<bool, Rejection> {
        let Some(execution) = view.find_execution(self.execution_id) else { return Ok(false) };
        groups::cancel_if_covered(view, context, &execution, None)
    }
}
