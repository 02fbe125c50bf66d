//! `age`: moves an execution that has waited a long time to the front of its queue, so that work with a higher
//! priority cannot starve it. The boost lasts for one claim.

use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::ids::ExecutionId;
use crate::record::{Execution, RecordKey};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Gives an execution the boost. The outcome is false if it has not waited long enough, has the boost already, or
/// cannot be claimed now.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Age(pub ExecutionId);

impl Age {
    /// The time that an execution must wait before it may be aged.
    pub const YOUNG_MS: u64 = 5 * 60_000;

    /// Returns true if the execution may be aged.
    pub fn is_due(execution: &Execution, now: TimestampMs) -> bool {
        execution.is_claimable(now) && !execution.is_aged() && now.since(execution.last_transition_at) >= Self::YOUNG_MS
    }

    /// Gives the boost. It is tied to the current lease epoch, so the next claim ends it.
    pub(crate) fn apply(view: &mut View<'_>, old: &Execution, now: TimestampMs) {
        let mut next = old.clone();
        next.extras.change(|extras| extras.aged_in = Some(old.lease_epoch));
        next.last_mutation_at = now;
        view.put_execution(Arc::new(next));
    }
}

impl PartitionRule for Age {
    fn subject(&self) -> Subject {
        Subject::Execution(self.0)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.0.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<bool, Halt> {
        let now = on.context.now;
        let Some(old) = view.view.find_execution(self.0).filter(|old| Self::is_due(old, now)) else { return Ok(false) };
        Self::apply(&mut view.view, &old, now);
        Ok(true)
    }
}
