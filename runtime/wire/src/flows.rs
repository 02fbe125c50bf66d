//! Requests and answers that build and change flows.

use crate::base64::Base64;
use crate::executions::policy;
use crate::payload::JsonPayload;
use crate::values::{tagged, unreadable};
use leasehold_contract::{
    AddOutcome, ApplyDependencyToChild, ApplyOutcome, CancelFlow, CancelFlowHeader, CancelFlowOutcome,
    CancelHeaderOutcome, CascadeOutcome, CreateFlowOutcome, DrainOutcome, EngineError, EngineResult, FlowEdgeSpec,
    FlowNodeSpec, FlowSpec, FlowTagSet, ReconcileOutcome, ResolveDependency, SetPolicyOutcome, StageDependencyEdge,
    Staged, SubmitFlowOutcome,
};
use leasehold_core::flow::{PolicySpec, Resolution};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_input::Instant;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The condition under which a member runs, where a join does not state it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Run {
    /// All members before it have ended, in any way.
    Always,
}

/// A member of a flow that is submitted as a whole.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct MemberRequest {
    pub name: String,
    pub execution_id: Option<String>,
    #[serde(default, alias = "lane")]
    pub lane_id: Option<String>,
    #[serde(alias = "kind")]
    pub execution_kind: String,
    #[serde(default, alias = "payload_json", skip_serializing_if = "JsonPayload::is_absent")]
    pub payload: JsonPayload,
    pub input_payload: Option<Base64>,
    pub payload_encoding: Option<String>,
    #[serde(default)]
    pub priority: i64,
    #[serde(default)]
    pub creator_identity: String,
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    #[schema(value_type = Option<Value>)]
    pub policy: Option<Box<RawValue>>,
    pub delay_until: Option<Instant>,
    pub execution_deadline_at: Option<Instant>,
    /// The rule for how many upstreams must succeed before the member may run.
    pub join: Option<PolicySpec>,
    /// Names of members that come before it.
    #[serde(default)]
    pub after: Vec<String>,
    pub run: Option<Run>,
    /// Adds the results of the members before it to its payload, by name.
    #[serde(default)]
    pub results: bool,
}

/// A dependency between two names.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct EdgeRequest {
    pub edge_id: Option<String>,
    pub upstream: String,
    pub downstream: String,
    pub data_passing_ref: Option<String>,
}

impl From<FlowEdgeSpec> for EdgeRequest {
    fn from(edge: FlowEdgeSpec) -> Self {
        Self {
            edge_id: Some(edge.edge_id.to_string()),
            upstream: edge.upstream,
            downstream: edge.downstream,
            data_passing_ref: edge.data_passing_ref,
        }
    }
}

impl TryFrom<FlowNodeSpec> for MemberRequest {
    type Error = EngineError;

    fn try_from(FlowNodeSpec { name, execution: args, policy: join }: FlowNodeSpec) -> EngineResult<Self> {
        Ok(Self {
            name,
            execution_id: Some(args.execution_id.to_string()),
            lane_id: Some(args.lane_id.to_string()),
            execution_kind: args.execution_kind.to_string(),
            input_payload: Some(args.input_payload.into()),
            payload_encoding: args.payload_encoding.as_ref().map(ToString::to_string),
            priority: args.priority.into(),
            creator_identity: args.creator_identity.to_string(),
            tags: args.tags,
            policy: args.policy_json.as_deref().map(policy).transpose()?,
            delay_until: args.delay_until.map(Instant),
            execution_deadline_at: args.execution_deadline_at.map(Instant),
            join,
            ..Self::default()
        })
    }
}

/// The request of `create_flow`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CreateFlowRequest {
    pub flow_id: Option<String>,
    #[serde(alias = "kind")]
    pub flow_kind: String,
    pub namespace: Option<String>,
    pub members: Option<Vec<MemberRequest>>,
    pub edges: Option<Vec<EdgeRequest>>,
}

