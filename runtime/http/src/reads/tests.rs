//! Tests of routes, with a module for each operation.

use crate::testing::{Harness, base64, json, plain};
use axum::http::{Method, StatusCode};

mod describe_execution {
    use super::*;

    #[tokio::test]
    async fn a_running_execution_shows_its_attempt_and_its_lease() {
        let api = Harness::new().await;
        let id = api.create_with("mail", json!({"tags": {"team.owner": "mail"}})).await;
        let lease = api.lease(&id).await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/snapshot"), None).await;
        assert_eq!(answer.status, StatusCode::OK);
        assert_eq!(answer.body["public_state"], "active");
        assert_eq!(answer.body["tags"], json!({"team.owner": "mail"}));
        assert_eq!(answer.body["total_attempt_count"], 1);
        assert_eq!(answer.body["current_attempt"]["attempt_id"], lease["attempt_id"]);
        assert_eq!(answer.body["current_lease"]["lease_id"], lease["lease_id"]);
        assert_eq!(answer.body["current_lease"]["expires_at"], lease["lease_expires_at"]);
    }

    #[tokio::test]
    async fn an_unknown_execution_is_not_found() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{}/snapshot", Harness::UNKNOWN), None).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
    }
}

mod get_execution_namespace {
    use super::*;

    #[tokio::test]
    async fn an_execution_has_one_and_an_unknown_one_has_none() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/namespace"), None).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"namespace": "tenant"})));
        let answer = api.send(Method::GET, &format!("/v1/executions/{}/namespace", Harness::UNKNOWN), None).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
    }
}

mod get_execution_result {
    use super::*;

    #[tokio::test]
    async fn a_result_comes_back_as_it_was_given() {
        let api = Harness::new().await;
        let large = vec![0xfe_u8; 100_000];
        for result in [&b""[..], b"\0\xffdone", &large] {
            let id = api.create("mail").await;
            let lease = api.lease(&id).await;
            let body = json!({"handle": lease["handle"], "result_payload": base64(result)});
            assert_eq!(api.post(&id, "complete", body).await.status, StatusCode::OK);
            let answer = api.send(Method::GET, &format!("/v1/executions/{id}/result"), None).await;
            assert_eq!(answer.status, StatusCode::OK);
            assert_eq!(answer.header("content-type"), Some("application/octet-stream"));
            assert_eq!(answer.bytes, result);
        }
    }

    #[tokio::test]
    async fn without_a_result_there_is_none() {
        let api = Harness::new().await;
        let ended = api.completed("mail").await;
        let waiting = api.create("mail").await;
        for id in [ended.as_str(), &waiting, Harness::UNKNOWN] {
            let answer = api.send(Method::GET, &format!("/v1/executions/{id}/result"), None).await;
            assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "result_not_found"));
        }
    }
}

mod list_attempts {
    use super::*;

    #[tokio::test]
    async fn attempts_are_paged_by_index() {
        let api = Harness::new().await;
        let policy = json!({"retry_policy": {"max_retries": 3, "backoff": {"type": "fixed", "delay_ms": 10}}});
        let id = api.create_with("mail", json!({"policy": policy})).await;
        for _ in 0..2 {
            let lease = api.lease(&id).await;
            let fail = json!({"handle": lease["handle"], "failure_reason": "broken", "failure_class": "transient"});
            let answer = api.post(&id, "fail", fail).await;
            assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
            api.advance(10);
            assert_eq!(api.post(&id, "promote", json!({})).await.body, json!("Promoted"));
        }
        api.lease(&id).await;

        let path = format!("/v1/executions/{id}/attempts");
        let answer = api.send(Method::GET, &format!("{path}?limit=2"), None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["attempts"][0]["attempt_index"], 0);
        assert_eq!(answer.body["attempts"][0]["attempt_type"], "initial");
        assert_eq!(answer.body["attempts"][0]["lifecycle"], "ended_failure");
        assert_eq!(answer.body["attempts"][0]["failure_reason"], "broken");
        assert_eq!(answer.body["attempts"][1]["attempt_type"], "retry");
        assert_eq!(answer.body["next_cursor"], 1);
        let answer = api.send(Method::GET, &format!("{path}?limit=2&cursor=1"), None).await;
        assert_eq!(answer.body["attempts"].as_array().unwrap().len(), 1);
        assert_eq!(answer.body["attempts"][0]["lifecycle"], "started");
        assert!(answer.body.get("next_cursor").is_none());
    }

