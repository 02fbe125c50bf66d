//! `GET /v1/executions/{execution_id}/result?wait_ms`: returns the result of an execution.
//!
//! Without `wait_ms`, the response is the stored result, or 404 if there is none.
//!
//! With `wait_ms`, the request waits up to that long for the execution to finish. If it finishes, a header gives its
//! final state. The status is 204 if it has no result or is still open.

use crate::answer::Octets;
use crate::api::Api;
use crate::error::Refusal;
use crate::path::Target;
use crate::query::Query;
use crate::serve::Closing;
use crate::signature::Part;
use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse, NoContent, Response};
use bytes::Bytes;
use leasehold_contract::RefusalCause;
use leasehold_core::state::PublicState;
use leasehold_wire::openapi::Endpoint;
use leasehold_wire::{ERASED_HEADER, ResultQuery, STATE_HEADER, WAIT_MAX_MS, fields};
use std::time::Duration;

/// The response: the result's bytes, or 204 if there are none.
pub(crate) struct ResultAnswer {
    /// The final state, if the request waited and the execution has finished.
    state: Option<PublicState>,
    result: Option<Bytes>,
    /// True if the execution had a result, but it has been erased.
    is_erased: bool,
}

impl IntoResponse for ResultAnswer {
    fn into_response(self) -> Response {
        let header = self.state.map(|state| [(STATE_HEADER, state.as_str())]);
        // If a completed execution has no result, a header says whether it was erased. The header is sent even if it is
        // `false`, so that a client can tell this case from a proxy that has dropped the header.
        let lacks_result = self.state == Some(PublicState::Completed) && self.result.is_none();
        let erased = lacks_result.then_some([(ERASED_HEADER, if self.is_erased { "true" } else { "false" })]);
        (header, erased, self.result.map(Octets).ok_or(NoContent)).into_response()
    }
}

impl Part for ResultAnswer {
    fn describe(endpoint: &mut Endpoint) {
        Octets::describe(endpoint);
        NoContent::describe(endpoint);
    }
}

pub(crate) async fn handle(
    State(api): State<Api>,
    Target(id): Target,
    Query(query): Query<ResultQuery>,
    closing: Option<Extension<Closing>>,
) -> Result<ResultAnswer, Refusal> {
    let Some(wait_ms) = query.wait_ms else {
        let result = api.engine.get_execution_result(id).await?.ok_or_else(no_result)?;
        return Ok(ResultAnswer { state: None, result: Some(result), is_erased: false });
    };
    let wait = Duration::from_millis(fields::within("wait_ms", wait_ms, 0, WAIT_MAX_MS)?);
    let ending = tokio::select! {
        biased;
        ending = api.engine.wait_result(id, wait) => ending,
        () = Closing::closed(closing) => Ok(None),
    };
    if ending.as_ref().is_err_and(|error| error.refusal_cause() == Some(RefusalCause::ResultErased)) {
        return Ok(ResultAnswer { state: Some(PublicState::Completed), result: None, is_erased: true });
    }

    let (state, result) = ending?.unzip();
    Ok(ResultAnswer { state, result: result.flatten(), is_erased: false })
}

fn no_result() -> Refusal {
    Refusal::not_found("result_not_found", "no such execution, or it has not completed with a result")
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_wait_answers_with_the_state_and_the_result() {
        let api = Harness::new().await;
        let ends = [
            ("complete", json!({"result": 7}), StatusCode::OK, "completed", "7"),
            ("complete", json!({}), StatusCode::NO_CONTENT, "completed", ""),
            ("fail", json!({"failure_class": "permanent"}), StatusCode::NO_CONTENT, "failed", ""),
        ];
        for (action, mut body, status, state, result) in ends {
            let id = api.create("mail").await;
            body["handle"] = api.lease(&id).await["handle"].take();
            let path = format!("/v1/executions/{id}/result?wait_ms=");
            let early = api.send(Method::GET, &format!("{path}0"), None).await;
            assert_eq!((early.status, early.header("leasehold-state")), (StatusCode::NO_CONTENT, None));
            let path = format!("{path}60000");
            let (answer, _) = tokio::join!(api.send(Method::GET, &path, None), api.post(&id, action, body));
            assert_eq!((answer.status, answer.header("leasehold-state")), (status, Some(state)));
            assert_eq!(answer.bytes, result);
        }
    }

    #[tokio::test]
    async fn an_unknown_execution_and_a_long_wait_are_refused() {
        let api = Harness::new().await;
        let path = format!("/v1/executions/{}/result?wait_ms=", Harness::UNKNOWN);
        assert_eq!(api.send(Method::GET, &format!("{path}1"), None).await.error(), "execution_not_found");
        let answer = api.send(Method::GET, &format!("{path}60001"), None).await;
        assert_eq!(answer.error(), "invalid_input: wait_ms: must be from 0 to 60000, but is 60001");
    }
}
