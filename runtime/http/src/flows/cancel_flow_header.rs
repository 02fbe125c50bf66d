//! `POST /v1/flows/{flow_id}/cancel-header`: mark a flow as cancelled and note
//! whom the caller ends; the engine ends them once the grace is over.

use super::cancel_flow::policy;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::FlowTarget;
use axum::Json;
use axum::extract::State;
use leasehold_contract::CancelFlowHeader;
use leasehold_core::command::flow::CANCEL_GRACE_MS;
use leasehold_wire::{CancelFlowHeaderAnswer, CancelFlowHeaderRequest};

impl Requested for CancelFlowHeaderRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: FlowTarget,
    Body(request): Body<CancelFlowHeaderRequest>,
) -> Result<Json<CancelFlowHeaderAnswer>, Refusal> {
    let cancel = CancelFlowHeader {
        flow_id: target.agreeing(request.flow_id.as_deref())?,
        reason: request.reason,
        cancellation_policy: policy(request.cancellation_policy.as_deref())?,
        grace_ms: request.grace_ms.unwrap_or(CANCEL_GRACE_MS),
    };
    Ok(Json(api.engine.cancel_flow_header(cancel).await?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_header_names_whom_the_caller_ends() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        api.complete(&first).await;
        let answer = api.post_flow(&flow, "cancel-header", json!({"reason": "x"})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["Cancelled"]["selected_execution_ids"], json!([second]));
        assert_eq!(api.state(&second).await, "waiting");
        let answer = api.post_flow(&flow, "cancel-header", json!({"reason": "y"})).await;
        assert_eq!(answer.body["AlreadyTerminal"]["stored_cancel_reason"], "x");
        assert_eq!(answer.body["AlreadyTerminal"]["member_execution_ids"], json!([first, second]));
    }
}
