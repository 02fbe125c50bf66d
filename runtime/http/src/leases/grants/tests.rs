//! Tests of routes, with a module for each operation.

use crate::testing::{Harness, json, plain};
use axum::http::{Method, StatusCode};

mod claim_execution {
    use super::*;

    #[tokio::test]
    async fn a_promised_execution_is_claimed() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        api.post(&id, "claim-grant", Harness::grant_body("mail")).await;
        let mut body = Harness::claim_body("mail");
        body["lease_id"] = json!("00000000-0000-0000-0000-00000000000a");
        body["expected_attempt_index"] = json!(0);
        let answer = api.post(&id, "claim", body).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let lease = &answer.body["Claimed"];
        assert_eq!(lease["execution_id"], id);
        assert_eq!(lease["kind"], "fresh");
        assert_eq!(lease["lease_id"], "00000000-0000-0000-0000-00000000000a");
        assert_eq!(lease["attempt_index"], 0);
        assert_eq!(lease["attempt_type"], "initial");
        assert_eq!(lease["lease_expires_at"], api.now() + Harness::LEASE_TTL_MS);
        let answer = api.post(&id, "complete", json!({"handle": lease["handle"]})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
    }

    #[tokio::test]
    async fn without_the_promise_there_is_no_claim() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.post(&id, "claim", Harness::claim_body("mail")).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "invalid_claim_grant"));
        assert_eq!(answer.body["kind"], "contention");
        assert_eq!(answer.body["retryable"], true);
        api.post(&id, "claim-grant", Harness::grant_body("mail")).await;
        for (field, value, status, error) in [
            ("worker_instance_id", json!("other"), 409, "invalid_claim_grant"),
            ("expected_attempt_index", json!(4), 409, "execution_not_leaseable"),
            ("lease_ttl_ms", json!(0), 400, "invalid_input: lease_ttl_ms: must be from 1 to 2073600000, but is 0"),
            (
                "attempt_id",
                json!("x"),
                400,
                "invalid_input: attempt_id: attempt id \"x\" is not a hyphenated lower-case uuid",
            ),
        ] {
            let mut body = Harness::claim_body("mail");
            body[field] = value;
            let answer = api.post(&id, "claim", body).await;
            assert_eq!((answer.status.as_u16(), answer.error()), (status, error));
            assert_eq!(api.state(&id).await, "waiting");
        }
        api.advance(5001);
        let answer = api.post(&id, "claim", Harness::claim_body("mail")).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "claim_grant_expired"));
    }
}

mod claim_for_worker {
    use super::*;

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
            ("grant_ttl_ms", json!(0), "invalid_input: grant_ttl_ms: must be from 1 to 60000, but is 0"),
            ("grant_ttl_ms", json!(60_001), "invalid_input: grant_ttl_ms: must be from 1 to 60000, but is 60001"),
            ("lane_id", json!(null), "invalid_input: lane_id: missing"),
            ("lane_id", json!("x".repeat(65)), "invalid_input: lane_id: lane id has 65 bytes, at most 64 are allowed"),
            (
                "worker_instance_id",
                json!("a b"),
                "invalid_input: worker_instance_id: must not contain whitespace or a control character",
            ),
            ("capabilities", json!(["a b"]), "invalid_input: worker capabilities: control_or_whitespace"),
        ] {
            let mut body = good.clone();
            body[field] = value;
            let answer = api.send(Method::POST, PATH, Some(body)).await;
            assert_eq!((answer.status, answer.error()), (StatusCode::BAD_REQUEST, error));
        }
        let answer = api.send(Method::POST, "/v1/workers/a%20b/claim", Some(good.clone())).await;
        assert_eq!(answer.error(), "invalid_input: worker_id: must not contain whitespace or a control character");
        assert_eq!(api.send(Method::POST, PATH, Some(good)).await.status, StatusCode::OK);
    }
}

mod claim_resumed_execution {
    use super::*;

