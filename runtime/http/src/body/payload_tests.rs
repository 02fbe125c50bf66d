//! JSON in and out of every route with a payload.

use crate::testing::{Answer, Harness, base64, json};
use axum::http::{Method, StatusCode};

/// Each would change on a trip through parsed values, or could pass for base64 or for nothing.
const TEXTS: [&str; 3] = [r#"{"z": 18446744073709551617, "a": [0.10000000000000000001, 1E2]}"#, r#""YQ==""#, "null"];

async fn claim(api: &Harness, payload_json: Option<bool>) -> Answer {
    let body = json!({
        "worker_instance_id": "w", "lanes": ["default"], "credits": 1, "lease_ttl_ms": 1000,
        "payload_json": payload_json,
    });
    api.send(Method::POST, "/v1/workers/w/claim", Some(body)).await
}

fn carries(answer: &Answer, text: &str) -> bool {
    let raw = String::from_utf8_lossy(&answer.bytes);
    raw.contains(&format!(r#""payload_json":{text}"#)) && raw.contains(&base64(text.as_bytes()))
}

#[tokio::test]
async fn payloads_and_results_keep_their_text() {
    let api = Harness::new().await;
    for text in TEXTS {
        for (path, body) in [
            ("/v1/executions", r#"{"kind": "k", "payload": @}"#),
            ("/v1/executions/bulk", r#"{"executions": [{"kind": "k", "payload": @, "now": 1}]}"#),
            ("/v1/flows", r#"{"kind": "f", "members": [{"name": "a", "kind": "k", "payload": @}]}"#),
        ] {
            assert!(api.post_bytes(path, &[], body.replace('@', text)).await.status.is_success());
            let claimed = claim(&api, None).await;
            assert!(carries(&claimed, text), "{path}: {:?}", claimed.bytes);
            let task = &claimed.body["tasks"][0];
            let id = task["id"].as_str().unwrap();
            let body = format!(r#"{{"handle": {}, "result": {text}}}"#, task["handle"]);
            api.post_bytes(&format!("/v1/executions/{id}/complete"), &[], body).await;
            assert_eq!(api.result(id).await, text);
        }
    }
}

#[tokio::test]
async fn a_signal_takes_json_and_still_reads_a_string_as_base64() {
    let api = Harness::new().await;
    api.seed().await;
    for (field, sent, stored) in
        [("payload", TEXTS[0], TEXTS[0]), ("payload", r#""NDI=""#, "42"), ("payload_json", TEXTS[1], TEXTS[1])]
    {
        let waiting = api.suspended("mail").await;
        let body = waiting.signal("paid").to_string().replacen('{', &format!(r#"{{"{field}": {sent},"#), 1);
        api.post_bytes(&format!("/v1/executions/{}/signal", waiting.id), &[], body).await;
        let read = api.send(Method::GET, &format!("/v1/executions/{}/suspension", waiting.id), None).await;
        assert!(carries(&read, stored), "{:?}", read.bytes);
    }
}

#[tokio::test]
async fn a_task_has_only_base64_on_request_or_if_its_json_could_break_a_parser() {
    let api = Harness::new().await;
    let deep = "[".repeat(49) + &"]".repeat(49);
    for (text, wanted) in
        [("1", false), (&deep, true), ("1e999", true), (r#""\ud83d""#, true), ("1}]", true), ("", true)]
    {
        api.create_with("default", json!({"input_payload": base64(text.as_bytes())})).await;
        let task = &claim(&api, Some(wanted)).await.body["tasks"][0];
        assert_eq!((&task["payload"], task.get("payload_json")), (&json!(base64(text.as_bytes())), None));
    }
}

#[tokio::test]
async fn both_forms_at_once_are_refused() {
    let api = Harness::new().await;
    let answer = api.try_create("mail", json!({"payload": 1, "input_payload": "YQ=="})).await;
    assert_eq!(answer.error(), "invalid_input: payload and input_payload: give only one of them");
    let answer = api.try_create("mail", json!({"payload": null, "input_payload": "YQ=="})).await;
    assert_eq!(answer.status, StatusCode::CREATED);
}
