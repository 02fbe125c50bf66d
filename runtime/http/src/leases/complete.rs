//! `POST /v1/executions/{execution_id}/complete`: finishes an execution successfully.
//!
//! The result is JSON in `result`, or base64 in `result_payload`. If both fields are missing, the execution has no
//! result, which is different from an empty result.
//!
//! A worker proves its lease with a [handle or a fence](crate::lease). An operator sets `source` instead, and needs
//! neither.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::lease;
use crate::lease::Proof;
use crate::options::BodyLimits;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::{CommandSource, CompleteExecution};
use leasehold_core::command::PAYLOAD_BYTES_MAX;
use leasehold_core::error::{EngineError, ValidationKind};
use leasehold_wire::{CompleteAnswer, CompleteRequest};

impl Requested for CompleteRequest {
    const WHEN_TOO_LARGE: &str = "store the result elsewhere and complete with a reference to it, or fail with the \
                                  class `permanent`; otherwise the lease expires and the task runs again";

    fn limit(limits: &BodyLimits) -> usize {
        limits.complete
    }
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<CompleteRequest>,
) -> Result<Json<CompleteAnswer>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let proof = api.proof(execution_id, request.handle, request.fence.as_ref())?;

    let result =
        request.result.or_base64(request.result_payload, request.result_encoding, ["result", "result_payload"])?;
    let result_payload = result.bytes;
    if let Some(bytes) = result_payload.as_ref().filter(|bytes| bytes.len() > PAYLOAD_BYTES_MAX) {
        let detail = format!(
            "the result has {} bytes, but the limit is {PAYLOAD_BYTES_MAX}; {}",
            bytes.len(),
            CompleteRequest::WHEN_TOO_LARGE
        );
        return Err(EngineError::validation(ValidationKind::PayloadTooLarge, detail).into());
    }

    let completed = match (proof, result.encoding) {
        (Proof::Handle(held), None) => api.engine.complete(&held.handle, result_payload).await?,
        (proof, result_encoding) => {
            // `complete` takes no encoding, so a handle is converted to its fence here.
            let (fence, attempt_index, source) = match proof {
                Proof::Handle(held) => {
                    (held.payload.fence().into(), Some(held.payload.attempt_index), CommandSource::LeaseHolder)
                }
                Proof::Fence(fence) => (fence, request.attempt_index, lease::source(request.source.as_deref())),
            };
            let complete =
                CompleteExecution { execution_id, fence, attempt_index, result_payload, result_encoding, source };
            api.engine.complete_execution(complete).await?
        }
    };
    Ok(Json(completed.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, base64, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_worker_completes_by_handle_or_by_fence_and_may_repeat_it() {
        let api = Harness::new().await;
        for proof in ["handle", "fence"] {
            let id = api.create("mail").await;
            let lease = api.lease(&id).await;
            let body = json!({proof: lease[proof], "result_payload": base64(b"done")});
            for _ in 0..2 {
                let answer = api.post(&id, "complete", body.clone()).await;
                assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
                assert_eq!(answer.body, json!({"Completed": {"execution_id": id, "public_state": "completed"}}));
            }
            assert_eq!(api.result(&id).await, &b"done"[..]);
        }
    }

    #[tokio::test]
    async fn an_encoding_goes_with_a_handle_too() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        let body = json!({"handle": lease["handle"], "result_payload": base64(b"{}"), "result_encoding": "json"});
        let answer = api.post(&id, "complete", body).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(api.result(&id).await, &b"{}"[..]);
    }

    #[tokio::test]
    async fn an_operator_says_so_and_needs_no_fence() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        api.lease(&id).await;
        let answer = api.post(&id, "complete", json!({})).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("fence_required: "), "{}", answer.body);
        let answer = api.post(&id, "complete", json!({"source": "operator_override"})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
    }

    #[tokio::test]
    async fn what_is_refused_leaves_the_execution_running() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        let other = api.create("mail").await;
        let other_lease = api.lease(&other).await;
        let over = base64(&vec![0; (1 << 20) + 1]);
        for (body, status, error) in [
            (json!({"handle": other_lease["handle"]}), 400, "invalid_input: handle: this handle is for"),
            (json!({"fence": other_lease["fence"]}), 409, "already_satisfied"),
            (json!({"fence": {"lease_id": lease["lease_id"]}}), 400, "partial_fence_triple: "),
            (json!({"fence": lease["fence"], "attempt_index": 7}), 409, "already_satisfied"),
            (json!({"handle": lease["handle"], "result_payload": "?"}), 400, "invalid_input: result_payload"),
            (json!({"handle": lease["handle"], "result_payload": over}), 400, "payload_too_large: "),
            (json!({"handle": lease["handle"], "execution_id": other}), 400, "invalid_input: execution_id"),
        ] {
            let answer = api.post(&id, "complete", body).await;
            assert_eq!(answer.status.as_u16(), status, "{}", answer.body);
            assert!(answer.error().starts_with(error), "{}", answer.body);
            assert_eq!(api.state(&id).await, "active");
        }
    }

    #[tokio::test]
    async fn a_result_of_the_largest_size_fits_and_a_larger_body_does_not() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        let over = base64(&vec![0; 3 << 19]);
        let answer = api.post(&id, "complete", json!({"handle": lease["handle"], "result_payload": over})).await;
        assert_eq!(answer.status, StatusCode::PAYLOAD_TOO_LARGE);
        let route = "/v1/executions/{execution_id}/complete";
        assert_eq!(answer.error(), "payload_too_large");
        assert_eq!((&answer.body["limit_bytes"], &answer.body["route"]), (&json!(3 << 19), &json!(route)));
        let largest = vec![7_u8; 1 << 20];
        let body = json!({"handle": lease["handle"], "result_payload": base64(&largest)});
        let answer = api.post(&id, "complete", body).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(api.result(&id).await, largest);
    }

    #[tokio::test]
    async fn a_result_over_either_limit_is_refused_with_the_remedy() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let handle = &api.lease(&id).await["handle"];
        for size in [1 << 20, 2 << 20] {
            let answer = api.post(&id, "complete", json!({"handle": handle, "result": "x".repeat(size)})).await.body;
            assert_eq!(answer["code"], "payload_too_large");
            assert!(answer["message"].as_str().unwrap().contains("fail with the class `permanent`"), "{answer}");
        }
        assert_eq!(api.state(&id).await, "active");
    }
}