    #[tokio::test]
    async fn an_interrupted_attempt_goes_on_under_a_new_lease() {
        let api = Harness::new().await;
        let id = api.interrupted("mail").await;
        api.post(&id, "claim-grant", Harness::grant_body("mail")).await;
        let answer = api.post(&id, "claim-resumed", Harness::claim_body("mail")).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let lease = &answer.body["Claimed"];
        assert_eq!(lease["kind"], "resumed");
        assert_eq!(lease["attempt_index"], 0);
        assert_eq!(lease["lease_epoch"], 2);
    }
}

mod issue_claim_grant {
    use super::*;

    #[tokio::test]
    async fn one_worker_is_promised_the_execution() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.post(&id, "claim-grant", Harness::grant_body("mail")).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let granted = json!({"execution_id": id, "expires_at_ms": api.now() + 5000});
        assert_eq!(answer.body, json!({"Granted": granted}));
        let answer = api.post(&id, "claim-grant", Harness::grant_body("mail")).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "already_satisfied"));
        assert_eq!(answer.body["code"], "grant_already_exists");
    }

    #[tokio::test]
    async fn each_obstacle_is_named_and_nothing_is_promised() {
        let api = Harness::new().await;
        let policy = json!({"routing_requirements": {"required_capabilities": ["gpu", "cuda"]}});
        let id = api.create_with("mail", json!({"policy": policy})).await;
        for (field, value, status, error) in [
            ("grant_ttl_ms", json!(0), 400, "invalid_input: grant_ttl_ms: must be from 1 to 60000, but is 0"),
            ("grant_ttl_ms", json!(60_001), 400, "invalid_input: grant_ttl_ms: must be from 1 to 60000, but is 60001"),
            ("lane_id", json!(""), 400, "invalid_input: lane_id: lane id is empty"),
            ("lane_id", json!("post"), 409, "execution_not_in_eligible_set"),
            (
                "worker_id",
                json!("a b"),
                400,
                "invalid_input: worker_id: must not contain whitespace or a control character",
            ),
            ("worker_instance_id", json!(""), 400, "invalid_input: worker_instance_id: worker instance id is empty"),
            ("worker_capabilities", json!(["a,b"]), 400, "invalid_input: worker capabilities: comma_in_token"),
            ("worker_capabilities", json!(["cpu"]), 400, "capability_mismatch: cuda,gpu"),
            (
                "capability_hash",
                json!("x".repeat(257)),
                400,
                "invalid_input: capability_hash: 257 bytes, at most 256 are allowed",
            ),
        ] {
            let mut body = Harness::grant_body("mail");
            body[field] = value;
            let answer = api.post(&id, "claim-grant", body).await;
            assert_eq!((answer.status.as_u16(), answer.error()), (status, error), "{}", answer.body);
        }
        let mut body = Harness::grant_body("mail");
        body["worker_capabilities"] = json!(["gpu", "cuda", "cpu"]);
        assert_eq!(api.post(&id, "claim-grant", body).await.status, StatusCode::OK);
    }
}

mod issue_grant_and_claim {
    use super::*;

    #[tokio::test]
    async fn an_operator_takes_what_no_worker_fits() {
        let api = Harness::new().await;
        let policy = json!({"routing_requirements": {"required_capabilities": ["gpu"]}});
        let id = api.create_with("mail", json!({"policy": policy})).await;
        let body = json!({"lane_id": "mail", "lease_duration_ms": 1000});
        let answer = api.post(&id, "operator-claim", body.clone()).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["Claimed"]["worker_instance_id"], "operator");
        assert_eq!(answer.body["Claimed"]["lease_epoch"], 1);
        let answer = api.post(&id, "operator-claim", body).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "execution_not_eligible"));
    }

    #[tokio::test]
    async fn bad_arguments_take_nothing() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        for (body, status, error) in [
            (
                json!({"lane_id": "mail", "lease_duration_ms": 0}),
                400,
                "invalid_input: lease_duration_ms: must be from 1 to 2073600000, but is 0",
            ),
            (json!({"lane_id": "post", "lease_duration_ms": 9}), 409, "execution_not_in_eligible_set"),
            (json!({"lane_id": "ü", "lease_duration_ms": 9}), 400, "invalid_input: lane_id: "),
        ] {
            let answer = api.post(&id, "operator-claim", body).await;
            assert_eq!(answer.status.as_u16(), status, "{}", answer.body);
            assert!(answer.error().starts_with(error), "{}", answer.body);
            assert_eq!(api.state(&id).await, "waiting");
        }
    }
}

