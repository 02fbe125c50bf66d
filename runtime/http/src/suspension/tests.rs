//! Tests of routes, with a module for each operation.

use crate::testing::{Harness, base64, json};
use axum::http::{Method, StatusCode};

mod close_waitpoint {
    use super::*;

    #[tokio::test]
    async fn a_pending_waitpoint_is_given_up() {
        let api = Harness::new().await;
        api.seed().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        let body = json!({"handle": lease["handle"], "waitpoint_key": "a", "expires_in_ms": 60_000});
        let pending = api.post(&id, "waitpoints", body).await.body["Created"]["waitpoint_id"].clone();
        let action = format!("waitpoints/{}/close", pending.as_str().unwrap());
        assert_eq!(api.post(&id, &action, json!({"because": "expiry"})).await.body, json!("NotYetDue"));
        let path = format!("/v1/executions/{id}/{action}");
        assert_eq!(api.send(Method::POST, &path, None).await.body, json!("Closed"));
        assert_eq!(api.send(Method::POST, &path, None).await.body, json!("AlreadyClosed"));
        assert_eq!(api.pending_waitpoints(&id).await, json!([]));
    }
}

mod create_waitpoint {
    use super::*;

    #[tokio::test]
    async fn a_worker_is_given_a_token_before_it_suspends() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        for proof in ["handle", "fence"] {
            let body = json!({proof: lease[proof], "waitpoint_key": "callback", "expires_in_ms": 1000});
            let answer = api.post(&id, "waitpoints", body).await;
            assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
            assert_eq!(answer.header("cache-control"), Some("no-store"));
            assert!(answer.body["Created"]["waitpoint_token"].as_str().unwrap().starts_with("k1:"));
        }
        assert_eq!(api.pending_waitpoints(&id).await.as_array().unwrap().len(), 2);
    }
}

mod expire_suspension {
    use super::*;

    #[tokio::test]
    async fn a_deadline_acts_once_it_is_reached_and_only_once() {
        let api = Harness::new().await;
        let more = json!({"timeout_at": api.now() + 500, "timeout_behavior": "cancel"});
        let waiting = api.suspended_as("mail", json!({}), more).await;
        let path = format!("/v1/executions/{}/expire-suspension", waiting.id);
        let expire = || api.send(Method::POST, &path, None);
        assert_eq!(expire().await.body, json!({"outcome": "not_yet_due"}));
        api.advance(500);
        let answer = expire().await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"outcome": "cancel"})));
        assert_eq!(api.state(&waiting.id).await, "cancelled");
        assert_eq!(expire().await.body, json!({"outcome": "not_suspended_cleaned"}));
    }

    #[tokio::test]
    async fn what_does_not_exist_is_an_outcome() {
        let api = Harness::new().await;
        for id in [Harness::UNKNOWN, "{fp:9}:00000000-0000-0000-0000-000000000001"] {
            let answer = api.send(Method::POST, &format!("/v1/executions/{id}/expire-suspension"), None).await;
            assert_eq!(answer.body, json!({"outcome": "not_found_cleaned"}));
        }
    }
}

mod list_pending_waitpoints {
    use super::*;

    #[tokio::test]
    async fn waitpoints_are_listed_without_their_tokens() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let path = format!("/v1/executions/{}/pending-waitpoints", waiting.id);
        let answer = api.send(Method::GET, &path, None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let entry = &answer.body["waitpoints"][0];
        assert_eq!((&entry["state"], &entry["waitpoint_key"]), (&json!("active"), &json!("approval")));
        assert_eq!((&entry["token_kid"], &entry["execution_id"]), (&json!("k1"), &json!(waiting.id)));
        let token = waiting.signal("x")["waitpoint_token"].as_str().unwrap().to_owned();
        assert!(!answer.body.to_string().contains(&token));
        assert!(token.contains(entry["token_fingerprint"].as_str().unwrap()));
    }

    #[tokio::test]
    async fn pages_follow_one_another() {
        let api = Harness::new().await;
        api.seed().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        for key in ["a", "b", "c"] {
            let body = json!({"handle": lease["handle"], "waitpoint_key": key, "expires_in_ms": 60_000});
            assert_eq!(api.post(&id, "waitpoints", body).await.status, StatusCode::CREATED);
        }
        let mut seen = Vec::new();
        let mut after = String::new();
        loop {
            let path = format!("/v1/executions/{id}/pending-waitpoints?limit=2{after}");
            let page = api.send(Method::GET, &path, None).await.body;
            seen.extend(page["waitpoints"].as_array().unwrap().iter().map(|entry| entry["waitpoint_id"].clone()));
            match page["next_cursor"].as_str() {
                Some(next) => after = format!("&after={next}"),
                None => break,
            }
        }
        assert_eq!(seen.len(), 3);
        assert!(seen.is_sorted_by_key(|id| id.as_str().unwrap().to_owned()));
    }
}

