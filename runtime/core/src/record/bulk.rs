//! Defines the records of bulk jobs, which cancel, replay or reprioritise all executions that match a filter. The
//! records are in the system partition, which holds a store's global records, and let a job continue after a restart.
//!
//! A job works in batches, called *turns*. A turn stores the matching executions as its targets before it changes any
//! of them, and the next turn stores the outcomes. After a crash, the stored targets are sent again. Each execution
//! carries the id of the last job that changed it, so the repeat changes nothing and is counted once.

use super::{Execution, Extension, Extensions, Named, RecordKey, RecordKind, Tag};
use crate::ids::{BulkId, ExecutionId, FlowId};
use crate::mailbox::MessageOrder;
use crate::search::{Filter, SearchCursor};
use crate::state::wire_enum;
use crate::time::TimestampMs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

wire_enum!(
    /// The change that a bulk job makes.
    BulkAction {
        /// Cancels executions that have not ended.
        Cancel = "cancel",
        /// Replays ended executions.
        Replay = "replay",
        /// Sets the priority of waiting, delayed and rate-limited executions.
        Priority = "priority",
    }
);

wire_enum!(
    /// The state of a bulk job.
    BulkState {
        /// Counted only; nothing was stored or changed.
        Preview = "preview",
        /// At work.
        Running = "running",
        /// Cancelled, but still finishing its current turn.
        Stopping = "stopping",
        /// Finished with all matching executions.
        Completed = "completed",
        /// Stopped by an operator.
        Cancelled = "cancelled",
        /// Stopped by a read that failed permanently.
        Failed = "failed",
    }
);

impl BulkState {
    /// Returns true while the job may change executions.
    pub const fn is_open(self) -> bool {
        matches!(self, Self::Running | Self::Stopping)
    }
}

/// The request behind a job.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Order {
    /// The change.
    pub action: BulkAction,
    /// The executions.
    pub filter: Filter,
    /// The most executions to take.
    pub limit: Option<u32>,
    /// The new priority.
    pub priority: Option<i32>,
    /// The reason that each execution gets.
    pub reason: Option<String>,
}

/// An execution as a job found it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode, serde::Serialize, serde::Deserialize)]
pub struct Target {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its replay count when the job found it. The job leaves the execution alone if it has been replayed since.
    pub replay_count: u32,
}

/// An execution whose rule refused the change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode, utoipa::ToSchema)]
#[non_exhaustive]
pub struct BulkRefusal {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The error, opened by its code.
    pub error: String,
}

/// The flows that stay failed after a bulk replay, because they need an unsuccessful member that the job leaves out.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct IncompleteFlows {
    /// Their number.
    pub count: u64,
    /// The first of them.
    pub examples: Vec<FlowId>,
}

impl Extension for IncompleteFlows {
    const TAG: u16 = Tag::IncompleteFlows as u16;
}

/// The last mailbox message that a bulk replay has reached. Messages are replayed oldest first, so the search cursor,
/// which moves from the newest, cannot record that.
#[derive(bincode::Encode, bincode::Decode)]
pub struct ReplayProgress(pub MessageOrder);

impl Extension for ReplayProgress {
    const TAG: u16 = Tag::ReplayProgress as u16;
}

/// A job with its progress.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct BulkJob {
    /// Its identity.
    pub bulk_id: BulkId,
    /// The request.
    pub order: Order,
    /// Its state.
    pub state: BulkState,
    /// The time of its start.
    pub created_at: TimestampMs,
    /// When the job finished.
    pub ended_at: Option<TimestampMs>,
    /// The number of turns so far. A turn is stored only if it began at this number, so a repeated one has no effect.
    pub turn: u64,
    /// The position from which the search continues, newest first. It is `None` once the search has finished.
    pub next: Option<SearchCursor>,
    /// The targets of the current turn.
    pub targets: Vec<Target>,
    /// The number of targets so far, including those of the current turn.
    pub matched: u64,
    /// The executions that it changed.
    pub changed: u64,
    /// The executions that no longer matched, or needed no change.
    pub skipped: u64,
    /// The refusals by error code.
    pub refusals: BTreeMap<String, u64>,
    /// The first refusals.
    pub examples: Vec<BulkRefusal>,
    /// The cause of the state `failed`.
    pub error: Option<String>,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl BulkJob {
    /// Returns a job that leaves out whatever is created or ends after `now`.
    pub fn new(bulk_id: BulkId, order: Order, cursor: Option<SearchCursor>, now: TimestampMs) -> Self {
        Self {
            bulk_id,
            order,
            state: BulkState::Running,
            created_at: now,
            ended_at: None,
            turn: 0,
            next: cursor.into_iter().chain([SearchCursor::first_at(now.plus(1))]).min(),
            targets: Vec::new(),
            matched: 0,
            changed: 0,
            skipped: 0,
            refusals: BTreeMap::new(),
            examples: Vec::new(),
            error: None,
            extensions: Extensions::default(),
        }
    }

    /// Returns the key of a job.
    pub fn key_of(bulk_id: BulkId) -> RecordKey {
        RecordKind::BulkJob.key(&[bulk_id.as_uuid().as_bytes()])
    }

    /// Returns the number of further targets that its limit allows.
    pub fn room(&self) -> u64 {
        self.order.limit.map_or(u64::MAX, |limit| u64::from(limit).saturating_sub(self.matched))
    }

    /// Returns the target for a match, unless this job has already changed it. The search can find a replayed execution
    /// again if the clock moves back.
    pub fn target(&self, execution: &Execution) -> Option<Target> {
        let target = Target { execution_id: execution.id, replay_count: execution.replay_count };
        (!self.has_changed(execution)).then_some(target)
    }

    /// Returns true if it is the last job that changed the execution.
    pub fn has_changed(&self, execution: &Execution) -> bool {
        execution.extras.get().is_some_and(|extras| extras.bulk_id == Some(self.bulk_id))
    }
}

impl Named for BulkJob {
    fn key(&self) -> RecordKey {
        Self::key_of(self.bulk_id)
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        1000 + 24 * self.targets.len() + 300 * self.examples.len()
    }
}

/// The ids of all jobs, oldest first. After a restart, this one record shows which jobs must continue.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct BulkRoll {
    /// All that are kept.
    pub kept: Vec<BulkId>,
    /// Those that have not ended.
    pub open: Vec<BulkId>,
}

impl Named for BulkRoll {
    fn key(&self) -> RecordKey {
        RecordKind::BulkRoll.key(&[b"roll"])
    }
}