mod scan_eligible_executions {
    use super::*;

    #[tokio::test]
    async fn the_highest_priority_comes_first() {
        let api = Harness::new().await;
        let low = api.create_with("a lane", json!({"partition_id": 3})).await;
        let high = api.create_with("a lane", json!({"partition_id": 3, "priority": 9})).await;
        api.create_with("other", json!({"partition_id": 3})).await;
        let path = "/v1/partitions/3/lanes/a%20lane/eligible";
        let answer = api.send(Method::GET, path, None).await;
        assert_eq!(
            (answer.status, answer.body),
            (StatusCode::OK, json!({"executions": [high, low], "ids": [plain(&high), plain(&low)]}))
        );
        let answer = api.send(Method::GET, &format!("{path}?limit=1"), None).await;
        assert_eq!(answer.body, json!({"executions": [high], "ids": [plain(&high)]}));
        let answer = api.send(Method::GET, &format!("{path}?limit=0"), None).await;
        assert_eq!(answer.body, json!({"executions": [], "ids": []}));
    }

    #[tokio::test]
    async fn a_bad_place_is_invalid_input() {
        let api = Harness::new().await;
        for path in ["x/lanes/mail", "4/lanes/mail", "0/lanes/%C3%BC"] {
            let answer = api.send(Method::GET, &format!("/v1/partitions/{path}/eligible"), None).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{path}");
            assert!(answer.error().starts_with("invalid_input: "), "{path}: {}", answer.body);
        }
    }
}

mod issue_reclaim_grant {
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

mod reclaim_execution {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_promised_execution_is_reclaimed_under_a_new_attempt() {
        let api = Harness::new().await;
        let id = api.lost("mail", json!({})).await;
        let answer = api.post(&id, "reclaim-claim", Harness::claim_body("mail")).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!("GrantNotFound")));
        api.post(&id, "reclaim", Harness::grant_body("mail")).await;
        let answer = api.post(&id, "reclaim-claim", Harness::claim_body("mail")).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let lease = &answer.body["Claimed"];
        assert_eq!(lease["kind"], "reclaimed");
        assert_eq!(lease["attempt_type"], "reclaim");
        assert_eq!(lease["attempt_index"], 1);
        let answer = api.post(&id, "reclaim-claim", Harness::claim_body("mail")).await;
        let outcome = json!({"execution_id": id, "detail": "execution_not_reclaimable"});
        assert_eq!(answer.body, json!({"NotReclaimable": outcome}));
    }

    #[tokio::test]
    async fn the_cap_of_the_caller_counts_where_no_policy_says_one() {
        let api = Harness::new().await;
        let id = api.lost("mail", json!({})).await;
        api.post(&id, "reclaim", Harness::grant_body("mail")).await;
        let mut body = Harness::claim_body("mail");
        body["max_reclaim_count"] = json!(0);
        let answer = api.post(&id, "reclaim-claim", body).await;
        assert_eq!(answer.body, json!({"ReclaimCapExceeded": {"execution_id": id, "reclaim_count": 0}}));
        assert_eq!(api.state(&id).await, "failed");
    }

    #[tokio::test]
    async fn an_unknown_execution_and_bad_ids_are_refused() {
        let api = Harness::new().await;
        let answer = api.post(Harness::UNKNOWN, "reclaim-claim", Harness::claim_body("mail")).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
        let mut body = Harness::claim_body("mail");
        body["lease_id"] = json!("X");
        let answer = api.post(Harness::UNKNOWN, "reclaim-claim", body).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("invalid_input: lease_id"), "{}", answer.body);
    }
}
