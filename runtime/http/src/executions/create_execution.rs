//! `POST /v1/executions`: a new execution (201), or the one that its
//! idempotency key or id already stands for (200).
//!
//! Without an id one is minted; then only an idempotency key makes a repeat
//! safe, because a repeat mints another id. With a key it is best to send no
//! id: the key alone says where the execution lives, so that a repeat finds
//! it whoever sends it. A given id narrows the search to its own partition.
//!
//! A duplicate lists in `differs` where the request departs from the existing
//! execution. With `refuse_different` such a request is refused instead.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::bytes::Base64;
use crate::error::Refusal;
use crate::ids::{self, Named, Placement};
use crate::options::BodyLimits;
use crate::payload::JsonPayload;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use bytes::Bytes;
use leasehold_contract::{CreateExecution, CreateOutcome};
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::state::PublicState;
use leasehold_input::Instant;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// One execution to create.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Request {
    #[serde(default)]
    execution_id: Option<String>,
    #[serde(default)]
    namespace: Option<String>,
    #[serde(default, alias = "lane")]
    lane_id: Option<String>,
    #[serde(alias = "kind")]
    execution_kind: String,
    #[serde(default, alias = "payload_json")]
    payload: JsonPayload,
    #[serde(default)]
    input_payload: Option<Base64>,
    #[serde(default)]
    payload_encoding: Option<String>,
    #[serde(default)]
    priority: i64,
    #[serde(default)]
    creator_identity: String,
    #[serde(default)]
    idempotency_key: Option<String>,
    #[serde(default)]
    tags: BTreeMap<String, String>,
    #[serde(default)]
    policy: Option<Box<RawValue>>,
    #[serde(default)]
    delay_until: Option<Instant>,
    #[serde(default)]
    execution_deadline_at: Option<Instant>,
    #[serde(default)]
    partition_id: Option<u16>,
    #[serde(default)]
    refuse_different: bool,
    /// Lets an item of a bulk create carry `now` like a whole request.
    #[serde(default, rename = "now")]
    _now: Value,
}

impl Requested for Request {
    fn limit(limits: &BodyLimits) -> usize {
        limits.create
    }
}

/// The result of the create.
#[derive(Clone, Debug, Serialize)]
pub(crate) enum Answer {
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
        differs: Vec<&'static str>,
    },
}

/// The part of a request that is needed again if it is a duplicate.
pub(super) struct Repeatable {
    /// Absent without key and id, because such a create is always new.
    command: Option<CreateExecution>,
    refuse_different: bool,
}

impl Repeatable {
    /// Builds the answer, comparing a duplicate with the existing execution.
    pub async fn answer(self, api: &Api, outcome: CreateOutcome) -> Result<Answer, Refusal> {
        let execution = outcome.execution_id().into();
        if let CreateOutcome::Created { public_state, .. } = outcome {
            return Ok(Answer::Created { execution, public_state });
        }
        let differs = match &self.command {
            Some(command) => api.engine.compare_execution(outcome.execution_id(), command).await?,
            None => Vec::new(),
        };
        if self.refuse_different && !differs.is_empty() {
            return Err(Refusal::different(execution, differs));
        }
        Ok(Answer::Duplicate { execution, differs })
    }
}

impl Request {
    /// The command, with an id of its own if the caller gave none.
    pub(super) async fn command(self, api: &Api) -> Result<(CreateExecution, Repeatable), Refusal> {
        let namespace: Namespace = ids::or_default("namespace", self.namespace.as_deref())?;
        let lane_id: LaneId = ids::or_default("lane_id", self.lane_id.as_deref())?;
        let payload =
            self.payload.or_base64(self.input_payload, self.payload_encoding, ["payload", "input_payload"])?;
        let execution_id = api
            .place(Placement {
                execution_id: self.execution_id.as_deref(),
                partition_id: self.partition_id,
                namespace: &namespace,
                idempotency_key: self.idempotency_key.as_deref(),
            })
            .await?;
        let command = CreateExecution {
            execution_id,
            namespace,
            lane_id,
            execution_kind: self.execution_kind.into(),
            input_payload: payload.bytes.unwrap_or_default(),
            payload_encoding: payload.encoding.map(Into::into),
            priority: ids::priority("priority", self.priority)?,
            creator_identity: self.creator_identity.into(),
            idempotency_key: self.idempotency_key.map(Into::into),
            tags: self.tags,
            policy_json: self.policy.as_deref().map(policy_json).transpose()?,
            delay_until: self.delay_until.map(Into::into),
            execution_deadline_at: self.execution_deadline_at.map(Into::into),
        };
        let kept = (command.idempotency_key.is_some() || self.execution_id.is_some()).then(|| command.clone());
        Ok((command, Repeatable { command: kept, refuse_different: self.refuse_different }))
    }
}

/// Checks a policy and returns it in the engine's form.
pub(crate) fn policy_json(policy: &RawValue) -> Result<Bytes, Refusal> {
    Ok(leasehold_input::policy(policy.get().as_bytes())?.into())
}

pub(crate) async fn handle(
    State(api): State<Api>,
    Body(request): Body<Request>,
) -> Result<(StatusCode, Json<Answer>), Refusal> {
    let (command, repeatable) = request.command(&api).await?;
    let outcome = api.engine.create_execution(command).await?;
    let status = match outcome {
        CreateOutcome::Created { .. } => StatusCode::CREATED,
        CreateOutcome::Duplicate { .. } => StatusCode::OK,
    };
    Ok((status, Json(repeatable.answer(&api, outcome).await?)))
}

#[cfg(test)]
mod tests;
