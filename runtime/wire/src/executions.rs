//! Requests and answers that create executions and change them from outside.

use crate::base64::Base64;
use crate::error::ItemError;
use crate::lease::Fence;
use crate::payload::JsonPayload;
use crate::values::{Named, tagged};
use leasehold_contract::{
    CancelExecution, Cancelled, ChangePriority, Changed, CreateExecution, CreateOutcome, EngineError, EngineResult,
    ExpireExecution, ExpireOutcome, ProgressUpdated, PromoteOutcome, ReplayExecution, Replayed, TagSet,
};
use leasehold_core::error::ValidationKind;
use leasehold_core::ids::AttemptIndex;
use leasehold_core::state::PublicState;
use leasehold_input::Instant;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// One execution to create.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CreateExecutionRequest {
    pub execution_id: Option<String>,
    pub namespace: Option<String>,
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
    pub idempotency_key: Option<String>,
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    #[schema(value_type = Option<Value>)]
    pub policy: Option<Box<RawValue>>,
    pub delay_until: Option<Instant>,
    pub execution_deadline_at: Option<Instant>,
    pub partition_id: Option<u16>,
    #[serde(default)]
    pub refuse_different: bool,
    /// Lets an item of a bulk create carry `now` like a whole request.
    #[serde(default)]
    pub now: Value,
}

impl TryFrom<CreateExecution> for CreateExecutionRequest {
    type Error = EngineError;

    fn try_from(args: CreateExecution) -> EngineResult<Self> {
        Ok(Self {
            execution_id: Some(args.execution_id.to_string()),
            namespace: Some(args.namespace.to_string()),
            lane_id: Some(args.lane_id.to_string()),
            execution_kind: args.execution_kind.to_string(),
            input_payload: Some(args.input_payload.into()),
            payload_encoding: args.payload_encoding.as_ref().map(ToString::to_string),
            priority: args.priority.into(),
            creator_identity: args.creator_identity.to_string(),
            idempotency_key: args.idempotency_key.as_ref().map(ToString::to_string),
            tags: args.tags,
            policy: args.policy_json.as_deref().map(policy).transpose()?,
            delay_until: args.delay_until.map(Instant),
            execution_deadline_at: args.execution_deadline_at.map(Instant),
            ..Self::default()
        })
    }
}

/// Embeds a policy as the JSON text that it is.
pub(crate) fn policy(json: &[u8]) -> EngineResult<Box<RawValue>> {
    let refuse = |detail: String| EngineError::validation(ValidationKind::InvalidPolicyJson, detail);
    let policy: Box<RawValue> = serde_json::from_slice(json).map_err(|error| refuse(error.to_string()))?;
    // The server would read `null` as an absent policy.
    if policy.get() == "null" { Err(refuse("found null, expected an object".to_owned())) } else { Ok(policy) }
}

/// The result of the create.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum CreateExecutionAnswer {
    /// A new execution.
    Created {
        #[serde(flatten)]
        execution: Named,
        public_state: PublicState,
    },
    /// It existed.
    Duplicate {
        #[serde(flatten)]
        execution: Named,
        #[serde(default)]
        #[schema(required)]
        differs: Vec<String>,
    },
}

impl From<CreateExecutionAnswer> for CreateOutcome {
    fn from(answer: CreateExecutionAnswer) -> Self {
        match answer {
            CreateExecutionAnswer::Created { execution, public_state } => {
                Self::Created { execution_id: execution.execution_id, public_state }
            }
            CreateExecutionAnswer::Duplicate { execution, .. } => {
                Self::Duplicate { execution_id: execution.execution_id }
            }
        }
    }
}

/// Executions to create.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CreateExecutionsRequest {
    pub executions: Vec<CreateExecutionRequest>,
}

/// The result for one item of a bulk create.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum CreatedItem {
    Accepted(CreateExecutionAnswer),
    Refused {
        #[serde(rename = "Error")]
        error: Box<ItemError>,
    },
}

/// The answer of `create_executions`: a result for each item, in order.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CreateExecutionsAnswer(pub Vec<CreatedItem>);

/// The request of `cancel_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CancelExecutionRequest {
    pub execution_id: Option<String>,
    #[serde(default)]
    pub reason: String,
    #[serde(default)]
    pub source: String,
    pub handle: Option<Base64>,
    pub fence: Option<Fence>,
    pub lease_id: Option<String>,
    pub lease_epoch: Option<u64>,
    pub attempt_id: Option<String>,
}

impl From<CancelExecution> for CancelExecutionRequest {
    fn from(args: CancelExecution) -> Self {
        Self {
            reason: args.reason,
            source: args.source.as_str().to_owned(),
            fence: Some(args.fence.into()),
            ..Self::default()
        }
    }
}

tagged!(CancelExecutionAnswer: Cancelled(Cancelled));

/// The request of `replay_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReplayExecutionRequest {
    pub execution_id: Option<String>,
    pub requested_by: Option<String>,
    pub reason: Option<String>,
}

impl From<ReplayExecution> for ReplayExecutionRequest {
    fn from(args: ReplayExecution) -> Self {
        Self { requested_by: args.requested_by, reason: args.reason, execution_id: None }
    }
}

tagged!(ReplayExecutionAnswer: Replayed(Replayed));

/// The request of `change_priority`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ChangePriorityRequest {
    pub execution_id: Option<String>,
    #[serde(alias = "priority")]
    pub new_priority: i64,
}

impl From<ChangePriority> for ChangePriorityRequest {
    fn from(args: ChangePriority) -> Self {
        Self { new_priority: args.new_priority.into(), execution_id: None }
    }
}

tagged!(ChangePriorityAnswer: Changed(Changed));

/// The request of `progress`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ProgressRequest {
    pub execution_id: Option<String>,
    pub handle: Option<Base64>,
    pub fence: Option<Fence>,
    pub percent: Option<i64>,
    pub message: Option<String>,
}

tagged!(ProgressAnswer: ProgressUpdated(ProgressUpdated));

/// The request of `expire_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ExpireExecutionRequest {
    pub execution_id: Option<String>,
    pub phase: String,
    pub attempt_index: Option<AttemptIndex>,
}

impl From<ExpireExecution> for ExpireExecutionRequest {
    fn from(args: ExpireExecution) -> Self {
        Self { phase: args.phase.as_str().to_owned(), attempt_index: args.attempt_index, execution_id: None }
    }
}

/// The answer of `expire_execution`.
pub type ExpireExecutionAnswer = ExpireOutcome;

/// The request of `promote_delayed`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct PromoteDelayedRequest {
    pub execution_id: Option<String>,
    /// Only `true` has an effect; a time is ignored, as in every request.
    #[serde(default)]
    pub now: Value,
}

/// The answer of `promote_delayed`.
pub type PromoteDelayedAnswer = PromoteOutcome;

/// The request of `set_execution_tag`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SetExecutionTagRequest {
    pub execution_id: Option<String>,
    pub value: String,
}

tagged!(SetExecutionTagAnswer: TagSet(TagSet));
