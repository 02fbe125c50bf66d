//! `GET /v1/executions/{execution_id}/context`: payload, kind and tags.

use crate::api::Api;
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_wire::{ReadExecutionContextAnswer, as_json};

pub(crate) async fn handle(
    State(api): State<Api>,
    Target(execution_id): Target,
) -> Result<Json<ReadExecutionContextAnswer>, Refusal> {
    let context = api.engine.read_execution_context(execution_id).await?;
    Ok(Json(ReadExecutionContextAnswer {
        payload_json: as_json(&context.input_payload),
        input_payload: context.input_payload.into(),
        execution_kind: context.execution_kind,
        tags: context.tags,
    }))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, base64, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn it_is_what_the_execution_was_created_with() {
        let api = Harness::new().await;
        let more = json!({"input_payload": base64(b"\0payload\xff"), "tags": {"team.owner": "mail"}});
        let id = api.create_with("mail", more).await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/context"), None).await;
        assert_eq!(answer.status, StatusCode::OK);
        assert_eq!(
            answer.body,
            json!({
                "input_payload": base64(b"\0payload\xff"),
                "execution_kind": "send",
                "tags": {"team.owner": "mail"},
            })
        );
    }
}
