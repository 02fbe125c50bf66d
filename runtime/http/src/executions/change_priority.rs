//! `PUT /v1/executions/{execution_id}/priority`: move a waiting or delayed
//! execution within its queue.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::ids;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::ChangePriority;
use leasehold_wire::{ChangePriorityAnswer, ChangePriorityRequest};

impl Requested for ChangePriorityRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<ChangePriorityRequest>,
) -> Result<Json<ChangePriorityAnswer>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let change = ChangePriority { execution_id, new_priority: ids::priority("new_priority", request.new_priority)? };
    Ok(Json(api.engine.change_priority(change).await?.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_waiting_execution_takes_a_priority_within_bounds() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let path = format!("/v1/executions/{id}/priority");
        let answer = api.send(Method::PUT, &path, Some(json!({"priority": 7}))).await;
        assert_eq!(answer.body, json!({"Changed": {"execution_id": id, "priority": 7}}));
        for asked in [10_000, -5] {
            let answer = api.send(Method::PUT, &path, Some(json!({"new_priority": asked}))).await;
            assert!(answer.error().contains("0 to 9000"), "{}", answer.body);
        }
        assert_eq!(api.info(&id).await["priority"], 7);
    }

    #[tokio::test]
    async fn a_missing_execution_and_a_missing_number_are_told_apart() {
        let api = Harness::new().await;
        let path = format!("/v1/executions/{}/priority", Harness::UNKNOWN);
        let answer = api.send(Method::PUT, &path, Some(json!({"new_priority": 7}))).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
        let answer = api.send(Method::PUT, &path, Some(json!({}))).await;
        assert_eq!(answer.status, StatusCode::UNPROCESSABLE_ENTITY);
        assert!(answer.error().starts_with("invalid JSON: "), "{}", answer.body);
    }
}
