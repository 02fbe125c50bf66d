//! The outcomes of the reads of executions, attempts and lanes.

use bytes::Bytes;
use leasehold_core::ids::{
    AttemptId, AttemptIndex, ExecutionId, FlowId, LaneId, LeaseEpoch, LeaseId, Namespace, WaitpointId, WorkerId,
    WorkerInstanceId,
};
use leasehold_core::state::{AttemptLifecycle, AttemptType, BlockingReason, PublicState, StateVector};
use leasehold_core::time::TimestampMs;
use serde::Serialize;
use std::collections::BTreeMap;

/// The live or last attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct CurrentAttempt {
    /// Its id.
    pub attempt_id: AttemptId,
    /// Its zero-based index.
    pub attempt_index: AttemptIndex,
}

/// The lease of an active execution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct CurrentLease {
    /// Its epoch.
    pub lease_epoch: LeaseEpoch,
    /// The worker process that holds the lease.
    pub worker_instance_id: WorkerInstanceId,
    /// When the lease expires, according to the node that owns the partition.
    pub expires_at: TimestampMs,
    /// Its id.
    pub lease_id: LeaseId,
    /// The attempt it drives.
    pub attempt_index: AttemptIndex,
    /// The last renewal.
    pub last_heartbeat_at: Option<TimestampMs>,
}

/// The response of `describe_execution`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct ExecutionSnapshot {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its flow.
    pub flow_id: Option<FlowId>,
    /// Its lane.
    pub lane_id: LaneId,
    /// Its namespace.
    pub namespace: Namespace,
    /// The label shown to people.
    pub public_state: PublicState,
    /// Why it is not running; none where nothing blocks it.
    pub blocking_reason: Option<BlockingReason>,
    /// Details of the blocking reason.
    pub blocking_detail: Option<String>,
    /// The live or last attempt.
    pub current_attempt: Option<CurrentAttempt>,
    /// The lease while it is active.
    pub current_lease: Option<CurrentLease>,
    /// The waitpoint at which the execution waits.
    pub current_waitpoint: Option<WaitpointId>,
    /// When it was created.
    pub created_at: TimestampMs,
    /// When anything last changed.
    pub last_mutation_at: TimestampMs,
    /// Attempts ever.
    pub total_attempt_count: u32,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
}

/// The response of `read_execution_info`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct ExecutionInfo {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its namespace.
    pub namespace: Namespace,
    /// Its lane.
    pub lane_id: LaneId,
    /// 0 to 9000.
    pub priority: i32,
    /// Which handler runs it.
    pub execution_kind: String,
    /// All dimensions.
    pub state_vector: StateVector,
    /// The label shown to people.
    pub public_state: PublicState,
    /// Unix ms, as text.
    pub created_at: String,
    /// Unix ms, as text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    /// Unix ms, as text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<String>,
    /// The pointer to the live or last attempt.
    pub current_attempt_index: AttemptIndex,
    /// Its flow.
    pub flow_id: Option<FlowId>,
    /// Details of the blocking reason; empty if there are none.
    pub blocking_detail: String,
}

/// Answer of `read_execution_context`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecutionContext {
    /// The payload that the execution was created with.
    pub input_payload: Bytes,
    /// Which handler runs it.
    pub execution_kind: String,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
}

/// A page of executions of one partition, by id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecutionPage {
    /// The ids.
    pub executions: Vec<ExecutionId>,
    /// The cursor of the next page; `None` on the last page.
    pub next_cursor: Option<ExecutionId>,
}

/// A page of lanes, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct LanePage {
    /// The lanes.
    pub lanes: Vec<LaneId>,
    /// The cursor of the next page; `None` on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<LaneId>,
}

/// One attempt, as listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct AttemptView {
    /// Its id.
    pub attempt_id: AttemptId,
    /// Its zero-based index.
    pub attempt_index: AttemptIndex,
    /// Why it exists.
    pub attempt_type: AttemptType,
    /// The state of the attempt.
    pub lifecycle: AttemptLifecycle,
    /// When it first ran.
    pub started_at: TimestampMs,
    /// When it ended.
    pub ended_at: Option<TimestampMs>,
    /// When it went on after an interruption.
    pub resumed_at: Option<TimestampMs>,
    /// When the attempt released its lease in order to continue later.
    pub suspended_at: Option<TimestampMs>,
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
}

/// A page of attempts of one execution, by index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct AttemptPage {
    /// The attempts.
    pub attempts: Vec<AttemptView>,
    /// The last index on this page, as the cursor for the next page. The last page has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<AttemptIndex>,
}
