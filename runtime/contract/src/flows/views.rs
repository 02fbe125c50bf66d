//! The responses of the operations that describe and list flows, their members and their dependencies.
//!
//! Each dependency between [members](crate::flows) is an [edge](super::spec). A member's *join*, or *edge group*,
//! tracks all its dependencies and says how many must succeed. A member is *wanted* unless it was needed only for
//! quorums that were reached without it.

use crate::word::{Word, word};
use leasehold_core::flow::{EdgeGroupPolicy, GroupState, PublicFlowState, SlotState, StateCounts};
use leasehold_core::ids::{EdgeId, ExecutionId, FlowId, LaneId, Namespace};
use leasehold_core::record::flow::{Edge, FlowCancellation};
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Answer of `describe_flow`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlowSnapshot {
    /// The flow.
    pub flow_id: FlowId,
    /// The kind of flow, a label chosen by its creator.
    pub flow_kind: String,
    /// Its namespace.
    pub namespace: Namespace,
    /// The state of the flow.
    pub public_flow_state: PublicFlowState,
    /// Grows by one with every member and every dependency.
    pub graph_revision: u64,
    /// The number of members.
    pub node_count: u32,
    /// The number of dependencies.
    pub edge_count: u32,
    /// When it was created.
    pub created_at: TimestampMs,
    /// When the header last changed.
    pub last_mutation_at: TimestampMs,
    /// When, why and how it was cancelled, if it was.
    pub cancelled: Option<FlowCancellation>,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// The number of members in each public state.
    pub counts: StateCounts,
    /// When a member last moved.
    pub last_summary_update_at: TimestampMs,
    /// The joins: one per member that waits or waited for others, in the order
    /// in which the members joined.
    pub edge_groups: Vec<EdgeGroupSnapshot>,
}

/// The join of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EdgeGroupSnapshot {
    /// The member that the join belongs to.
    pub downstream_execution_id: ExecutionId,
    /// The rule for how many upstreams must succeed before the member may run.
    #[schema(value_type = leasehold_core::flow::PolicySpec)]
    pub policy: EdgeGroupPolicy,
    /// Dependencies the member waits for, resolved ones included.
    pub total_deps: u32,
    /// Upstreams that succeeded.
    pub satisfied_count: u32,
    /// Upstreams that failed, were cancelled or expired.
    pub failed_count: u32,
    /// Upstreams that were skipped.
    pub skipped_count: u32,
    /// Upstreams that have not ended.
    pub running_count: u32,
    /// The state of the join.
    pub group_state: GroupState,
}

/// A dependency.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = EdgeView)]
pub struct EdgeSnapshot {
    /// The dependency.
    pub edge_id: EdgeId,
    /// The flow.
    pub flow_id: FlowId,
    /// The member that must succeed.
    pub upstream_execution_id: ExecutionId,
    /// The member that waits.
    pub downstream_execution_id: ExecutionId,
    /// Always `success_only`.
    #[serde(deserialize_with = "word")]
    #[schema(value_type = String)]
    pub dependency_kind: Word,
    /// Always `all_required`.
    #[serde(deserialize_with = "word")]
    #[schema(value_type = String)]
    pub satisfaction_condition: Word,
    /// If not empty, the upstream's result becomes the downstream's payload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_passing_ref: Option<String>,
    /// Always `pending`; the list of members shows the actual state.
    #[serde(deserialize_with = "word")]
    #[schema(value_type = String)]
    pub edge_state: Word,
    /// The time of creation.
    pub created_at: TimestampMs,
    /// Always `engine`.
    #[serde(deserialize_with = "word")]
    #[schema(value_type = String)]
    pub created_by: Word,
}

impl From<&Edge> for EdgeSnapshot {
    fn from(edge: &Edge) -> Self {
        Self {
            edge_id: edge.edge_id,
            flow_id: edge.flow_id,
            upstream_execution_id: edge.upstream,
            downstream_execution_id: edge.downstream,
            dependency_kind: Edge::DEPENDENCY_KIND,
            satisfaction_condition: Edge::SATISFACTION_CONDITION,
            data_passing_ref: edge.data_passing_ref.clone(),
            edge_state: Edge::EDGE_STATE,
            created_at: edge.created_at,
            created_by: Edge::CREATED_BY,
        }
    }
}

/// Which dependencies of a member are listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EdgeDirection {
    /// Those that leave it.
    Outgoing(ExecutionId),
    /// Those that enter it.
    Incoming(ExecutionId),
}

/// The state of a flow as lists show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
pub enum FlowStatus {
    /// It has members at work or to come.
    Active,
    /// Every member ended, and every wanted one succeeded.
    Completed,
    /// Every member ended, and a wanted one did not succeed.
    Failed,
    /// It was cancelled.
    Cancelled,
    /// Its counts are missing.
    Unknown,
}

impl FlowStatus {
    /// The wire spelling.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Active => "Active",
            Self::Completed => "Completed",
            Self::Failed => "Failed",
            Self::Cancelled => "Cancelled",
            Self::Unknown => "Unknown",
        }
    }
}

impl From<PublicFlowState> for FlowStatus {
    fn from(state: PublicFlowState) -> Self {
        match state {
            PublicFlowState::Open | PublicFlowState::Running | PublicFlowState::Blocked => Self::Active,
            PublicFlowState::Completed => Self::Completed,
            PublicFlowState::Failed => Self::Failed,
            PublicFlowState::Cancelled => Self::Cancelled,
        }
    }
}

/// A flow in a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FlowEntry {
    /// The flow.
    pub flow_id: FlowId,
    /// When it was created.
    pub created_at: TimestampMs,
    /// The state of the flow.
    pub status: FlowStatus,
}

/// A page of flows of one partition, by id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FlowPage {
    /// The flows.
    pub flows: Vec<FlowEntry>,
    /// The cursor of the next page; `None` on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<FlowId>,
}

/// A dependency as its downstream sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InboundEdge {
    /// The dependency.
    pub edge_id: EdgeId,
    /// The member that must succeed.
    pub upstream_execution_id: ExecutionId,
    /// The state of the dependency.
    pub state: SlotState,
    /// True if the upstream's result becomes the downstream's payload.
    pub passes_data: bool,
}

/// A member of a flow with the dependencies it has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlowMember {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its place in the order of joining, from 0.
    pub ordinal: u32,
    /// The member's name, if the flow was declared as a whole.
    pub name: Option<String>,
    /// Which handler runs it.
    pub execution_kind: String,
    /// Its lane.
    pub lane_id: LaneId,
    /// The label shown to people.
    pub public_state: PublicState,
    /// The cause of its wait or of its bad end.
    pub reason: Option<String>,
    /// Its join; none when nothing was ever to come before it.
    pub edge_group: Option<EdgeGroupSnapshot>,
    /// The inbound dependencies, in the order of staging.
    pub inbound: Vec<InboundEdge>,
}

/// A page of members, in the order in which they joined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FlowMemberPage {
    /// The members.
    pub members: Vec<FlowMember>,
    /// The cursor of the next page; `None` on the last page.
    pub next_cursor: Option<u32>,
}
