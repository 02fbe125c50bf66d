//! Queries and answers that show flows, members and dependencies.

use crate::fields;
use crate::request::{Request, Route};
use crate::values::{Named, Times, only_field};
use leasehold_contract::{
    EdgeDirection, EdgeGroupSnapshot, EdgeSnapshot, EngineError, EngineResult, FlowEligibility, FlowMember,
    FlowMemberPage, FlowPage, FlowSnapshot, InboundEdge, RecentFlowPage,
};
use leasehold_core::flow::{PublicFlowState, StateCounts};
use leasehold_core::ids::{FlowId, LaneId, Namespace};
use leasehold_core::record::flow::{CancellationPolicy, FlowCancellation};
use leasehold_core::state::PublicState;
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The query of `list_edges`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListEdgesQuery {
    /// Lists the dependencies that leave this member.
    pub outgoing: Option<String>,
    /// Lists the dependencies that enter this member.
    pub incoming: Option<String>,
}

impl Request<(FlowId, EdgeDirection)> for ListEdgesQuery {
    fn write((flow_id, direction): (FlowId, EdgeDirection), path: &mut Vec<String>) -> EngineResult<Self> {
        path.push(flow_id.to_string());
        Ok(match direction {
            EdgeDirection::Outgoing(id) => Self { outgoing: Some(id.plain()), incoming: None },
            EdgeDirection::Incoming(id) => Self { outgoing: None, incoming: Some(id.plain()) },
        })
    }

    fn read(self, route: &Route) -> EngineResult<(FlowId, EdgeDirection)> {
        let direction = match (&self.outgoing, &self.incoming) {
            (Some(id), None) => EdgeDirection::Outgoing(fields::parse("outgoing", id)?),
            (None, Some(id)) => EdgeDirection::Incoming(fields::parse("incoming", id)?),
            _ => return Err(EngineError::invalid_input("outgoing and incoming: give exactly one of them")),
        };
        Ok((route.flow_id(None)?, direction))
    }
}

/// The response of `list_edges`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListEdgesAnswer {
    /// The dependencies.
    pub edges: Vec<EdgeSnapshot>,
}

only_field!(ListEdgesAnswer.edges: Vec<EdgeSnapshot>);

/// The response of `describe_flow`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DescribeFlowAnswer {
    /// The flow.
    pub flow_id: FlowId,
    /// A label chosen by the flow's creator.
    pub flow_kind: String,
    /// The tenant.
    pub namespace: Namespace,
    /// The state of the flow.
    pub public_flow_state: PublicFlowState,
    /// Grows with every member and dependency.
    pub graph_revision: u64,
    /// The number of members.
    pub node_count: u32,
    /// The number of dependencies.
    pub edge_count: u32,
    /// The time of creation.
    pub created_at: TimestampMs,
    /// The time of the last change.
    pub last_mutation_at: TimestampMs,
    /// The time of the cancellation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancelled_at: Option<TimestampMs>,
    /// The reason given for the cancellation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancel_reason: Option<String>,
    /// The policy of the cancellation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancellation_policy: Option<CancellationPolicy>,
    /// The timestamps of this response in RFC 3339 format.
    pub times: Times,
    /// Labels with keys of the form `namespace.name`.
    pub tags: BTreeMap<String, String>,
    /// The number of members in each state as `members_<state>`, and `total_members`.
    pub summary: BTreeMap<String, u32>,
    /// The part of `members_waiting` that waits to be resumed.
    #[serde(default)]
    #[schema(required)]
    pub resumable_count: u32,
    /// The time at which a member last changed its state.
    pub last_summary_update_at: TimestampMs,
    /// The joins, one for each member that has dependencies.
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

/// Reverses [`summary`], and separates the `resumable` members from the waiting ones again.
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
    /// The cursor that the previous page returned.
    pub cursor: Option<u32>,
    /// The largest number of entries in the page.
    pub limit: Option<usize>,
}

/// A member with its dependencies.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MemberView {
    /// The execution.
    #[serde(flatten)]
    pub execution: Named,
    /// The member's place in the order of joining, from 0.
    pub ordinal: u32,
    /// The member's name within its flow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Selects the handler.
    pub execution_kind: String,
    /// The lane.
    pub lane_id: LaneId,
    /// The state of the execution.
    pub public_state: PublicState,
    /// The cause of its wait or of its bad end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The member's join.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edge_group: Option<EdgeGroupSnapshot>,
    /// The dependencies that the member waits for.
    pub inbound: Vec<InboundEdge>,
}

impl From<FlowMember> for MemberView {
    fn from(member: FlowMember) -> Self {
        Self {
            execution: member.execution_id.into(),
            ordinal: member.ordinal,
            name: member.name,
            execution_kind: member.execution_kind,
            lane_id: member.lane_id,
            public_state: member.public_state,
            reason: member.reason,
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
            reason: member.reason,
            edge_group: member.edge_group,
            inbound: member.inbound,
        }
    }
}

/// The response of `list_flow_members`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListFlowMembersAnswer {
    /// The members.
    pub members: Vec<MemberView>,
    /// The cursor of the next page; absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<u32>,
}

impl From<ListFlowMembersAnswer> for FlowMemberPage {
    fn from(page: ListFlowMembersAnswer) -> Self {
        Self { members: page.members.into_iter().map(Into::into).collect(), next_cursor: page.next_cursor }
    }
}

/// The query of `list_flows`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListFlowsQuery {
    /// The number of the partition.
    pub partition: Option<u16>,
    /// The cursor that the previous page returned.
    pub cursor: Option<String>,
    /// The largest number of entries in the page.
    pub limit: Option<usize>,
}

/// The flows of one partition, or without a partition all flows.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum ListFlowsAnswer {
    /// The flows of one partition, by id.
    OfPartition(FlowPage),
    /// All flows, newest first.
    Recent(RecentFlowPage),
}

/// The response of `evaluate_flow_eligibility`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct EvaluateFlowEligibilityAnswer {
    /// `eligible`, or the reason why the execution cannot run.
    pub status: FlowEligibility,
}

only_field!(EvaluateFlowEligibilityAnswer.status: FlowEligibility);

/// The response of `project_flow_summary`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ProjectFlowSummaryAnswer {
    /// True if the flow has anything to summarize.
    pub projected: bool,
}

only_field!(ProjectFlowSummaryAnswer.projected: bool);

/// The response of `resolve_execution_flow_id`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ResolveExecutionFlowIdAnswer {
    /// The flow.
    pub flow_id: Option<FlowId>,
}

only_field!(ResolveExecutionFlowIdAnswer.flow_id: Option<FlowId>);