    #[tokio::test]
    async fn an_unknown_execution_and_a_bad_cursor_are_refused() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/attempts"), None).await;
        assert_eq!(answer.body, json!({"attempts": []}));
        let answer = api.send(Method::GET, &format!("/v1/executions/{}/attempts", Harness::UNKNOWN), None).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/attempts?cursor=x"), None).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.error().starts_with("invalid_input: cursor: "), "{}", answer.body);
    }
}

mod list_lanes {
    use super::*;

    #[tokio::test]
    async fn lanes_are_paged_by_name() {
        let api = Harness::new().await;
        for lane in ["post", "mail", "a lane", "mail"] {
            api.create(lane).await;
        }
        let answer = api.send(Method::GET, "/v1/lanes", None).await;
        assert_eq!(answer.body, json!({"lanes": ["a lane", "mail", "post"]}));
        let answer = api.send(Method::GET, "/v1/lanes?limit=2", None).await;
        assert_eq!(answer.body, json!({"lanes": ["a lane", "mail"], "next_cursor": "mail"}));
        let answer = api.send(Method::GET, "/v1/lanes?limit=2&cursor=mail", None).await;
        assert_eq!(answer.body, json!({"lanes": ["post"]}));
    }

    #[tokio::test]
    async fn a_cursor_that_is_no_lane_is_invalid_input() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, "/v1/lanes?cursor=", None).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert_eq!(answer.error(), "invalid_input: cursor: lane id is empty");
    }
}

mod read_current_attempt_index {
    use super::*;

    #[tokio::test]
    async fn it_is_zero_before_and_after_the_first_claim() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let path = format!("/v1/executions/{id}/current-attempt-index");
        assert_eq!(api.send(Method::GET, &path, None).await.body, json!({"current_attempt_index": 0}));
        api.lease(&id).await;
        assert_eq!(api.send(Method::GET, &path, None).await.body, json!({"current_attempt_index": 0}));
    }
}

mod read_exec_core_fields {
    use super::*;

    #[tokio::test]
    async fn known_fields_have_values_and_others_are_null() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let fields = api.fields(&id, "lane_id,public_state,started_at,no_such_field").await;
        assert_eq!(
            fields,
            json!({"lane_id": "mail", "public_state": "waiting", "started_at": null, "no_such_field": null})
        );
        assert_eq!(api.fields(&id, "").await, json!({}));
        assert_eq!(api.fields(Harness::UNKNOWN, "lane_id").await, json!({"lane_id": null}));
    }

    #[tokio::test]
    async fn too_many_names_and_another_partition_are_invalid_input() {
        let api = Harness::new().await;
        let id = api.create_with("mail", json!({"partition_id": 1})).await;
        let names = vec!["x"; 65].join(",");
        for query in [format!("names={names}"), "names=lane_id&partition=2".to_owned(), String::new()] {
            let answer = api.send(Method::GET, &format!("/v1/executions/{id}/fields?{query}"), None).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{query}");
            assert!(answer.error().starts_with("invalid_input: "), "{}", answer.body);
        }
    }
}

mod read_execution_context {
    use super::*;

    #[tokio::test]
    async fn it_is_what_the_execution_was_created_with() {
        let api = Harness::new().await;
        let more = json!({"input_payload": base64(b"\0payload\xff"), "tags": {"team.owner": "mail"}});
        let id = api.create_with("mail", more).await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/context"), None).await;
        assert_eq!(answer.status, StatusCode::OK);
        assert_eq!(
            answer.body,
            json!({
                "input_payload": base64(b"\0payload\xff"),
                "execution_kind": "send",
                "tags": {"team.owner": "mail"},
            })
        );
    }
}

mod read_execution_state {
    use super::*;

    #[tokio::test]
    async fn the_state_is_a_string() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/state"), None).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!("waiting")));
    }

    #[tokio::test]
    async fn an_unknown_execution_has_none() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{}/state", Harness::UNKNOWN), None).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
    }
}

