//! `POST /v1/executions/{execution_id}/compare`: lists where the body of a create departs from an execution.

use crate::api::Api;
use crate::body::Body;
use crate::error::Refusal;
use crate::executions::create_execution;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_wire::{CompareExecutionAnswer, CreateExecutionRequest};

pub(crate) async fn handle(
    State(api): State<Api>,
    Target(existing): Target,
    Body(request): Body<CreateExecutionRequest>,
) -> Result<Json<CompareExecutionAnswer>, Refusal> {
    let (command, _) = create_execution::command(request, &api).await?;
    let differs = api.engine.compare_execution(existing, &command).await?;
    Ok(Json(CompareExecutionAnswer { differs: differs.into_iter().map(str::to_owned).collect() }))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};

    #[tokio::test]
    async fn differences_are_listed_and_nothing_is_created() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.post(&id, "compare", json!({"kind": "send", "lane": "mail", "payload": 1})).await;
        assert_eq!(answer.body, json!({"differs": ["payload"]}));
        assert_eq!(api.all().await, [id]);
    }
}
