//! Defines the types of `decline_task`, with which a worker returns a claimed task because it has no handler for that
//! kind.
//!
//! During a deployment, another worker may have the handler. So the execution is offered again after a pause, and fails
//! only if its kind stays unknown for longer than the engine's patience. `Unhandled` records that wait on the
//! execution.

use crate::error::EngineError;
use crate::ids::{ExecutionId, LaneId, LeaseEpoch, LeaseFence};
use crate::record::{Execution, Extension, Tag};
use crate::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `decline_task`. Rejected unless the caller holds the current lease.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeclineTask {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The proof of the lease.
    pub fence: LeaseFence,
    /// The time from the first decline after which an unknown kind fails; ten minutes if absent.
    pub patience_ms: Option<u64>,
}

impl DeclineTask {
    /// Returns arguments with the default patience.
    pub const fn new(execution_id: ExecutionId, fence: LeaseFence) -> Self {
        Self { execution_id, fence, patience_ms: None }
    }
}

/// The effect of `decline_task`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DeclineOutcome {
    /// The execution is offered again after a pause.
    Waits,
    /// The attempt has failed with the category `runtime_no_handler`.
    Failed,
}

/// Outcome of `decline_task`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TaskDeclined {
    /// The effect.
    pub outcome: DeclineOutcome,
    /// True for the first decline in a row.
    pub is_first: bool,
    /// The cause and how to fix it, for the worker's log.
    pub reason: String,
    /// The end of the pause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_until: Option<Rfc3339>,
}

/// The entries of the catalogue and of the registry for the kind of an execution.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Handlers {
    /// True if the kind is declared for the execution's lane.
    pub is_declared: bool,
    /// True if a live worker of that lane lists the kind.
    pub is_served: bool,
    /// Some other lanes in which the execution's namespace declares or serves the kind.
    pub elsewhere: Vec<LaneId>,
}

/// The wait of an execution that workers have declined for lack of a handler.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Unhandled {
    /// The time of the first decline in a row.
    pub since: TimestampMs,
    /// The declines in a row.
    pub count: u32,
    /// The time from which a decline fails it; none if it waits without end.
    pub fails_at: Option<TimestampMs>,
    /// The cause and its remedy.
    pub reason: String,
    /// True once the event log has the notice of this wait.
    pub(crate) is_reported: bool,
    /// The lease that was declined last. Any later lease ends the wait, so a claim need not remove this record.
    pub(crate) lease_epoch: LeaseEpoch,
    /// The execution's replay count at that decline. A later replay ends the wait too.
    pub(crate) replay_count: u32,
}

impl Extension for Unhandled {
    const TAG: u16 = Tag::Unhandled as u16;
}

impl Execution {
    /// Returns its wait for a handler, from a decline until its next lease or its end.
    pub fn unhandled(&self) -> Result<Option<Unhandled>, EngineError> {
        Ok(self.last_decline()?.filter(|last| last.lease_epoch == self.lease_epoch && !self.vector().is_terminal()))
    }

    /// Returns the mark of the last decline, unless a replay came after it.
    pub(crate) fn last_decline(&self) -> Result<Option<Unhandled>, EngineError> {
        Ok(self.extension::<Unhandled>()?.filter(|last| last.replay_count == self.replay_count))
    }
}
