//! Tests of routes, with a module for each operation.

use crate::testing::{Harness, json};
use axum::http::{Method, StatusCode};
use serde_json::Value;

mod delay {
    use super::*;

    #[tokio::test]
    async fn a_worker_gives_its_lease_back_until_later() {
        let api = Harness::new().await;
        for proof in ["handle", "fence"] {
            let id = api.create("mail").await;
            let lease = api.lease(&id).await;
            let body = json!({proof: lease[proof], "delay_until": api.now() + 1000});
            let answer = api.post(&id, "delay", body.clone()).await;
            assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
            assert_eq!(answer.body, json!({"Delayed": {"execution_id": id, "public_state": "delayed"}}));
            let answer = api.post(&id, "delay", body).await;
            assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "execution_not_active"));
        }
    }

    #[tokio::test]
    async fn without_a_proof_nothing_is_given_back() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        api.lease(&id).await;
        let answer = api.post(&id, "delay", json!({"delay_until": 5})).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("fence_required: "), "{}", answer.body);
        assert_eq!(api.state(&id).await, "active");
    }
}

mod list_expired_leases {
    use super::*;

    #[tokio::test]
    async fn lost_leases_are_paged_by_expiry() {
        let api = Harness::new().await;
        let mut ids = Vec::new();
        for _ in 0..3 {
            ids.push(api.create("mail").await);
            api.lease(ids.last().unwrap()).await;
            api.advance(10);
        }
        let answer = api.send(Method::GET, "/v1/expired-leases", None).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"entries": []})));
        api.advance(Harness::LEASE_TTL_MS);
        let answer = api.send(Method::GET, "/v1/expired-leases?limit=2&namespace=tenant", None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["entries"][0]["execution_id"], ids[0]);
        assert_eq!(answer.body["entries"][1]["execution_id"], ids[1]);
        assert_eq!(answer.body["entries"][1]["worker_instance_id"], "operator");
        let cursor = answer.body["next_cursor"].as_str().unwrap().replace('{', "%7B").replace('}', "%7D");
        let answer = api.send(Method::GET, &format!("/v1/expired-leases?cursor={cursor}"), None).await;
        assert_eq!(answer.body["entries"].as_array().unwrap().len(), 1);
        assert_eq!(answer.body["entries"][0]["execution_id"], ids[2]);
        assert!(answer.body.get("next_cursor").is_none());
        let answer = api.send(Method::GET, "/v1/expired-leases?namespace=other", None).await;
        assert_eq!(answer.body, json!({"entries": []}));
    }

    #[tokio::test]
    async fn a_bad_cursor_is_invalid_input() {
        let api = Harness::new().await;
        for query in ["cursor=x", "cursor=5:x", "cursor=x:%7Bfp:0%7D:x", "namespace=", "as_of=x", "limit=x"] {
            let answer = api.send(Method::GET, &format!("/v1/expired-leases?{query}"), None).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{query}");
            assert!(answer.error().starts_with("invalid_input: "), "{query}: {}", answer.body);
        }
    }
}

mod mark_lease_expired_if_due {
    use super::*;

    #[tokio::test]
    async fn a_lease_is_marked_once_it_ran_out() {
        let api = Harness::new().await;
        let satisfied = |reason: &str| json!({"AlreadySatisfied": {"reason": reason}});
        let id = api.create("mail").await;
        let mark = async |id: &str| -> Value { api.post(id, "mark-expired", json!({})).await.body };
        assert_eq!(mark(&id).await, satisfied("not_active"));
        api.lease(&id).await;
        assert_eq!(mark(&id).await, satisfied("not_yet_expired"));
        api.advance(Harness::LEASE_TTL_MS);
        assert_eq!(mark(&id).await, json!("MarkedExpired"));
        assert_eq!(mark(&id).await, satisfied("already_expired"));
        assert_eq!(mark(Harness::UNKNOWN).await, satisfied("execution_not_found"));
    }
}

mod unblock_execution {
    use super::*;

    #[tokio::test]
    async fn an_execution_that_was_put_aside_comes_back() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.post(&id, "unblock", json!({})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "execution_not_eligible"));
        api.post(&id, "block", json!({"reason": "paused_by_operator"})).await;
        let answer = api.post(&id, "unblock", json!({"expected_reason": "waiting_for_budget"})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "execution_not_eligible"));
        let answer = api.post(&id, "unblock", json!({"expected_reason": "lunch"})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::BAD_REQUEST, "invalid_blocking_reason: lunch"));
        let answer = api.post(&id, "unblock", json!({"expected_reason": "paused_by_operator"})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"Unblocked": {"execution_id": id, "public_state": "waiting"}}));
    }
}

mod wait_children {
    use super::*;

    #[tokio::test]
    async fn without_children_the_attempt_can_go_on_at_once() {
        let api = Harness::new().await;
        for proof in ["handle", "fence"] {
            let id = api.create("mail").await;
            let lease = api.lease(&id).await;
            let answer = api.post(&id, "wait-children", json!({proof: lease[proof]})).await;
            assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
            assert_eq!(answer.body, json!({"Delayed": {"execution_id": id, "public_state": "resumable"}}));
        }
    }

    #[tokio::test]
    async fn without_a_proof_nothing_is_given_back() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        api.lease(&id).await;
        let answer = api.post(&id, "wait-children", json!({})).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("fence_required: "), "{}", answer.body);
        assert_eq!(api.state(&id).await, "active");
    }
}

mod revoke_lease {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_lease_is_taken_away_and_its_worker_is_told() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        let path = format!("/v1/executions/{id}/revoke-lease");
        let answer = api.send(Method::POST, &path, None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"Revoked": {"lease_id": lease["lease_id"], "lease_epoch": 1}}));
        assert_eq!(api.fields(&id, "lease_revoke_reason").await, json!({"lease_revoke_reason": "operator_revoke"}));
        let answer = api.send(Method::POST, &path, None).await;
        assert_eq!(answer.body, json!({"AlreadySatisfied": {"reason": "already_revoked"}}));
        let answer = api.post(&id, "complete", json!({"handle": lease["handle"]})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "already_satisfied"));
        assert_eq!(answer.body["code"], "lease_revoked");
    }

    #[tokio::test]
    async fn only_the_expected_lease_is_taken_away() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let path = "revoke-lease";
        let answer = api.post(&id, path, json!({})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "execution_not_active"));
        api.lease(&id).await;
        let other = "00000000-0000-0000-0000-000000000001";
        let answer = api.post(&id, path, json!({"expected_lease_id": other})).await;
        assert_eq!((answer.status, answer.body["code"].as_str()), (StatusCode::CONFLICT, Some("stale_lease")));
        let answer = api.post(&id, path, json!({"worker_instance_id": "somebody"})).await;
        assert_eq!(answer.body, json!({"AlreadySatisfied": {"reason": "different_worker_instance_id"}}));
        let answer = api.post(&id, path, json!({"expected_lease_id": "x"})).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("invalid_input: expected_lease_id"), "{}", answer.body);
        assert_eq!(api.fields(&id, "lease_revoked_at").await, json!({"lease_revoked_at": null}));
    }
}
