//! `PUT /v1/flows/{flow_id}/tags/{key}`: set one label.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::{FlowTarget, Segments};
use axum::Json;
use axum::extract::State;
use leasehold_contract::SetFlowTag;
use leasehold_wire::{SetFlowTagAnswer, SetFlowTagRequest};

impl Requested for SetFlowTagRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: FlowTarget,
    Segments((_, key)): Segments<(String, String)>,
    Body(request): Body<SetFlowTagRequest>,
) -> Result<Json<SetFlowTagAnswer>, Refusal> {
    let flow_id = target.agreeing(request.flow_id.as_deref())?;
    Ok(Json(api.engine.set_flow_tag(SetFlowTag { flow_id, key, value: request.value }).await?.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_label_is_set_and_set_again() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        for value in ["mail", "post", ""] {
            let path = format!("/v1/flows/{flow}/tags/team.owner");
            let answer = api.send(Method::PUT, &path, Some(json!({"value": value}))).await;
            assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
            assert_eq!(answer.body, json!({"TagSet": {"flow_id": flow}}));
            assert_eq!(api.describe_flow(&flow).await["tags"], json!({"team.owner": value}));
            let read = api.send(Method::GET, &path, None).await.body;
            assert_eq!(read, json!({"key": "team.owner", "value": value}));
        }
    }
}
