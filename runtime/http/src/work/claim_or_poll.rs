//! `POST /v1/workers/{worker_id}/claim`: one route for two operations. The request's fields select between them.
//!
//! * With `credits`, the number of tasks that the worker can take, it claims up to that many ([`poll_tasks`]).
//! * With `grant_ttl_ms`, the worker gets a grant for one execution ([`claim_for_worker`]). The worker then claims that
//!   execution in a second request.

use super::poll_tasks;
use crate::answer::Maybe;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::leases::claim_for_worker;
use crate::path::Segments;
use crate::serve::Closing;
use axum::Extension;
use axum::extract::State;
use leasehold_contract::ClaimGrant;
use leasehold_wire::{AssignmentsAnswer, ClaimForWorkerRequest, ClaimOrPollRequest, PollTasksRequest};
use serde::Serialize;
use utoipa::ToSchema;

impl Requested for ClaimOrPollRequest {}

/// The response of the operation that the request selects.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
pub(crate) enum ClaimOrPollAnswer {
    /// The response to a request with `credits`.
    Tasks(AssignmentsAnswer),
    /// The response to a request with `grant_ttl_ms`.
    Grant(ClaimGrant),
}

pub(crate) async fn handle(
    State(api): State<Api>,
    Segments(worker_id): Segments<String>,
    closing: Option<Extension<Closing>>,
    Body(request): Body<ClaimOrPollRequest>,
) -> Result<Maybe<ClaimOrPollAnswer>, Refusal> {
    let ClaimOrPollRequest { worker_instance_id, capabilities, max_wait_ms, request_id, payload_json, .. } = request;
    match (request.credits, request.grant_ttl_ms) {
        (Some(credits), None) => {
            let lanes = request.lanes.ok_or_else(|| Refusal::missing("lanes"))?;
            let lease_ttl_ms = request.lease_ttl_ms.ok_or_else(|| Refusal::missing("lease_ttl_ms"))?;
            let poll = PollTasksRequest {
                worker_instance_id,
                lanes,
                capabilities,
                credits,
                lease_ttl_ms,
                max_wait_ms,
                request_id,
                payload_json,
            };
            Ok(Maybe(Some(ClaimOrPollAnswer::Tasks(poll_tasks::answer(&api, &worker_id, poll, None, closing).await?))))
        }
        (None, Some(grant_ttl_ms)) => {
            let lane_id = request.lane_id.ok_or_else(|| Refusal::missing("lane_id"))?;
            let claim = ClaimForWorkerRequest { worker_instance_id, lane_id, capabilities, grant_ttl_ms };
            let Maybe(grant) = claim_for_worker(State(api), Segments(worker_id), Body(claim)).await?;
            Ok(Maybe(grant.map(ClaimOrPollAnswer::Grant)))
        }
        _ => Err(Refusal::invalid_input(
            "set exactly one of credits (to receive tasks) and grant_ttl_ms (to receive a claim grant)",
        )),
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn the_form_must_be_clear() {
        let api = Harness::new().await;
        for body in [
            json!({"worker_instance_id": "w-1"}),
            json!({"worker_instance_id": "w-1", "credits": 1, "grant_ttl_ms": 1}),
        ] {
            let answer = api.send(Method::POST, "/v1/workers/w/claim", Some(body)).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST);
            assert!(answer.error().starts_with("invalid_input: set exactly one of credits"), "{}", answer.body);
        }
    }
}