impl TryFrom<FlowSpec> for CreateFlowRequest {
    type Error = EngineError;

    fn try_from(spec: FlowSpec) -> EngineResult<Self> {
        Ok(Self {
            flow_id: Some(spec.flow_id.to_string()),
            flow_kind: spec.flow_kind,
            namespace: Some(spec.namespace.to_string()),
            members: Some(spec.nodes.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?),
            edges: Some(spec.edges.into_iter().map(Into::into).collect()),
        })
    }
}

/// A flow. The counts and members are present if it was submitted as a whole.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CreatedFlow {
    pub flow_id: FlowId,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_count: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edge_count: Option<u32>,
    /// The execution of each member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<BTreeMap<String, ExecutionId>>,
    /// The same in the spelling without braces.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ids: Option<BTreeMap<String, String>>,
}

/// The answer of `create_flow`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum CreateFlowAnswer {
    Created(CreatedFlow),
    Submitted(CreatedFlow),
    AlreadySatisfied(CreatedFlow),
}

impl From<CreateFlowAnswer> for CreateFlowOutcome {
    fn from(answer: CreateFlowAnswer) -> Self {
        match answer {
            CreateFlowAnswer::Created(flow) | CreateFlowAnswer::Submitted(flow) => {
                Self::Created { flow_id: flow.flow_id }
            }
            CreateFlowAnswer::AlreadySatisfied(flow) => Self::AlreadySatisfied { flow_id: flow.flow_id },
        }
    }
}

impl TryFrom<CreateFlowAnswer> for SubmitFlowOutcome {
    type Error = EngineError;

    fn try_from(answer: CreateFlowAnswer) -> EngineResult<Self> {
        let (flow, is_new) = match answer {
            CreateFlowAnswer::Created(flow) | CreateFlowAnswer::Submitted(flow) => (flow, true),
            CreateFlowAnswer::AlreadySatisfied(flow) => (flow, false),
        };
        let (node_count, edge_count) = flow.node_count.zip(flow.edge_count).ok_or_else(|| unreadable("no counts"))?;
        Ok(if is_new {
            Self::Submitted { node_count, edge_count }
        } else {
            Self::AlreadySatisfied { node_count, edge_count }
        })
    }
}

/// The request of `add_execution_to_flow`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct AddExecutionToFlowRequest {
    pub flow_id: Option<String>,
    pub execution_id: String,
}

/// The answer of `add_execution_to_flow`.
pub type AddExecutionToFlowAnswer = AddOutcome;

/// The request of `stage_dependency_edge`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct StageDependencyEdgeRequest {
    pub flow_id: Option<String>,
    pub edge_id: Option<String>,
    pub upstream_execution_id: String,
    pub downstream_execution_id: String,
    pub dependency_kind: Option<String>,
    pub data_passing_ref: Option<String>,
    pub expected_graph_revision: u64,
    /// Has no effect; lets a caller stage and apply with one object.
    pub graph_revision: Option<u64>,
}

impl From<StageDependencyEdge> for StageDependencyEdgeRequest {
    fn from(args: StageDependencyEdge) -> Self {
        Self {
            edge_id: Some(args.edge_id.to_string()),
            upstream_execution_id: args.upstream_execution_id.to_string(),
            downstream_execution_id: args.downstream_execution_id.to_string(),
            dependency_kind: Some(args.dependency_kind),
            data_passing_ref: args.data_passing_ref,
            expected_graph_revision: args.expected_graph_revision,
            ..Self::default()
        }
    }
}

tagged!(StageDependencyEdgeAnswer: Staged(Staged));

/// The request of `apply_dependency_to_child`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ApplyDependencyToChildRequest {
    pub flow_id: Option<String>,
    pub edge_id: String,
    pub upstream_execution_id: String,
    pub downstream_execution_id: String,
    pub dependency_kind: Option<String>,
    pub data_passing_ref: Option<String>,
    pub graph_revision: u64,
    /// Has no effect; lets a caller stage and apply with one object.
    pub expected_graph_revision: Option<u64>,
}

