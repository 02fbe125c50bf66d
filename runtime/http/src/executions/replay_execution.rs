//! `POST /v1/executions/{execution_id}/replay`: run an ended execution once
//! more. The body may be empty.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::ReplayExecution;
use leasehold_wire::{ReplayExecutionAnswer, ReplayExecutionRequest};

impl Requested for ReplayExecutionRequest {
    fn when_empty() -> Option<Self> {
        Some(Self::default())
    }
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<ReplayExecutionRequest>,
) -> Result<Json<ReplayExecutionAnswer>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let replay = ReplayExecution { execution_id, requested_by: request.requested_by, reason: request.reason };
    Ok(Json(api.engine.replay_execution(replay).await?.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn an_ended_execution_waits_again() {
        let api = Harness::new().await;
        let id = api.completed("mail").await;
        let answer = api.send(Method::POST, &format!("/v1/executions/{id}/replay"), None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"Replayed": {"execution_id": id, "public_state": "waiting"}}));
    }
}
