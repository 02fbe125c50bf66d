//! `POST /v1/flows/{flow_id}/cancel?wait&wait_ms`: cancels a flow and some or all of its members.
//!
//! `cancellation_policy` in the body selects the members: `cancel_all` (the default), `cancel_pending` or `flow_only`.
//!
//! With `wait=true` or `wait=1`, the response waits until those members have ended, for at most five minutes. `wait_ms`
//! does the same with a time limit of your own.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::FlowTarget;
use crate::query::Query;
use axum::Json;
use axum::extract::State;
use leasehold_contract::{CancelFlow, CancelFlowOutcome, CancelWait};
use leasehold_core::command::flow::CANCEL_WAIT_MS_MAX;
use leasehold_wire::{CancelFlowQuery, CancelFlowRequest, cancellation_policy, fields};

fn wait(request: &CancelFlowQuery) -> Result<CancelWait, Refusal> {
    let indefinite = match request.wait.as_deref() {
        Some("true" | "1") => true,
        None | Some("false" | "0") => false,
        Some(other) => {
            return Err(Refusal::invalid_input(format!("wait: {} is neither true nor false", other.escape_debug())));
        }
    };
    Ok(match request.wait_ms {
        Some(ms) => CancelWait::Timeout(fields::within("wait_ms", ms, 0, CANCEL_WAIT_MS_MAX)?),
        None if indefinite => CancelWait::Indefinite,
        None => CancelWait::NoWait,
    })
}

impl Requested for CancelFlowRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: FlowTarget,
    Query(waiting): Query<CancelFlowQuery>,
    Body(request): Body<CancelFlowRequest>,
) -> Result<Json<CancelFlowOutcome>, Refusal> {
    let cancel = CancelFlow {
        flow_id: target.agreeing(request.flow_id.as_deref())?,
        reason: request.reason,
        cancellation_policy: cancellation_policy(request.cancellation_policy.as_deref())?,
        if_open: request.if_open,
    };
    Ok(Json(api.engine.cancel_flow(cancel, wait(&waiting)?).await?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn members_are_ended_as_the_policy_says() {
        let api = Harness::new().await;
        for (policy, waiting, active) in [
            ("cancel_all", "cancelled", "cancelled"),
            ("cancel_pending", "cancelled", "active"),
            ("flow_only", "waiting", "active"),
        ] {
            let flow = api.flow().await;
            let (first, second) = (api.member(&flow).await, api.member(&flow).await);
            api.lease(&second).await;
            let body = json!({"reason": "no longer wanted", "cancellation_policy": policy});
            let answer = api.post_flow(&flow, "cancel?wait=true", body.clone()).await;
            assert_eq!(answer.status, StatusCode::OK, "{policy}: {}", answer.body);
            let told = json!({"cancellation_policy": policy, "member_execution_ids": [first, second]});
            assert_eq!(answer.body, json!({"Cancelled": told}));
            assert_eq!((api.state(&first).await.as_str(), api.state(&second).await.as_str()), (waiting, active));
            let repeat = api.post_flow(&flow, "cancel", json!({"reason": "again"})).await;
            assert_eq!(repeat.body["Cancelled"]["cancellation_policy"], policy, "the stored one");
            let shown = api.describe_flow(&flow).await;
            assert_eq!((&shown["public_flow_state"], &shown["cancel_reason"]), (&json!("cancelled"), &body["reason"]));
        }
    }

    #[tokio::test]
    async fn who_does_not_wait_is_told_that_members_are_being_ended() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let member = api.member(&flow).await;
        let answer = api.post_flow(&flow, "cancel", json!({"reason": "x", "flow_id": flow, "now": 1})).await;
        let told = json!({"cancellation_policy": "cancel_all", "member_count": 1, "member_execution_ids": [member]});
        assert_eq!(answer.body, json!({"CancellationScheduled": told}));
    }

    #[tokio::test]
    async fn bad_arguments_and_unknown_flows_are_refused() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        for (query, body) in [
            ("cancel", json!({"cancellation_policy": "let_active_finish"})),
            ("cancel", json!({"reason": "x".repeat(5000)})),
            ("cancel?wait=maybe", json!({})),
            ("cancel?wait_ms=300001", json!({})),
        ] {
            let answer = api.post_flow(&flow, query, body).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{}", answer.body);
        }
        assert_eq!(api.describe_flow(&flow).await["public_flow_state"], "open");
        let answer = api.post_flow("00000000-0000-4000-8000-000000000001", "cancel", json!({})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "flow_not_found"));
    }
}
