//! Holds and lanes.

use crate::cli::Server;
use crate::cli::http::HttpClient;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_hold_shows_its_reason() {
    let server = Server::start().await;
    let id = server.submit(&["mail"]).await;
    assert_eq!(server.json(&["hold", &id, "--reason", "[1] & \"audit\""]).await["outcome"], "held");
    assert!(server.run(&["inspect", &id]).await.data.contains("[1] & \"audit\""));
    for outcome in ["released", "not_held"] {
        assert!(server.run(&["release-hold", &id]).await.data.contains(outcome));
    }
    server.run(&["hold", "nonsense"]).await.says(1, "execution_id");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lane_of_any_name_is_counted() {
    let server = Server::start().await;
    for _ in 0..2 {
        server.submit(&["mail", "--lane", "a&b=/+%"]).await;
    }
    let lane = server.json(&["describe-lane", "a&b=/+%", "--limit", "1"]).await;
    assert_eq!((&lane["ready"], &lane["has_more"]), (&1.into(), &true.into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn held_work_is_listed_named_and_awaited_by_a_drain() {
    let server = Server::start().await;
    let id = server.submit(&["mail", "--lane", "night"]).await;
    server.submit(&["mail"]).await;
    server.json(&["hold", &id]).await;
    assert_eq!(server.json(&["search", "--held"]).await["items"].as_array().unwrap().len(), 1);
    server.run(&["reschedule", &id, "--in", "1h"]).await.says(1, "the execution is held");
    assert_eq!(server.json(&["lane", "drain", "night"]).await["open"], 1);
    let (drain, cancel) = (["lane", "drain", "night", "--wait"], ["cancel", &id]);
    assert_eq!(tokio::join!(server.json(&drain), server.json(&cancel)).0["open"], 0);
    server.run(&["priority", &id, "1"]).await.says(1, "the execution is cancelled");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flow_shows_a_hold_without_a_reason() {
    let server = Server::start().await;
    let client = server.node.client();
    let flow = client.flow("deploy").node("build", client.submit("build", "")).send().await.unwrap();
    server.json(&["hold", &flow.members["build"].to_string()]).await;
    let shown = server.run(&["flow", "show", &flow.flow_id.to_string()]).await.data;
    assert!(shown.contains("build  waiting  (held)"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slot_that_a_cancelled_handler_keeps_needs_no_higher_limit() {
    const QUOTA: &str = "00000000-0000-0000-0000-000000000007";
    let server = Server::start().await;
    server.json(&["quota", "create", "--quota-policy", QUOTA, "--max-concurrent", "1"]).await;
    let first = server.submit(&["mail", "--quota", QUOTA]).await;
    let poll = json!({"worker_instance_id": "w-1", "lanes": ["default"], "credits": 1, "lease_ttl_ms": 600_000, "max_wait_ms": 30_000});
    HttpClient::new(&server.url(), None).unwrap().post("/v1/workers/w/claim", &poll).await.unwrap();
    let explain = ["explain", &server.submit(&["mail", "--quota", QUOTA]).await];
    assert!(server.run(&explain).await.data.contains("--max-concurrent 2"));
    server.json(&["cancel", &first]).await;
    let blocker = &server.json(&explain).await["blockers"][0];
    assert_eq!((&blocker["cause"], &blocker["command"]), (&json!("concurrency_limit"), &json!(null)));
    assert!(blocker["changes_at"].is_string() && blocker.to_string().contains("lost their lease: 1"), "{blocker}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lane_gets_weights_and_loses_its_turns() {
    let server = Server::start().await;
    server.run(&["lane", "fair", "mail", "--weight", "acme"]).await.says(2, "such as acme=5");
    server.run(&["lane", "fair", "mail", "--weight", "acme=0"]).await.says(1, "must be from 1 to 100");
    assert_eq!(server.json(&["lane", "fair", "mail", "--weight", "a=b=5"]).await["weights"]["a=b"], 5);
    assert_eq!(server.json(&["describe-lane", "mail"]).await["fair"], true);
    assert_eq!(server.json(&["lane", "fair", "mail", "--off"]).await["fair"], false);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_is_cancelled_in_one_namespace_and_a_start_deadline_is_explained() {
    let server = Server::start().await;
    let id = server.submit(&["sync", "--group", "org 1", "--namespace", "prod", "--start-within", "1h"]).await;
    assert!(server.run(&["explain", &id]).await.data.contains("It expires at"));
    assert_eq!(server.json(&["cancel-all", "--group", "org 1"]).await["cancelled"], 0);
    let cancelled = server.run(&["cancel-all", "--group", "org 1", "--namespace", "prod", "--reason", "left"]).await;
    assert_eq!(cancelled.data.trim(), "cancelled: 1");
    server.run(&["cancel-all", "--group", ""]).await.says(1, "group");
    server.run(&["submit", "sync", "--start-by", "soon"]).await.says(1, "--start-by");
    server.run(&["submit", "sync", "--start-within", "0s"]).await.says(1, "must be greater than 0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hung_handler_is_restarted_until_that_would_fail_it() {
    let server = Server::start().await;
    let id = server.submit(&["hang", "--policy", r#"{"max_reclaim_count": 1}"#]).await;
    server.run(&["restart", &id]).await.says(1, "is not running");

    let (started, mut starts) = tokio::sync::mpsc::unbounded_channel();
    let hang = move || {
        started.send(()).unwrap();
        std::future::pending::<()>()
    };
    let _worker = server.node.worker("w").slots(2).on("hang", hang).start().await.unwrap();
    starts.recv().await.unwrap();
    server.run(&["hold", &id]).await.says(1, "leasehold restart");

    server.json(&["restart", &id]).await;
    starts.recv().await.unwrap();
    server.run(&["restart", &id]).await.says(1, "max_reclaim_count");
    assert_eq!(server.state(&id).await, "active");
}
