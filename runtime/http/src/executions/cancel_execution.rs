//! `POST /v1/executions/{execution_id}/cancel`: cancels an execution that has not finished.
//!
//! A worker can cancel the execution that it is running by sending the `handle` that came with the task.
//!
//! Without a handle, `source` says who is cancelling, and the default is an operator. If the source is the lease
//! holder, the request needs the complete fence: either in the object `fence`, or as three top-level fields.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::lease::Proof;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::CancelExecution;
use leasehold_core::command::CommandSource;
use leasehold_wire::{CancelExecutionAnswer, CancelExecutionRequest, Fence};

impl Requested for CancelExecutionRequest {}

/// Takes the fence from the object `fence`, or else from the top-level fields.
fn fence(request: &mut CancelExecutionRequest) -> Option<Fence> {
    let beside = Fence {
        lease_id: request.lease_id.take(),
        lease_epoch: request.lease_epoch,
        attempt_id: request.attempt_id.take(),
    };
    let is_given = beside.lease_id.is_some() || beside.lease_epoch.is_some() || beside.attempt_id.is_some();
    request.fence.take().or_else(|| is_given.then_some(beside))
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(mut request): Body<CancelExecutionRequest>,
) -> Result<Json<CancelExecutionAnswer>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let fence = fence(&mut request);
    let cancelled = match api.proof(execution_id, request.handle, fence.as_ref())? {
        Proof::Handle(held) => api.engine.cancel(&held.handle, request.reason).await?,
        Proof::Fence(fence) => {
            let source = CommandSource::parse(&request.source);
            let cancel =
                CancelExecution { execution_id, reason: request.reason, source, fence, if_replays: request.if_replays };
            api.engine.cancel_execution(cancel).await?
        }
    };
    Ok(Json(cancelled.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn an_operator_cancels_with_a_reason() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let body = json!({"execution_id": id, "reason": "no longer wanted", "source": "operator_override", "now": 1});
        let answer = api.post(&id, "cancel", body.clone()).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"Cancelled": {"execution_id": id, "public_state": "cancelled"}}));
        assert_eq!(api.state(&id).await, "cancelled");
        assert_eq!(api.post(&id, "cancel", body).await.status, StatusCode::OK, "a repeat");
    }

    #[tokio::test]
    async fn a_worker_cancels_what_it_holds_by_handle_or_by_fence() {
        let api = Harness::new().await;
        for proof in ["handle", "fence", "beside"] {
            let id = api.create("mail").await;
            let lease = api.lease(&id).await;
            let mut body = json!({"reason": "stop", "source": "lease_holder"});
            match proof {
                "beside" => {
                    for field in ["lease_id", "lease_epoch", "attempt_id"] {
                        body[field] = lease[field].clone();
                    }
                }
                other => body[other] = lease[other].clone(),
            }
            let answer = api.post(&id, "cancel", body).await;
            assert_eq!(answer.status, StatusCode::OK, "{proof}: {}", answer.body);
            assert_eq!(api.state(&id).await, "cancelled");
        }
    }

    #[tokio::test]
    async fn what_a_worker_cannot_prove_changes_nothing() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        let other = api.create("mail").await;
        let other_lease = api.lease(&other).await;
        for (body, status, error) in [
            (json!({"source": "lease_holder"}), 400, "fence_required"),
            (json!({"source": "lease_holder", "lease_id": lease["lease_id"]}), 400, "partial_fence_triple"),
            (json!({"source": "lease_holder", "fence": other_lease["fence"]}), 409, "already_satisfied"),
            (json!({"handle": other_lease["handle"]}), 400, "invalid_input: handle"),
            (json!({"handle": "AAAA"}), 400, "validation_error: handle_codec"),
            (json!({"handle": "?"}), 400, "invalid_input: handle: not "),
            (json!({"handle": lease["handle"], "fence": lease["fence"]}), 400, "invalid_input: handle and fence"),
            (json!({"lease_id": "x"}), 400, "invalid_input: lease_id"),
            (json!({"execution_id": other}), 400, "invalid_input: execution_id: the body names"),
            (json!({"execution_id": "x"}), 400, "invalid_input: execution_id"),
            (json!({"reason": "x".repeat(5000)}), 400, "invalid_input: "),
        ] {
            let answer = api.post(&id, "cancel", body.clone()).await;
            assert_eq!(answer.status.as_u16(), status, "{body}: {}", answer.body);
            assert!(answer.error().starts_with(error), "{body}: {}", answer.body);
            assert_eq!(api.state(&id).await, "active");
        }
    }
}