mod read_execution_info {
    use super::*;

    #[tokio::test]
    async fn a_new_execution_shows_what_it_is() {
        let api = Harness::new().await;
        let id = api.create_with("mail", json!({"priority": 5})).await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}"), None).await;
        assert_eq!(answer.status, StatusCode::OK);
        assert_eq!(
            answer.body,
            json!({
                "execution_id": id,
                "id": plain(&id),
                "created_at_ms": api.now(), "started_at_ms": null, "completed_at_ms": null, "delay_until": null,
                "times": {"created_at": "2023-11-14T22:13:20.000Z"},
                "reason": null, "failure_reason": null, "cancellation_reason": null, "progress": null,
                "namespace": "tenant",
                "lane_id": "mail",
                "priority": 5,
                "execution_kind": "send",
                "state_vector": {
                    "lifecycle_phase": "runnable",
                    "ownership_state": "unowned",
                    "eligibility_state": "eligible_now",
                    "blocking_reason": "waiting_for_worker",
                    "terminal_outcome": "none",
                    "attempt_state": "pending_first_attempt",
                },
                "public_state": "waiting",
                "created_at": api.now().to_string(),
                "current_attempt_index": 0,
                "flow_id": null,
                "blocking_detail": "",
            })
        );
    }

    #[tokio::test]
    async fn an_unknown_execution_is_not_found() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, &format!("/v1/executions/{}", Harness::UNKNOWN), None).await;
        assert_eq!(answer.status, StatusCode::NOT_FOUND);
        assert_eq!(
            answer.body,
            json!({
                "error": "execution_not_found",
                "code": "execution_not_found",
                "message": "no such execution",
            })
        );
    }

    #[tokio::test]
    async fn progress_with_a_cause_is_explained_and_leaves_the_message() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let handle = &api.lease(&id).await["handle"];
        api.post(&id, "progress", json!({"handle": handle, "message": "page 4"})).await;
        for (report, detail) in [("no key", json!("it waits for its worker's codec: no key")), ("", json!(null))] {
            api.post(&id, "progress", json!({"handle": handle, "cause": "codec_failing", "message": report})).await;
            let explained = api.send(Method::GET, &format!("/v1/executions/{id}/explain"), None).await.body;
            assert_eq!(explained["blockers"][0]["detail"], detail);
            assert_eq!(api.info(&id).await["progress"]["message"], "page 4");
        }
        let refused = api.post(&id, "progress", json!({"handle": handle, "cause": "tired"})).await;
        assert_eq!(refused.error(), "invalid_input: cause: must be codec_failing, or left out");
    }

    #[tokio::test]
    async fn progress_failure_and_times_stand_in_the_main_answer() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let handle = &api.lease(&id).await["handle"];
        api.post(&id, "progress", json!({"handle": handle, "percent": 40, "message": "page 4"})).await;
        let progress = &api.info(&id).await["progress"];
        assert_eq!((&progress["percent"], &progress["message"]), (&json!(40), &json!("page 4")));
        api.advance(5);
        api.post(&id, "fail", json!({"handle": handle, "failure_class": "permanent", "failure_reason": "no ink"}))
            .await;
        let (info, snapshot) = (api.info(&id).await, api.snapshot(&id).await);
        assert_eq!(info["failure_reason"], "no ink");
        assert_eq!(info["times"]["completed_at"], "2023-11-14T22:13:20.005Z");
        assert_eq!([&info["times"]["created_at"], &snapshot["times"]["created_at"]], ["2023-11-14T22:13:20.000Z"; 2]);
        assert_eq!(info["created_at_ms"], snapshot["created_at"]);
    }
}

mod read_total_attempt_count {
    use super::*;

    #[tokio::test]
    async fn it_counts_claims_of_new_attempts() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let path = format!("/v1/executions/{id}/total-attempt-count");
        assert_eq!(api.send(Method::GET, &path, None).await.body, json!({"total_attempt_count": 0}));
        api.lease(&id).await;
        assert_eq!(api.send(Method::GET, &path, None).await.body, json!({"total_attempt_count": 1}));
    }
}
