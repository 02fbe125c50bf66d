//! Operations for people who look after work: find out why it waits, move it, run it again.

use crate::{EngineResult, ExecutionInfo, FlowMember};
use async_trait::async_trait;
use leasehold_core::command::flow::{ReplayFlow, ReplayedMember};
use leasehold_core::command::{CreateExecution, RescheduleExecution, Rescheduled};
use leasehold_core::flow::PublicFlowState;
use leasehold_core::ids::{ExecutionId, FlowId, Namespace};
use leasehold_core::time::TimestampMs;
use serde::Serialize;

/// The only difference of a duplicate whose execution was removed, so that nothing can be compared.
pub const DIFFERS_UNKNOWN: &str = "unknown";

/// The progress that a worker reported last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct ProgressView {
    /// 0 to 100.
    pub percent: Option<u8>,
    /// Free text.
    pub message: Option<String>,
    /// The time of the report.
    pub updated_at: TimestampMs,
}

/// The response of `read_execution_status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct ExecutionStatus {
    /// The response of `read_execution_info`.
    #[serde(flatten)]
    pub info: ExecutionInfo,
    /// The id without braces.
    pub id: String,
    /// The time of the create.
    pub created_at_ms: TimestampMs,
    /// The time of the first claim.
    pub started_at_ms: Option<TimestampMs>,
    /// The time of the end.
    pub completed_at_ms: Option<TimestampMs>,
    /// The time that a delayed execution waits for.
    pub delay_until: Option<TimestampMs>,
    /// The text of the last failure; none after a success.
    pub failure_reason: Option<String>,
    /// The text of the cancellation.
    pub cancellation_reason: Option<String>,
    /// The last progress report.
    pub progress: Option<ProgressView>,
    /// A text for people that says why it waits or did not succeed.
    pub reason: Option<String>,
}

/// A flow in the list of all flows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecentFlow {
    /// The flow.
    pub flow_id: FlowId,
    /// Its kind.
    pub flow_kind: String,
    /// Its namespace.
    pub namespace: Namespace,
    /// Its state.
    pub public_flow_state: PublicFlowState,
    /// The number of its members.
    pub node_count: u32,
    /// The time of its creation.
    pub created_at: TimestampMs,
}

/// A page of flows, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecentFlowPage {
    /// The flows.
    pub flows: Vec<RecentFlow>,
    /// The cursor of the next page; none at the end.
    pub next_cursor: Option<FlowId>,
}

/// A member of a flow with the reason of its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member.
    pub member: FlowMember,
    /// As [`ExecutionStatus::reason`].
    pub reason: Option<String>,
}

/// A page of members, in the order in which they joined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberStatusPage {
    /// The members.
    pub members: Vec<MemberStatus>,
    /// The cursor of the next page; none at the end.
    pub next_cursor: Option<u32>,
}

/// Explains, moves and repeats work.
#[async_trait]
pub trait Operator: Send + Sync {
    /// Gives a waiting or delayed execution another time. Refused as [`RescheduleExecution`] says.
    async fn reschedule_execution(&self, args: RescheduleExecution) -> EngineResult<Rescheduled>;

    /// Returns the state with its reason and the progress; none when there is no such execution.
    async fn read_execution_status(&self, execution_id: ExecutionId) -> EngineResult<Option<ExecutionStatus>>;

    /// Returns which of `kind`, `payload`, `lane` and `policy` a duplicate create asked for differently.
    ///
    /// Priority, tags and times may change after a create and are not compared.
    /// Refused with `execution_not_found`.
    async fn compare_execution(
        &self,
        existing: ExecutionId,
        request: &CreateExecution,
    ) -> EngineResult<Vec<&'static str>>;

    /// Runs a flow again from where it failed, and returns the replayed members.
    ///
    /// Returns none where nothing failed. Refused as [`ReplayFlow`] says.
    async fn replay_flow(&self, args: ReplayFlow) -> EngineResult<Vec<ReplayedMember>>;

    /// Lists at most 1000 flows of all partitions, newest first.
    ///
    /// A first page reads only its own flows. One far back, or of a rare namespace, reads the header of every flow.
    /// Refused with `invalid_input` for a cursor that names no flow.
    async fn list_recent_flows(&self, cursor: Option<FlowId>, limit: usize) -> EngineResult<RecentFlowPage>;

    /// Lists the flows of one namespace as [`Self::list_recent_flows`] does. It has no route.
    #[doc(hidden)]
    async fn list_recent_flows_of(
        &self,
        namespace: &Namespace,
        cursor: Option<FlowId>,
        limit: usize,
    ) -> EngineResult<RecentFlowPage> {
        let mut page = self.list_recent_flows(cursor, limit).await?;
        page.flows.retain(|flow| flow.namespace == *namespace);
        Ok(page)
    }

    /// Lists members as [`Flows::list_flow_members`](crate::Flows::list_flow_members) does, each with its reason.
    async fn list_member_statuses(
        &self,
        flow_id: FlowId,
        cursor: Option<u32>,
        limit: usize,
    ) -> EngineResult<MemberStatusPage>;
}
