//! `POST /v1/executions/{execution_id}/unblock`: make an execution that was
//! put aside eligible again. The body may be empty.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::UnblockExecution;
use leasehold_core::error::{EngineError, ValidationKind};
use leasehold_core::state::BlockingReason;
use leasehold_wire::{UnblockExecutionAnswer, UnblockExecutionRequest};

impl Requested for UnblockExecutionRequest {
    fn when_empty() -> Option<Self> {
        Some(Self::default())
    }
}

fn reason(text: &str) -> Result<BlockingReason, EngineError> {
    BlockingReason::parse(text).ok_or_else(|| {
        let shown: String = text.chars().take(64).collect();
        EngineError::validation(ValidationKind::InvalidBlockingReason, shown)
    })
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<UnblockExecutionRequest>,
) -> Result<Json<UnblockExecutionAnswer>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let expected_reason = request.expected_reason.as_deref().map(reason).transpose()?;
    Ok(Json(api.engine.unblock_execution(UnblockExecution { execution_id, expected_reason }).await?.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn an_execution_that_was_put_aside_comes_back() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.post(&id, "unblock", json!({})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "execution_not_eligible"));
        api.post(&id, "block", json!({"reason": "paused_by_operator"})).await;
        let answer = api.post(&id, "unblock", json!({"expected_reason": "waiting_for_budget"})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "execution_not_eligible"));
        let answer = api.post(&id, "unblock", json!({"expected_reason": "lunch"})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::BAD_REQUEST, "invalid_blocking_reason: lunch"));
        let answer = api.post(&id, "unblock", json!({"expected_reason": "paused_by_operator"})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"Unblocked": {"execution_id": id, "public_state": "waiting"}}));
    }
}
