//! `POST /v1/workers/{worker_id}/claim-for-worker`: promise the next execution of a lane to a worker;
//! 204 when there is none.

use super::GRANT_TTL_MS_MAX;
use crate::answer::Maybe;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::ids;
use crate::path::Segments;
use axum::extract::State;
use leasehold_contract::ClaimForWorker;
use leasehold_wire::{ClaimForWorkerAnswer, ClaimForWorkerRequest};

impl Requested for ClaimForWorkerRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    Segments(worker_id): Segments<String>,
    Body(request): Body<ClaimForWorkerRequest>,
) -> Result<Maybe<ClaimForWorkerAnswer>, Refusal> {
    let claim = ClaimForWorker {
        lane_id: ids::parse("lane_id", &request.lane_id)?,
        worker_id: ids::worker("worker_id", &worker_id)?,
        worker_instance_id: ids::worker("worker_instance_id", &request.worker_instance_id)?,
        worker_capabilities: ids::offered(&request.capabilities)?,
        grant_ttl_ms: ids::within("grant_ttl_ms", request.grant_ttl_ms, 1, GRANT_TTL_MS_MAX)?,
    };
    Ok(Maybe(api.engine.claim_for_worker(claim).await?.map(Into::into)))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    const PATH: &str = "/v1/workers/worker/claim";

    #[tokio::test]
    async fn a_worker_is_promised_the_next_execution_and_claims_it() {
        let api = Harness::new().await;
        let body =
            json!({"lane_id": "mail", "worker_instance_id": "worker-1", "capabilities": [], "grant_ttl_ms": 5000});
        let answer = api.send(Method::POST, PATH, Some(body.clone())).await;
        assert_eq!((answer.status, answer.bytes.len()), (StatusCode::NO_CONTENT, 0));
        let id = api.create("mail").await;
        let answer = api.send(Method::POST, PATH, Some(body)).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["execution_id"], id);
        assert_eq!(answer.body["grant_key"], format!("{id}:claim"));
        assert_eq!(answer.body["expires_at_ms"], api.now() + 5000);
        assert!(id.starts_with(answer.body["partition_key"].as_str().unwrap()));
        let answer = api.post(&id, "claim", Harness::claim_body("mail")).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
    }

    #[tokio::test]
    async fn bad_arguments_promise_nothing() {
        let api = Harness::new().await;
        api.create("mail").await;
        let good = json!({"lane_id": "mail", "worker_instance_id": "worker-1", "grant_ttl_ms": 5000});
        for (field, value, error) in [
            ("grant_ttl_ms", json!(0), "invalid_input: grant_ttl_ms: 0, from 1 to 60000"),
            ("grant_ttl_ms", json!(60_001), "invalid_input: grant_ttl_ms: 60001, from 1 to 60000"),
            ("lane_id", json!(null), "invalid_input: lane_id: missing"),
            ("lane_id", json!("x".repeat(65)), "invalid_input: lane_id: lane id has 65 bytes, at most 64 are allowed"),
            (
                "worker_instance_id",
                json!("a b"),
                "invalid_input: worker_instance_id: whitespace or a control character",
            ),
            ("capabilities", json!(["a b"]), "invalid_input: worker capabilities: control_or_whitespace"),
        ] {
            let mut body = good.clone();
            body[field] = value;
            let answer = api.send(Method::POST, PATH, Some(body)).await;
            assert_eq!((answer.status, answer.error()), (StatusCode::BAD_REQUEST, error));
        }
        let answer = api.send(Method::POST, "/v1/workers/a%20b/claim", Some(good.clone())).await;
        assert_eq!(answer.error(), "invalid_input: worker_id: whitespace or a control character");
        assert_eq!(api.send(Method::POST, PATH, Some(good)).await.status, StatusCode::OK);
    }
}
