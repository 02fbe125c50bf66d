//! `POST /v1/executions/{execution_id}/delay`: give the lease back until a
//! time; the same attempt goes on then.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_wire::{DelayAnswer, DelayRequest};

impl Requested for DelayRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<DelayRequest>,
) -> Result<Json<DelayAnswer>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let proof = api.proof(execution_id, request.handle, request.fence.as_ref())?;
    let handle = api.handle_of(execution_id, proof)?;
    Ok(Json(api.engine.delay(&handle, request.delay_until.into()).await?.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_worker_gives_its_lease_back_until_later() {
        let api = Harness::new().await;
        for proof in ["handle", "fence"] {
            let id = api.create("mail").await;
            let lease = api.lease(&id).await;
            let body = json!({proof: lease[proof], "delay_until": api.now() + 1000});
            let answer = api.post(&id, "delay", body.clone()).await;
            assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
            assert_eq!(answer.body, json!({"Delayed": {"execution_id": id, "public_state": "delayed"}}));
            let answer = api.post(&id, "delay", body).await;
            assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "execution_not_active"));
        }
    }

    #[tokio::test]
    async fn without_a_proof_nothing_is_given_back() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        api.lease(&id).await;
        let answer = api.post(&id, "delay", json!({"delay_until": 5})).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("fence_required: "), "{}", answer.body);
        assert_eq!(api.state(&id).await, "active");
    }
}
