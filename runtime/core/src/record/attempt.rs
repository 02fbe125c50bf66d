//! Defines the record of an attempt: which worker ran it, why it was started, and how it ended. Together, these records
//! are the history of an execution's retries, reclaims and replays.

use crate::handle::HandleKind;
use crate::ids::{AttemptId, AttemptIndex, LeaseEpoch, LeaseId, WorkerId, WorkerInstanceId};
use crate::state::{AttemptLifecycle, AttemptType};
use crate::time::TimestampMs;
use uuid::Uuid;

/// Names an attempt within its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct AttemptKey {
    /// The execution's uuid.
    pub execution: Uuid,
    /// Its zero-based index.
    pub index: AttemptIndex,
}

/// The origin of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Lineage {
    /// It is the execution's first attempt.
    Initial,
    /// It follows a failed attempt.
    Retry {
        /// Why it failed.
        retry_reason: String,
        /// The attempt that is retried.
        previous_attempt_index: AttemptIndex,
    },
    /// It runs an execution again that had ended.
    Replay {
        /// Why it is run again.
        replay_reason: String,
        /// The requester of the replay.
        replay_requested_by: String,
        /// The last attempt before, if one ever ran.
        replayed_from_attempt_index: Option<AttemptIndex>,
    },
    /// It follows a lost lease, or a run that was stopped after it had streamed output.
    Reclaim {
        /// The reason why the lease was lost.
        reclaim_reason: String,
        /// Which attempt lost it.
        previous_attempt_index: AttemptIndex,
    },
}

impl Lineage {
    /// Returns the type of the attempt, without the details.
    pub const fn attempt_type(&self) -> AttemptType {
        match self {
            Self::Initial => AttemptType::Initial,
            Self::Retry { .. } => AttemptType::Retry,
            Self::Replay { .. } => AttemptType::Replay,
            Self::Reclaim { .. } => AttemptType::Reclaim,
        }
    }
}

/// One try at an execution.
///
/// The current attempt is part of its execution's record; it becomes a record
/// of its own only when another attempt follows.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Attempt {
    /// New for every attempt, kept by a resume.
    pub attempt_id: AttemptId,
    /// The execution's uuid, as its 128-bit value.
    pub execution: u128,
    /// Zero-based.
    pub index: AttemptIndex,
    /// The origin of an attempt.
    pub lineage: Lineage,
    /// The state of the attempt.
    pub lifecycle: AttemptLifecycle,
    /// When the record was made.
    pub created_at: TimestampMs,
    /// When it first ran.
    pub started_at: TimestampMs,
    /// When it ended.
    pub ended_at: Option<TimestampMs>,
    /// When it went on after an interruption.
    pub resumed_at: Option<TimestampMs>,
    /// When the attempt released its lease in order to continue later.
    pub suspended_at: Option<TimestampMs>,
    /// The cause of the wait: a suspension's id, `worker_delay`, `waiting_children`, `budget_exceeded`, `given_back`,
    /// `parked` or `unclaimed`.
    pub suspension_id: Option<String>,
    /// The last lease it ran under.
    pub lease_id: LeaseId,
    /// That lease's epoch.
    pub lease_epoch: LeaseEpoch,
    /// The last worker.
    pub worker_id: WorkerId,
    /// The last worker's process.
    pub worker_instance_id: WorkerInstanceId,
    /// Why it failed or was cancelled.
    pub failure_reason: Option<String>,
    /// The class of the failure.
    pub failure_category: Option<String>,
    /// The policy it was claimed with, as the caller gave it.
    pub policy_json: Option<String>,
}

impl Attempt {
    /// The value of `suspension_id` after a worker has stopped its handler and given the task back.
    pub(crate) const GIVEN_BACK: &str = "given_back";

    /// Returns true if a worker or a budget has stopped its last run, so that the next one starts over.
    pub(crate) fn was_cut_off(&self) -> bool {
        matches!(self.suspension_id.as_deref(), Some(Self::GIVEN_BACK | "budget_exceeded"))
    }

    /// The key under which it is stored once another attempt follows.
    pub const fn key(&self) -> AttemptKey {
        AttemptKey { execution: Uuid::from_u128(self.execution), index: self.index }
    }

    /// Returns how the worker came by this attempt: as a new one, as a resumed one, or after a lost lease.
    pub const fn task_kind(&self) -> HandleKind {
        match (self.resumed_at, &self.lineage) {
            (Some(_), _) => HandleKind::Resumed,
            (None, Lineage::Reclaim { .. }) => HandleKind::Reclaimed,
            (None, _) => HandleKind::Fresh,
        }
    }

    /// Ends the attempt.
    pub fn end(&mut self, lifecycle: AttemptLifecycle, now: TimestampMs) {
        self.lifecycle = lifecycle;
        self.ended_at = Some(now);
    }
}
