//! `POST /v1/executions/{execution_id}/promote`: makes a delayed execution ready to run if it is due.
//!
//! With `"now": true` the execution becomes ready even if it is not due yet. The body may be empty.
//!
//! If there is nothing to promote, for example because the execution is not delayed or does not exist, that is not an
//! error: the outcome in the response gives the reason.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::{PromoteDelayed, PromoteOutcome, RescheduleExecution};
use leasehold_wire::PromoteDelayedRequest;

impl Requested for PromoteDelayedRequest {
    const MAY_BE_EMPTY: bool = true;
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<PromoteDelayedRequest>,
) -> Result<Json<PromoteOutcome>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    Ok(Json(match api.engine.promote_delayed(PromoteDelayed { execution_id }).await? {
        PromoteOutcome::NotYetDue if request.now == true => {
            api.engine.reschedule_execution(RescheduleExecution { execution_id, delay_until: None }).await?;
            PromoteOutcome::Promoted
        }
        outcome => outcome,
    }))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::Method;

    #[tokio::test]
    async fn a_delayed_execution_is_promoted_when_its_time_has_come() {
        let api = Harness::new().await;
        let id = api.create_with("mail", json!({"delay_until": api.now() + 1000})).await;
        assert_eq!(api.state(&id).await, "delayed");
        assert_eq!(api.post(&id, "promote", json!({})).await.body, json!("NotYetDue"));
        api.advance(1000);
        let answer = api.send(Method::POST, &format!("/v1/executions/{id}/promote"), None).await;
        assert_eq!(answer.body, json!("Promoted"));
        assert_eq!(api.state(&id).await, "waiting");
        assert_eq!(api.post(&id, "promote", json!({})).await.body, json!("NotDelayedCleaned"));
        api.lease(&id).await;
        assert_eq!(api.post(&id, "promote", json!({})).await.body, json!("NotRunnableCleaned"));
        assert_eq!(api.post(Harness::UNKNOWN, "promote", json!({})).await.body, json!("NotFoundCleaned"));
    }

    #[tokio::test]
    async fn only_now_true_promotes_before_the_time() {
        let api = Harness::new().await;
        let id = api.create_with("mail", json!({"delay_until": api.now() + 5000})).await;
        assert_eq!(api.post(&id, "promote", json!({"now": api.now() + 9000})).await.body, "NotYetDue");
        assert_eq!(api.post(&id, "promote", json!({"now": true})).await.body, "Promoted");
        assert_eq!(api.state(&id).await, "waiting");
    }
}
