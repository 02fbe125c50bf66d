//! Tests of routes, with a module for each operation.

use crate::testing::{Harness, json};
use axum::http::{Method, StatusCode};

mod change_priority {
    use super::*;

    #[tokio::test]
    async fn a_waiting_execution_takes_a_priority_within_bounds() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let path = format!("/v1/executions/{id}/priority");
        let answer = api.send(Method::PUT, &path, Some(json!({"priority": 7}))).await;
        assert_eq!(answer.body, json!({"Changed": {"execution_id": id, "priority": 7}}));
        for asked in [10_000, -5] {
            let answer = api.send(Method::PUT, &path, Some(json!({"new_priority": asked}))).await;
            assert!(answer.error().contains("0 to 9000"), "{}", answer.body);
        }
        assert_eq!(api.info(&id).await["priority"], 7);
    }

    #[tokio::test]
    async fn a_missing_execution_and_a_missing_number_are_told_apart() {
        let api = Harness::new().await;
        let path = format!("/v1/executions/{}/priority", Harness::UNKNOWN);
        let answer = api.send(Method::PUT, &path, Some(json!({"new_priority": 7}))).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
        let answer = api.send(Method::PUT, &path, Some(json!({}))).await;
        assert_eq!(answer.status, StatusCode::UNPROCESSABLE_ENTITY);
        assert!(answer.error().starts_with("invalid JSON: "), "{}", answer.body);
    }
}

mod expire_execution {
    use super::*;

    #[tokio::test]
    async fn a_deadline_ends_the_execution_when_it_is_due() {
        let api = Harness::new().await;
        let at = api.now() + 1000;
        let id = api.create_with("mail", json!({"execution_deadline_at": at})).await;
        let expire = json!({"phase": "execution_deadline"});
        assert_eq!(api.post(&id, "expire", expire.clone()).await.body, json!("NotYetDue"));
        assert_eq!(api.post(&id, "expire", json!({"phase": "attempt_timeout"})).await.body, json!("NotArmed"));
        api.advance(1000);
        assert_eq!(api.post(&id, "expire", expire.clone()).await.body, json!("Expired"));
        assert_eq!(api.state(&id).await, "expired");
        assert_eq!(api.post(&id, "expire", expire.clone()).await.body, json!("AlreadyTerminal"));
        assert_eq!(api.post(Harness::UNKNOWN, "expire", expire).await.body, json!("NotFoundCleaned"));
    }

    #[tokio::test]
    async fn an_unknown_phase_is_invalid_input() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.post(&id, "expire", json!({"phase": "suspension"})).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("invalid_input: phase"), "{}", answer.body);
    }
}

mod get_execution_tag {
    use super::*;

    #[tokio::test]
    async fn a_tag_given_at_creation_is_read() {
        let api = Harness::new().await;
        let id = api.create_with("mail", json!({"tags": {"team.owner": "mail"}})).await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/tags/team.owner"), None).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"key": "team.owner", "value": "mail"})));
    }

    #[tokio::test]
    async fn a_tag_that_is_not_there_is_not_found() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        for id in [id.as_str(), Harness::UNKNOWN] {
            let answer = api.send(Method::GET, &format!("/v1/executions/{id}/tags/team.owner"), None).await;
            assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "tag_not_found"));
        }
    }
}

mod progress {
    use super::*;

    #[tokio::test]
    async fn what_is_not_given_stays_as_it_was() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        let answer =
            api.post(&id, "progress", json!({"handle": lease["handle"], "percent": 40, "message": "half"})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["ProgressUpdated"]["updated_at"], api.now());
        let answer = api.post(&id, "progress", json!({"fence": lease["fence"], "percent": 60})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let fields = api.fields(&id, "progress_pct,progress_message").await;
        assert_eq!(fields, json!({"progress_pct": "60", "progress_message": "half"}));
    }

    #[tokio::test]
    async fn bad_progress_is_refused() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        for (body, error) in [
            (json!({"percent": 5}), "fence_required: "),
            (json!({"fence": {"lease_epoch": 1}, "percent": 5}), "partial_fence_triple: "),
            (
                json!({"handle": lease["handle"], "percent": 101}),
                "invalid_input: percent: must be from 0 to 100, but is 101",
            ),
            (
                json!({"handle": lease["handle"], "percent": 256}),
                "invalid_input: percent: must be from 0 to 100, but is 256",
            ),
            (
                json!({"handle": lease["handle"], "percent": -1}),
                "invalid_input: percent: must be from 0 to 100, but is -1",
            ),
        ] {
            let answer = api.post(&id, "progress", body).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST);
            assert!(answer.error().starts_with(error), "{}", answer.body);
        }
        assert_eq!(api.fields(&id, "progress_pct").await, json!({"progress_pct": null}));
    }
}

mod replay_execution {
    use super::*;

    #[tokio::test]
    async fn an_ended_execution_waits_again() {
        let api = Harness::new().await;
        let id = api.completed("mail").await;
        let answer = api.send(Method::POST, &format!("/v1/executions/{id}/replay"), None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"Replayed": {"execution_id": id, "public_state": "waiting"}}));
    }
}

mod set_execution_tag {
    use super::*;

    #[tokio::test]
    async fn a_tag_is_set_and_set_again() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let path = format!("/v1/executions/{id}/tags/team.owner");
        for value in ["mail", "post", ""] {
            let answer = api.send(Method::PUT, &path, Some(json!({"value": value}))).await;
            assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
            assert_eq!(answer.body, json!({"TagSet": {"execution_id": id}}));
            let answer = api.send(Method::GET, &path, None).await;
            assert_eq!(answer.body, json!({"key": "team.owner", "value": value}));
        }
    }

    #[tokio::test]
    async fn a_bad_tag_changes_nothing() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let long = "x".repeat(1025);
        for (key, value, error) in [
            ("NoNamespace", "x", "invalid_tag_key: NoNamespace"),
            ("team.", "x", "invalid_tag_key: team."),
            ("team.owner", long.as_str(), "invalid_input: "),
            ("team.owner", "a\0b", "invalid_input: "),
        ] {
            let path = format!("/v1/executions/{id}/tags/{key}");
            let answer = api.send(Method::PUT, &path, Some(json!({"value": value}))).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{key}");
            assert!(answer.error().starts_with(error), "{}", answer.body);
        }
        assert_eq!(api.snapshot(&id).await["tags"], json!({}));
    }
}