impl From<ApplyDependencyToChild> for ApplyDependencyToChildRequest {
    fn from(args: ApplyDependencyToChild) -> Self {
        Self {
            edge_id: args.edge_id.to_string(),
            upstream_execution_id: args.upstream_execution_id.to_string(),
            downstream_execution_id: args.downstream_execution_id.to_string(),
            dependency_kind: Some(args.dependency_kind),
            data_passing_ref: args.data_passing_ref,
            graph_revision: args.graph_revision,
            ..Self::default()
        }
    }
}

/// The answer of `apply_dependency_to_child`.
pub type ApplyDependencyToChildAnswer = ApplyOutcome;

/// The request of `set_edge_group_policy`.
pub type SetEdgeGroupPolicyRequest = PolicySpec;

/// The answer of `set_edge_group_policy`.
pub type SetEdgeGroupPolicyAnswer = SetPolicyOutcome;

/// The request of `resolve_dependency`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ResolveDependencyRequest {
    pub flow_id: Option<String>,
    pub upstream_execution_id: String,
    pub downstream_execution_id: String,
    pub upstream_outcome: String,
}

impl From<ResolveDependency> for ResolveDependencyRequest {
    fn from(args: ResolveDependency) -> Self {
        Self {
            upstream_execution_id: args.upstream_execution_id.to_string(),
            downstream_execution_id: args.downstream_execution_id.to_string(),
            upstream_outcome: args.upstream_outcome.to_string(),
            flow_id: None,
        }
    }
}

/// The answer of `resolve_dependency`.
pub type ResolveDependencyAnswer = Resolution;

/// The request of `cascade_completion`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CascadeCompletionRequest {
    pub execution_id: Option<String>,
    pub flow_id: Option<String>,
    /// True if an absent `flow_id` means no flow, instead of the execution's own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_flow: bool,
}

/// The answer of `cascade_completion`.
pub type CascadeCompletionAnswer = CascadeOutcome;

/// The query of `cancel_flow`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CancelFlowQuery {
    pub wait: Option<String>,
    pub wait_ms: Option<u64>,
}

/// The request of `cancel_flow`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CancelFlowRequest {
    pub flow_id: Option<String>,
    #[serde(default)]
    pub reason: String,
    pub cancellation_policy: Option<String>,
}

impl From<CancelFlow> for CancelFlowRequest {
    fn from(args: CancelFlow) -> Self {
        Self {
            reason: args.reason,
            cancellation_policy: Some(args.cancellation_policy.as_str().to_owned()),
            flow_id: None,
        }
    }
}

/// The answer of `cancel_flow`.
pub type CancelFlowAnswer = CancelFlowOutcome;

/// The request of `cancel_flow_header`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CancelFlowHeaderRequest {
    pub flow_id: Option<String>,
    #[serde(default)]
    pub reason: String,
    pub cancellation_policy: Option<String>,
    pub grace_ms: Option<u64>,
}

impl From<CancelFlowHeader> for CancelFlowHeaderRequest {
    fn from(args: CancelFlowHeader) -> Self {
        Self {
            reason: args.reason,
            cancellation_policy: Some(args.cancellation_policy.as_str().to_owned()),
            grace_ms: Some(args.grace_ms),
            flow_id: None,
        }
    }
}

/// The answer of `cancel_flow_header`.
pub type CancelFlowHeaderAnswer = CancelHeaderOutcome;

/// The answer of `drain_sibling_cancel_group`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DrainSiblingCancelGroupAnswer {
    pub outcome: DrainOutcome,
}

/// The answer of `reconcile_sibling_cancel_group`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReconcileSiblingCancelGroupAnswer {
    pub outcome: ReconcileOutcome,
}

/// The request of `set_flow_tag`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SetFlowTagRequest {
    pub flow_id: Option<String>,
    pub value: String,
}

tagged!(SetFlowTagAnswer: TagSet(FlowTagSet));
