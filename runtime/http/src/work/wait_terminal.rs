//! `GET /v1/executions/{execution_id}/wait?timeout_ms`: wait until an execution
//! has ended; 204 when it has not ended in time.

use crate::answer::Maybe;
use crate::api::Api;
use crate::error::Refusal;
use crate::path::Target;
use crate::query::Query;
use crate::serve::Closing;
use axum::Extension;
use axum::extract::State;
use leasehold_wire::{WAIT_MAX_MS, WaitTerminalAnswer, WaitTerminalQuery, fields};
use std::time::Duration;

/// The default time that a request waits.
const WAIT_DEFAULT_MS: u64 = 30_000;

pub(crate) async fn handle(
    State(api): State<Api>,
    Target(execution_id): Target,
    Query(request): Query<WaitTerminalQuery>,
    closing: Option<Extension<Closing>>,
) -> Result<Maybe<WaitTerminalAnswer>, Refusal> {
    let wait_ms = fields::within("timeout_ms", request.timeout_ms.unwrap_or(WAIT_DEFAULT_MS), 0, WAIT_MAX_MS)?;
    let ended = tokio::select! {
        biased;
        ended = api.engine.wait_terminal(execution_id, Duration::from_millis(wait_ms)) => ended?,
        () = Closing::closed(closing) => None,
    };
    Ok(Maybe(ended.map(|public_state| WaitTerminalAnswer { execution_id, public_state })))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn it_answers_when_the_execution_has_ended() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let path = format!("/v1/executions/{id}/wait");
        let (answer, ()) = tokio::join!(api.send(Method::GET, &path, None), async {
            api.complete(&id).await;
        });
        assert_eq!(answer.status, StatusCode::OK);
        assert_eq!(answer.body, json!({"execution_id": id, "public_state": "completed"}));
        let answer = api.send(Method::GET, &path, None).await;
        assert_eq!(answer.body["public_state"], "completed", "it had ended before");
    }

    #[tokio::test]
    async fn it_answers_with_nothing_when_the_time_is_over() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/wait?timeout_ms=0"), None).await;
        assert_eq!((answer.status, answer.bytes.len()), (StatusCode::NO_CONTENT, 0));
    }

    #[tokio::test]
    async fn an_unknown_execution_and_a_long_wait_are_refused() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{}/wait", Harness::UNKNOWN), None).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
        let path = format!("/v1/executions/{}/wait?timeout_ms=60001", Harness::UNKNOWN);
        let answer = api.send(Method::GET, &path, None).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert_eq!(answer.error(), "invalid_input: timeout_ms: must be from 0 to 60000, but is 60001");
    }
}
