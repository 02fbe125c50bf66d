//! `POST /v1/executions/{execution_id}/reclaim`: promise an execution whose
//! lease was lost to one worker. The answer's `status` says what became of it:
//! `granted`, `not_reclaimable` or `reclaim_cap_exceeded`.

use super::GRANT_TTL_MS_MAX;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::ids;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::IssueReclaimGrant;
use leasehold_core::ids::LaneId;
use leasehold_wire::{IssueReclaimGrantAnswer, IssueReclaimGrantRequest};

impl Requested for IssueReclaimGrantRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<IssueReclaimGrantRequest>,
) -> Result<Json<IssueReclaimGrantAnswer>, Refusal> {
    ids::parse_optional::<LaneId>("lane_id", request.lane_id.as_deref())?;
    let grant = IssueReclaimGrant {
        execution_id: target.agreeing(request.execution_id.as_deref())?,
        worker_id: ids::worker("worker_id", &request.worker_id)?,
        worker_instance_id: ids::worker("worker_instance_id", &request.worker_instance_id)?,
        capabilities: ids::offered(&request.worker_capabilities)?,
        capability_hash: request.capability_hash,
        route_snapshot_json: request.route_snapshot_json,
        admission_summary: request.admission_summary,
        grant_ttl_ms: ids::within("grant_ttl_ms", request.grant_ttl_ms, 1, GRANT_TTL_MS_MAX)?,
    };
    Ok(Json(api.engine.issue_reclaim_grant(grant).await?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_lost_lease_is_promised_to_another_worker() {
        let api = Harness::new().await;
        let id = api.lost("mail", json!({})).await;
        let answer = api.post(&id, "reclaim", Harness::grant_body("mail")).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["status"], "granted");
        assert_eq!(answer.body["execution_id"], id);
        assert_eq!(answer.body["lane_id"], "mail");
        assert_eq!(answer.body["expires_at_ms"], api.now() + 5000);
        assert_eq!(answer.body["grant_key"], format!("{id}:reclaim"));
        assert!(id.starts_with(answer.body["partition_key"].as_str().unwrap()));
        let answer = api.post(&id, "reclaim", Harness::grant_body("mail")).await;
        assert_eq!((answer.status, answer.body["code"].as_str()), (StatusCode::CONFLICT, Some("grant_already_exists")));
    }

    #[tokio::test]
    async fn a_live_lease_is_not_reclaimable() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        api.lease(&id).await;
        let answer = api.post(&id, "reclaim", Harness::grant_body("mail")).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(
            answer.body,
            json!({"status": "not_reclaimable", "execution_id": id, "detail": "execution_not_reclaimable"})
        );
    }

    #[tokio::test]
    async fn reclaims_are_counted() {
        let api = Harness::new().await;
        let id = api.lost("mail", json!({"policy": {"max_reclaim_count": 0}})).await;
        let answer = api.post(&id, "reclaim", Harness::grant_body("mail")).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"status": "reclaim_cap_exceeded", "execution_id": id, "reclaim_count": 0}));
        assert_eq!(api.state(&id).await, "failed");
    }

    #[tokio::test]
    async fn bad_arguments_promise_nothing() {
        let api = Harness::new().await;
        let id = api.lost("mail", json!({})).await;
        for (field, value, error) in [
            ("grant_ttl_ms", json!(0), "invalid_input: grant_ttl_ms: must be from 1 to 60000, but is 0"),
            ("grant_ttl_ms", json!(60_001), "invalid_input: grant_ttl_ms: must be from 1 to 60000, but is 60001"),
            ("lane_id", json!(""), "invalid_input: lane_id: lane id is empty"),
            (
                "worker_id",
                json!("a\tb"),
                "invalid_input: worker_id: must not contain whitespace or a control character",
            ),
            ("worker_capabilities", json!([""]), "invalid_input: worker capabilities: empty_token"),
        ] {
            let mut body = Harness::grant_body("mail");
            body[field] = value;
            let answer = api.post(&id, "reclaim", body).await;
            assert_eq!((answer.status, answer.error()), (StatusCode::BAD_REQUEST, error));
        }
        assert_eq!(api.post(&id, "reclaim", Harness::grant_body("mail")).await.body["status"], "granted");
    }
}
