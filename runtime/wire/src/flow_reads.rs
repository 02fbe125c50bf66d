//! Queries and answers that show flows, members and dependencies.

use crate::intern::intern;
use crate::values::{Named, Times};
use leasehold_contract::{
    EdgeGroupSnapshot, EdgeSnapshot, FlowEligibility, FlowMember, FlowMemberPage, FlowPage, FlowSnapshot, InboundEdge,
    MemberStatus, MemberStatusPage, RecentFlow, RecentFlowPage,
};
use leasehold_core::flow::{PublicFlowState, StateCounts};
use leasehold_core::ids::{EdgeId, ExecutionId, FlowId, LaneId, Namespace};
use leasehold_core::record::flow::{CancellationPolicy, FlowCancellation};
use leasehold_core::state::PublicState;
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// A dependency.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct EdgeView {
    pub edge_id: EdgeId,
    pub flow_id: FlowId,
    pub upstream_execution_id: ExecutionId,
    pub downstream_execution_id: ExecutionId,
    pub dependency_kind: String,
    pub satisfaction_condition: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_passing_ref: Option<String>,
    pub edge_state: String,
    pub created_at: TimestampMs,
    pub created_by: String,
}

impl From<EdgeSnapshot> for EdgeView {
    fn from(edge: EdgeSnapshot) -> Self {
        Self {
            edge_id: edge.edge_id,
            flow_id: edge.flow_id,
            upstream_execution_id: edge.upstream_execution_id,
            downstream_execution_id: edge.downstream_execution_id,
            dependency_kind: edge.dependency_kind.to_owned(),
            satisfaction_condition: edge.satisfaction_condition.to_owned(),
            data_passing_ref: edge.data_passing_ref,
            edge_state: edge.edge_state.to_owned(),
            created_at: edge.created_at,
            created_by: edge.created_by.to_owned(),
        }
    }
}

impl From<EdgeView> for EdgeSnapshot {
    fn from(edge: EdgeView) -> Self {
        Self {
            edge_id: edge.edge_id,
            flow_id: edge.flow_id,
            upstream_execution_id: edge.upstream_execution_id,
            downstream_execution_id: edge.downstream_execution_id,
            dependency_kind: intern(&edge.dependency_kind),
            satisfaction_condition: intern(&edge.satisfaction_condition),
            data_passing_ref: edge.data_passing_ref,
            edge_state: intern(&edge.edge_state),
            created_at: edge.created_at,
            created_by: intern(&edge.created_by),
        }
    }
}

/// The query of `list_edges`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListEdgesQuery {
    pub outgoing: Option<String>,
    pub incoming: Option<String>,
}

/// The answer of `list_edges`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListEdgesAnswer {
    pub edges: Vec<EdgeView>,
}

/// The answer of `describe_flow`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DescribeFlowAnswer {
    pub flow_id: FlowId,
    pub flow_kind: String,
    pub namespace: Namespace,
    pub public_flow_state: PublicFlowState,
    pub graph_revision: u64,
    pub node_count: u32,
    pub edge_count: u32,
    pub created_at: TimestampMs,
    pub last_mutation_at: TimestampMs,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancelled_at: Option<TimestampMs>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancel_reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancellation_policy: Option<CancellationPolicy>,
    pub times: Times,
    pub tags: BTreeMap<String, String>,
    pub summary: BTreeMap<String, u32>,
    /// The part of `members_waiting` that waits to be resumed.
    #[serde(default)]
    #[schema(required)]
    pub resumable_count: u32,
    pub last_summary_update_at: TimestampMs,
    pub edge_groups: Vec<EdgeGroupSnapshot>,
}

impl From<FlowSnapshot> for DescribeFlowAnswer {
    fn from(flow: FlowSnapshot) -> Self {
        let cancelled = flow.cancelled;
        Self {
            flow_id: flow.flow_id,
            flow_kind: flow.flow_kind,
            namespace: flow.namespace,
            public_flow_state: flow.public_flow_state,
            graph_revision: flow.graph_revision,
            node_count: flow.node_count,
            edge_count: flow.edge_count,
            created_at: flow.created_at,
            last_mutation_at: flow.last_mutation_at,
            times: Times {
                created_at: Some(Rfc3339(flow.created_at)),
                last_mutation_at: Some(Rfc3339(flow.last_mutation_at)),
                cancelled_at: cancelled.as_ref().map(|cancelled| Rfc3339(cancelled.at)),
                ..Times::default()
            },
            cancelled_at: cancelled.as_ref().map(|cancelled| cancelled.at),
            cancellation_policy: cancelled.as_ref().map(|cancelled| cancelled.policy),
            cancel_reason: cancelled.map(|cancelled| cancelled.reason),
            tags: flow.tags,
            summary: summary(&flow.counts),
            resumable_count: flow.counts.of(PublicState::Resumable),
            last_summary_update_at: flow.last_summary_update_at,
            edge_groups: flow.edge_groups,
        }
    }
}