mod list_waitpoint_hmac_kids {
    use super::*;

    #[tokio::test]
    async fn keys_are_named_and_their_secrets_are_not() {
        let api = Harness::new().await;
        api.seed().await;
        let body = json!({"new_kid": "k2", "new_secret_hex": "ab".repeat(32)});
        api.send(Method::POST, "/v1/admin/rotate-waitpoint-secret", Some(body)).await;
        let answer = api.send(Method::GET, "/v1/admin/waitpoint-kids?partition=3", None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let verifying = json!([{"kid": "k1", "expires_at_ms": api.now() + 86_400_000}]);
        assert_eq!(answer.body, json!({"current_kid": "k2", "verifying": verifying}));
        let answer = api.send(Method::GET, "/v1/admin/waitpoint-kids?partition=4", None).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
    }
}

mod observe_signals {
    use super::*;

    #[tokio::test]
    async fn the_signals_that_resumed_an_attempt_are_shown_with_what_they_carry() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let body = json!({"handle": waiting.handle});
        assert_eq!(api.post(&waiting.id, "observe-signals", body.clone()).await.body, json!({"signals": []}));
        let large = vec![7; 4000];
        let mut signal = waiting.signal("approved");
        signal["payload"] = json!(base64(&large));
        signal["source_identity"] = json!("ann");
        assert_eq!(api.post(&waiting.id, "signal", signal).await.status, StatusCode::OK);
        let answer = api.post(&waiting.id, "observe-signals", body).await;
        let signals = answer.body["signals"].as_array().unwrap();
        assert_eq!(signals.len(), 1, "{}", answer.body);
        assert_eq!((&signals[0]["signal_name"], &signals[0]["source_identity"]), (&json!("approved"), &json!("ann")));
        assert_eq!(signals[0]["payload"], base64(&large));
    }

    #[tokio::test]
    async fn without_a_proof_nothing_is_shown() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let answer = api.post(&waiting.id, "observe-signals", json!({})).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("fence_required: "), "{}", answer.body);
    }
}

mod read_suspension {
    use super::*;

    #[tokio::test]
    async fn a_suspension_is_shown_with_what_resumed_it_and_without_its_tokens() {
        let api = Harness::new().await;
        let never = api.create("mail").await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{never}/suspension"), None).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "suspension_not_found"));

        let waiting = api.suspended("mail").await;
        let path = format!("/v1/executions/{}/suspension", waiting.id);
        let open = api.send(Method::GET, &path, None).await;
        assert_eq!(open.status, StatusCode::OK, "{}", open.body);
        assert_eq!((&open.body["closed"], &open.body["signals"]), (&json!(null), &json!([])));
        assert_eq!(api.post(&waiting.id, "signal", waiting.signal("approved")).await.status, StatusCode::OK);
        let closed = api.send(Method::GET, &path, None).await;
        assert_eq!(closed.body["closed"]["reason"], "resumed");
        assert_eq!(closed.body["signals"][0]["signal_name"], "approved");
        assert!(closed.body["signals"][0]["waitpoint_key"].is_string(), "{}", closed.body);
        assert!(!closed.body.to_string().contains("token"), "{}", closed.body);
    }
}

mod resume_execution {
    use super::*;

    #[tokio::test]
    async fn an_operator_lets_an_execution_go_on_once() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let path = format!("/v1/executions/{}/resume", waiting.id);
        let answer = api.send(Method::POST, &path, None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"Resumed": {"public_state": "resumable"}}));
        let answer = api.send(Method::POST, &path, None).await;
        assert_eq!(
            (answer.status, answer.body["code"].as_str()),
            (StatusCode::CONFLICT, Some("execution_not_suspended"))
        );
    }

    #[tokio::test]
    async fn it_may_go_on_later() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let answer = api.post(&waiting.id, "resume", json!({"trigger_type": "magic"})).await;
        assert_eq!(
            answer.error(),
            "invalid_input: trigger_type: magic is not a known trigger; use signal, operator or auto_resume"
        );
        let body = json!({"trigger_type": "operator", "resume_delay_ms": 500});
        let answer = api.post(&waiting.id, "resume", body).await;
        assert_eq!(answer.body, json!({"Resumed": {"public_state": "delayed"}}));
    }
}
