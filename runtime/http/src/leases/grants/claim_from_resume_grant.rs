//! `POST /v1/executions/{execution_id}/claim-from-resume-grant`: claims an execution to continue an interrupted
//! attempt.
//!
//! It works like the route `claim-resumed`, but the body repeats the fields of the [grant](super) as the worker
//! received them. The response is 204 if the execution can no longer be claimed.

use crate::answer::Maybe;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::extract::State;
use leasehold_contract::{ResumeGrant, ResumeToken};
use leasehold_wire::{ClaimAnswer, ClaimFromResumeGrantRequest, LeaseView, fields};

impl Requested for ClaimFromResumeGrantRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<ClaimFromResumeGrantRequest>,
) -> Result<Maybe<ClaimAnswer>, Refusal> {
    // The body may repeat the execution's id in `id` or in `execution_id`. Both must match the path.
    target.agreeing(request.id.as_deref())?;
    let token = ResumeToken {
        grant: ResumeGrant {
            execution_id: target.agreeing(request.execution_id.as_deref())?,
            partition_key: request.partition_key,
            grant_key: request.grant_key,
            expires_at_ms: request.expires_at_ms,
            lane_id: fields::parse("lane_id", &request.lane_id)?,
        },
        worker_id: fields::worker("worker_id", &request.worker_id)?,
        worker_instance_id: fields::worker("worker_instance_id", &request.worker_instance_id)?,
        lease_ttl_ms: request.lease_ttl_ms,
    };
    let handle = api.engine.claim_from_resume_grant(token).await?;
    Ok(Maybe(handle.map(LeaseView::of_handle).transpose()?.map(ClaimAnswer::Claimed)))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;
    use serde_json::Value;

    fn body(id: &str) -> Value {
        let mut body = Harness::claim_body("mail");
        body["partition_key"] = json!(id.split_once("}:").map(|(tag, _)| format!("{tag}}}")));
        body["grant_key"] = json!("any");
        body["expires_at_ms"] = json!(0);
        body
    }

    #[tokio::test]
    async fn a_resume_grant_continues_the_attempt() {
        let api = Harness::new().await;
        let id = api.interrupted("mail").await;
        api.post(&id, "claim-grant", Harness::grant_body("mail")).await;
        let answer = api.post(&id, "claim-from-resume-grant", body(&id)).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let lease = &answer.body["Claimed"];
        assert_eq!(lease["kind"], "resumed");
        let answer = api.post(&id, "renew", json!({"handle": lease["handle"]})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
    }

    #[tokio::test]
    async fn what_is_no_longer_claimable_is_nothing() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.post(&id, "claim-from-resume-grant", body(&id)).await;
        assert_eq!(answer.status, StatusCode::NO_CONTENT);
        let mut elsewhere = body(&id);
        elsewhere["partition_key"] = json!("{fp:99}");
        let answer = api.post(&id, "claim-from-resume-grant", elsewhere).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("invalid_input: partition_key"), "{}", answer.body);
    }
}
