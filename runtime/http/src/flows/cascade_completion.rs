//! `POST /v1/executions/{execution_id}/cascade`: resolves the dependencies of other flow members on a finished one.
//!
//! The engine does this automatically when a member finishes, so the call usually finds nothing left to resolve.
//!
//! The body may be empty. If it names no flow, the execution's own flow is used, unless `without_flow` is set.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::CascadeOutcome;
use leasehold_wire::{CascadeCompletionRequest, fields};

impl Requested for CascadeCompletionRequest {
    const MAY_BE_EMPTY: bool = true;
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<CascadeCompletionRequest>,
) -> Result<Json<CascadeOutcome>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let flow_id = match fields::parse_optional("flow_id", request.flow_id.as_deref())? {
        Some(flow_id) => Some(flow_id),
        None if request.without_flow => None,
        None => api.engine.resolve_execution_flow_id(execution_id).await?,
    };
    let cascade = api.engine.cascade_completion(execution_id, flow_id).await?;
    Ok(Json(cascade))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn nothing_is_left_to_resolve_and_asking_again_does_no_harm() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        api.depend(&flow, &first, &second).await;
        api.complete(&first).await;
        let alone = api.completed("mail").await;
        for id in [&first, &second, &alone, Harness::UNKNOWN] {
            let answer = api.send(Method::POST, &format!("/v1/executions/{id}/cascade"), None).await;
            assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
            assert_eq!(answer.body, json!({"resolved": 0, "cascaded_children": 0, "synchronous": true}));
        }
        assert_eq!(api.state(&second).await, "waiting");
    }
}
