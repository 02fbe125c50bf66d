//! `POST /v1/executions`: creates an execution (201), or returns the one that already has this id or idempotency key
//! (200).
//!
//! Without an id, the server generates one, so only an idempotency key makes a retry safe. With a key it is best to
//! send no id: the key then chooses the partition, and every retry finds the execution there. If an id is given, the
//! key is looked up only in that id's partition.
//!
//! A duplicate lists in `differs` how the request differs from the existing execution. With `refuse_different`, such a
//! request is rejected instead. The engine always rejects a duplicate that has a different execution kind.

use super::policies::Policies;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::ids::Placement;
use crate::options::BodyLimits;
use crate::trace::Traced;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use leasehold_contract::{CreateExecution, CreateOutcome, DIFFERS_UNKNOWN};
use leasehold_core::ids::{LaneId, Runs};
use leasehold_wire::{CreateExecutionAnswer, CreateExecutionRequest, fields};

impl Requested for CreateExecutionRequest {
    const ADDS_WORK: bool = true;

    fn limit(limits: &BodyLimits) -> usize {
        limits.create
    }
}

/// The part of a request that is needed again if it is a duplicate.
pub(crate) struct Repeatable {
    /// The command to compare with the existing execution. `None` if the request has neither an idempotency key nor an
    /// id, because it then cannot be a duplicate.
    command: Option<CreateExecution>,
    refuse_different: bool,
}

impl Repeatable {
    /// Builds the answer, comparing a duplicate with the existing execution.
    pub async fn answer(self, api: &Api, outcome: CreateOutcome) -> Result<CreateExecutionAnswer, Refusal> {
        let execution = outcome.execution_id().into();
        if let CreateOutcome::Created { public_state, .. } = outcome {
            return Ok(CreateExecutionAnswer::Created { execution, public_state });
        }
        let differs = match &self.command {
            Some(command) => match api.engine.compare_execution(outcome.execution_id(), command).await {
                // The execution may have been removed while its idempotency key is still stored.
                Err(leasehold_contract::EngineError::NotFound { .. }) => vec![DIFFERS_UNKNOWN.to_owned()],
                differs => differs?.into_iter().map(str::to_owned).collect(),
            },
            None => Vec::new(),
        };
        if self.refuse_different && !differs.is_empty() {
            return Err(Refusal::different(execution, differs));
        }
        Ok(CreateExecutionAnswer::Duplicate { execution, differs })
    }
}

/// Converts a request into the engine's command, with a generated id if the caller gave none.
pub(crate) async fn command(
    request: CreateExecutionRequest,
    api: &Api,
    policies: &mut Policies,
    runs: Option<&Runs>,
) -> Result<(CreateExecution, Repeatable), Refusal> {
    let namespace = api.namespace(request.namespace.as_deref())?;
    let lane_id: LaneId = fields::or_default("lane_id", request.lane_id.as_deref())?;
    let payload =
        request.payload.or_base64(request.input_payload, request.payload_encoding, ["payload", "input_payload"])?;
    let policy_json = request.policy.map(|given| policies.check(given)).transpose()?;

    let execution_id = api
        .place(Placement {
            execution_id: request.execution_id.as_deref(),
            partition_id: request.partition_id,
            namespace: &namespace,
            idempotency_key: request.idempotency_key.as_deref(),
            policy_json: policy_json.as_deref(),
            runs,
        })
        .await?;

    let command = CreateExecution {
        execution_id,
        namespace,
        lane_id,
        execution_kind: request.execution_kind.into(),
        input_payload: payload.bytes.unwrap_or_default(),
        payload_encoding: payload.encoding.map(Into::into),
        priority: fields::priority("priority", request.priority)?,
        creator_identity: request.creator_identity.into(),
        idempotency_key: request.idempotency_key.map(Into::into),
        tags: request.tags,
        policy_json,
        delay_until: request.delay_until.map(Into::into),
        execution_deadline_at: request.execution_deadline_at.map(Into::into),
    };
    // `changes_holder` is true under `replace` and `debounce`, which act on the execution that already has the key.
    if request.refuse_different && command.changes_holder() {
        let detail = "refuse_different: cannot be combined with `replace` or `debounce`, \
                      which expect requests to differ; leave it out";
        return Err(Refusal::invalid_input(detail.to_owned()));
    }

    let kept = (command.idempotency_key.is_some() || request.execution_id.is_some()).then(|| command.clone());
    Ok((command, Repeatable { command: kept, refuse_different: request.refuse_different }))
}

pub(crate) async fn handle(
    State(api): State<Api>,
    trace: Traced,
    Body(request): Body<CreateExecutionRequest>,
) -> Result<(StatusCode, Json<CreateExecutionAnswer>), Refusal> {
    let is_new = request.execution_id.is_none();
    let (mut command, repeatable) = command(request, &api, &mut Policies::default(), None).await?;
    trace.attach(&mut command);
    // An id that the server has just generated cannot exist yet, which saves the engine a read.
    let outcome =
        if is_new { api.engine.create_under_new_id(command) } else { api.engine.create_execution(command) }.await?;
    let status = match outcome {
        CreateOutcome::Created { .. } => StatusCode::CREATED,
        CreateOutcome::Duplicate { .. } => StatusCode::OK,
    };
    Ok((status, Json(repeatable.answer(&api, outcome).await?)))
}

#[cfg(test)]
mod tests;