impl From<DescribeFlowAnswer> for FlowSnapshot {
    fn from(flow: DescribeFlowAnswer) -> Self {
        Self {
            flow_id: flow.flow_id,
            flow_kind: flow.flow_kind,
            namespace: flow.namespace,
            public_flow_state: flow.public_flow_state,
            graph_revision: flow.graph_revision,
            node_count: flow.node_count,
            edge_count: flow.edge_count,
            created_at: flow.created_at,
            last_mutation_at: flow.last_mutation_at,
            cancelled: flow
                .cancelled_at
                .zip(flow.cancel_reason)
                .zip(flow.cancellation_policy)
                .map(|((at, reason), policy)| FlowCancellation { at, reason, policy }),
            tags: flow.tags,
            counts: counts(&flow.summary, flow.resumable_count),
            last_summary_update_at: flow.last_summary_update_at,
            edge_groups: flow.edge_groups,
        }
    }
}

/// Returns the number of members in each state. Resumable members count as waiting.
fn summary(counts: &StateCounts) -> BTreeMap<String, u32> {
    let count = |state| if state == PublicState::Waiting { counts.waiting() } else { counts.of(state) };
    let shown = PublicState::ALL.iter().filter(|state| **state != PublicState::Resumable);
    shown
        .map(|state| (format!("members_{state}"), count(*state)))
        .chain([("total_members".to_owned(), counts.total())])
        .collect()
}

fn counts(summary: &BTreeMap<String, u32>, resumable: u32) -> StateCounts {
    let shown = |state| summary.get(&format!("members_{state}")).copied().unwrap_or(0);
    StateCounts::from_fn(|state| match state {
        PublicState::Resumable => resumable,
        PublicState::Waiting => shown(state).saturating_sub(resumable),
        _ => shown(state),
    })
}

/// The query of `list_flow_members`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListFlowMembersQuery {
    pub cursor: Option<u32>,
    pub limit: Option<usize>,
}

/// A member with its dependencies.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MemberView {
    #[serde(flatten)]
    pub execution: Named,
    pub ordinal: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    pub execution_kind: String,
    pub lane_id: LaneId,
    pub public_state: PublicState,
    /// The cause of its wait or of its bad end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edge_group: Option<EdgeGroupSnapshot>,
    pub inbound: Vec<InboundEdge>,
}

impl From<MemberStatus> for MemberView {
    fn from(MemberStatus { member, reason, .. }: MemberStatus) -> Self {
        Self {
            execution: member.execution_id.into(),
            ordinal: member.ordinal,
            name: member.name,
            execution_kind: member.execution_kind,
            lane_id: member.lane_id,
            public_state: member.public_state,
            reason,
            edge_group: member.edge_group,
            inbound: member.inbound,
        }
    }
}

impl From<MemberView> for FlowMember {
    fn from(member: MemberView) -> Self {
        Self {
            execution_id: member.execution.execution_id,
            ordinal: member.ordinal,
            name: member.name,
            execution_kind: member.execution_kind,
            lane_id: member.lane_id,
            public_state: member.public_state,
            edge_group: member.edge_group,
            inbound: member.inbound,
        }
    }
}

impl From<MemberView> for MemberStatus {
    fn from(mut member: MemberView) -> Self {
        Self { reason: member.reason.take(), member: member.into() }
    }
}

/// The answer of `list_flow_members`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListFlowMembersAnswer {
    pub members: Vec<MemberView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<u32>,
}

impl From<ListFlowMembersAnswer> for FlowMemberPage {
    fn from(page: ListFlowMembersAnswer) -> Self {
        Self { members: page.members.into_iter().map(Into::into).collect(), next_cursor: page.next_cursor }
    }
}

impl From<ListFlowMembersAnswer> for MemberStatusPage {
    fn from(page: ListFlowMembersAnswer) -> Self {
        Self { members: page.members.into_iter().map(Into::into).collect(), next_cursor: page.next_cursor }
    }
}

/// A flow in the list of all flows.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RecentFlowView {
    pub flow_id: FlowId,
    pub flow_kind: String,
    pub namespace: Namespace,
    pub public_flow_state: PublicFlowState,
    pub node_count: u32,
    pub created_at: Rfc3339,
}

impl From<RecentFlowView> for RecentFlow {
    fn from(flow: RecentFlowView) -> Self {
        Self {
            flow_id: flow.flow_id,
            flow_kind: flow.flow_kind,
            namespace: flow.namespace,
            public_flow_state: flow.public_flow_state,
            node_count: flow.node_count,
            created_at: flow.created_at.0,
        }
    }
}

/// The answer of `list_recent_flows`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListRecentFlowsAnswer {
    pub items: Vec<RecentFlowView>,
    pub next: Option<FlowId>,
}

impl From<ListRecentFlowsAnswer> for RecentFlowPage {
    fn from(page: ListRecentFlowsAnswer) -> Self {
        Self { flows: page.items.into_iter().map(Into::into).collect(), next_cursor: page.next }
    }
}

/// The query of `list_flows`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListFlowsQuery {
    pub partition: Option<u16>,
    pub cursor: Option<String>,
    pub limit: Option<usize>,
}

/// The flows of one partition, or without a partition all flows.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum ListFlowsAnswer {
    OfPartition(FlowPage),
    Recent(ListRecentFlowsAnswer),
}

/// The answer of `evaluate_flow_eligibility`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct EvaluateFlowEligibilityAnswer {
    pub status: FlowEligibility,
}

/// The answer of `project_flow_summary`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ProjectFlowSummaryAnswer {
    pub projected: bool,
}

/// The answer of `resolve_execution_flow_id`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ResolveExecutionFlowIdAnswer {
    pub flow_id: Option<FlowId>,
}
