//! `POST /v1/executions/{execution_id}/waitpoints`: make a waitpoint before
//! suspending, so that its token can be handed out first.

use crate::answer::{Created, Unstored};
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::extract::State;
use leasehold_wire::{CreateWaitpointAnswer, CreateWaitpointRequest};

impl Requested for CreateWaitpointRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<CreateWaitpointRequest>,
) -> Result<Unstored<Created<CreateWaitpointAnswer>>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let proof = api.proof(execution_id, request.handle, request.fence.as_ref())?;
    let handle = api.handle_of_attempt(execution_id, proof).await?;
    let pending = api.engine.create_waitpoint(&handle, request.waitpoint_key, request.expires_in_ms).await?;
    Ok(Unstored(Created(pending.into())))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_worker_is_given_a_token_before_it_suspends() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        for proof in ["handle", "fence"] {
            let body = json!({proof: lease[proof], "waitpoint_key": "callback", "expires_in_ms": 1000});
            let answer = api.post(&id, "waitpoints", body).await;
            assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
            assert_eq!(answer.header("cache-control"), Some("no-store"));
            assert!(answer.body["Created"]["waitpoint_token"].as_str().unwrap().starts_with("k1:"));
        }
        assert_eq!(api.pending_waitpoints(&id).await.as_array().unwrap().len(), 2);
    }
}
