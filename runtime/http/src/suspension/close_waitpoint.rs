//! `POST /v1/executions/{execution_id}/waitpoints/{waitpoint_id}/close`: give
//! up a pending waitpoint. The body may be empty; `because` is `abandonment`
//! unless it says `expiry`, which acts only when its time is out.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::ids;
use crate::path::{Segments, Target};
use axum::Json;
use axum::extract::State;
use leasehold_contract::{CloseWaitpoint, GiveUp};
use leasehold_wire::{Because, CloseWaitpointAnswer, CloseWaitpointRequest};

impl Requested for CloseWaitpointRequest {
    fn when_empty() -> Option<Self> {
        Some(Self::default())
    }
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Segments((_, waitpoint_id)): Segments<(String, String)>,
    Body(request): Body<CloseWaitpointRequest>,
) -> Result<Json<CloseWaitpointAnswer>, Refusal> {
    let close = CloseWaitpoint {
        execution_id: target.agreeing(request.execution_id.as_deref())?,
        waitpoint_id: ids::parse("waitpoint_id", &waitpoint_id)?,
        because: match request.because {
            Because::Abandonment => GiveUp::Abandonment,
            Because::Expiry => GiveUp::Expiry,
        },
    };
    Ok(Json(api.engine.close_waitpoint(close).await?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::Method;

    #[tokio::test]
    async fn a_pending_waitpoint_is_given_up() {
        let api = Harness::new().await;
        api.seed().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        let body = json!({"handle": lease["handle"], "waitpoint_key": "a", "expires_in_ms": 60_000});
        let pending = api.post(&id, "waitpoints", body).await.body["Created"]["waitpoint_id"].clone();
        let action = format!("waitpoints/{}/close", pending.as_str().unwrap());
        assert_eq!(api.post(&id, &action, json!({"because": "expiry"})).await.body, json!("NotYetDue"));
        let path = format!("/v1/executions/{id}/{action}");
        assert_eq!(api.send(Method::POST, &path, None).await.body, json!("Closed"));
        assert_eq!(api.send(Method::POST, &path, None).await.body, json!("AlreadyClosed"));
        assert_eq!(api.pending_waitpoints(&id).await, json!([]));
    }
}
