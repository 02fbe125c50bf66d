//! Tests of routes, with a module for each operation.

use crate::testing::{Harness, json};
use axum::http::{Method, StatusCode};

mod ping {
    use super::*;

    #[tokio::test]
    async fn a_store_that_answers_is_named() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, "/v1/ping", None).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"backend": "memory"})));
    }

    #[tokio::test]
    async fn a_store_that_is_gone_is_an_error_that_may_pass() {
        let api = Harness::new().await;
        api.break_store();
        let answer = api.send(Method::GET, "/v1/ping", None).await;
        assert_eq!(answer.status, StatusCode::INTERNAL_SERVER_ERROR);
        assert_eq!(answer.body["code"], "retry_exhausted");
        assert_eq!(answer.body["kind"], "contention");
        assert_eq!(answer.body["retryable"], true);
    }
}

mod prepare {
    use super::*;

    #[tokio::test]
    async fn a_running_engine_has_nothing_to_prepare() {
        let api = Harness::new().await;
        let answer = api.send(Method::POST, "/v1/admin/prepare", None).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!("NoOp")));
    }
}

mod server_time_ms {
    use super::*;

    #[tokio::test]
    async fn it_is_the_stores() {
        let api = Harness::new().await;
        let before = api.now();
        api.advance(250);
        let answer = api.send(Method::GET, "/v1/time", None).await;
        assert_eq!(answer.body, json!({"server_time_ms": before + 250}));
    }
}

mod shutdown_prepare {
    use super::*;

    #[tokio::test]
    async fn afterwards_nothing_new_is_taken() {
        let api = Harness::new().await;
        let answer = api.send(Method::POST, "/v1/admin/shutdown-prepare", None).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!("Ok")));
        let answer = api.try_create("mail", json!({})).await;
        assert_eq!(answer.status, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(answer.body["kind"], "partition_unavailable");
        assert_eq!(answer.body["retryable"], true);
        assert_eq!(answer.body["retry_after_ms"], 1000);
        assert_eq!(answer.header("retry-after"), Some("1"));
    }

    #[tokio::test]
    async fn a_grace_has_a_bound() {
        let api = Harness::new().await;
        let answer = api.send(Method::POST, "/v1/admin/shutdown-prepare", Some(json!({"grace_ms": 60_001}))).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert_eq!(answer.error(), "invalid_input: grace_ms: must be from 0 to 60000, but is 60001");
    }
}
