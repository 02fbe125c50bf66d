//! The catalogue: `tasks`, and what `submit` and `explain` take from it.

use crate::cli::steps::claim;
use crate::cli::{Server, nobody};
use leasehold::contract::{DeclineTask, Workers};
use leasehold_core::ids::QuotaPolicyId;
use serde_json::json;

async fn declared() -> Server {
    let server = Server::start().await;
    server.json(&["quota", "create", "--name", "web", "--max-concurrent", "1"]).await;
    let policy = json!({"retry_policy": {"max_retries": 3}, "quota_policy_id": QuotaPolicyId::named("web")});
    let tasks = json!({"tasks": [
        {"execution_kind": "fetch", "lane_id": "web", "priority": 5, "policy": policy, "description": "Gets a page."},
        {"execution_kind": "mail", "lane_id": "eu"},
        {"execution_kind": "mail", "lane_id": "us"},
    ]});
    server.node.engine().declare_tasks(serde_json::from_str(&tasks.to_string()).unwrap()).await.unwrap();
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn a_submit_warns_where_it_differs_from_its_task() {
    let server = declared().await;
    assert!(server.run(&["tasks"]).await.data.contains("3        Gets a page."));
    server.run(&["submit", "fetch"]).await.says(0, "in lane (declared: web), retries, quota; add --as-declared");
    let nearly = server.json(&["submit", "fetch", "--lane", "web", "--policy", r#"{"max_retries": 3}"#]).await;
    assert!(nearly["warnings"][0].as_str().unwrap().contains("fetch in quota;"), "{nearly}");
    server.run(&["submit", "mail", "--namespace", "shop"]).await.says(0, "lane (declared: eu, us)");
    assert_eq!(server.run(&["submit", "mail", "--lane", "us"]).await.notes, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_submit_warns_of_every_declared_option_that_it_lacks_but_may_add_keys() {
    let server = Server::start().await;
    let requires = json!({"required_capabilities": ["gpu"]});
    let policy = json!({"routing_requirements": requires, "retention_ms": 3_600_000, "start_within_ms": 600_000});
    let tasks = json!({"tasks": [{"execution_kind": "render", "lane_id": "default", "policy": policy}]});
    server.node.engine().declare_tasks(serde_json::from_str(&tasks.to_string()).unwrap()).await.unwrap();

    server.run(&["submit", "render"]).await.says(0, "render in requires, retention, start_within;");
    let keyed = server.run(&["submit", "render", "--policy", &policy.to_string(), "--singleton=7", "--group=g"]).await;
    assert!(!keyed.data.is_empty() && !keyed.notes.contains("differs"), "{}", keyed.notes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_submit_as_declared_takes_all_that_is_not_typed() {
    let server = declared().await;
    let typed = ["--lane=default", "--priority=0", r#"--policy={"max_retries": 1}"#];
    for (more, expected) in [(&[][..], json!(["web", 5, 3])), (&typed, json!(["default", 0, 1]))] {
        let id = server.submit(&[&["fetch", "--as-declared"], more].concat()).await;
        let shown = server.json(&["inspect", &id]).await;
        let (execution, retries) = (&shown["execution"], &shown["terms"]["policy"]["retry_policy"]["max_retries"]);
        assert_eq!(json!([execution["lane_id"], execution["priority"], retries]), expected);
        assert_eq!(shown["limits"][0]["kind"], "quota");
    }
    server.run(&["submit", "mail", "--as-declared"]).await.says(1, "eu, us; choose one with --lane");
    server.run(&["submit", "male", "--as-declared"]).await.says(1, "no worker has declared");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_declaration_of_a_tenant_does_not_hide_that_of_the_default_namespace() {
    let server = Server::start().await;
    for (namespace, lane, priority) in [("default", "mail", 1), ("shop", "shop:mail", 9000)] {
        let task = json!({"execution_kind": "post.send", "lane_id": lane, "priority": priority});
        let tasks = json!({"namespace": namespace, "tasks": [task]});
        server.node.engine().declare_tasks(serde_json::from_str(&tasks.to_string()).unwrap()).await.unwrap();
    }
    let submit = ["submit", "post.send", "--namespace=shop", "--as-declared"];
    let tell = ["actor", "tell", "post/a", "send", "--namespace=shop"];
    for line in [&submit[..], &tell] {
        server.run(line).await.says(1, "shop:mail (by shop), mail (by default); choose one with --lane");
        for (lane, priority) in [("--lane=mail", 1), ("--lane=shop:mail", 9000)] {
            let id = server.run(&[line, &[lane]].concat()).await.data;
            assert_eq!(server.json(&["inspect", id.trim()]).await["execution"]["priority"], priority);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_names_the_lane_of_a_waiting_kind_and_a_missing_handler() {
    let server = declared().await;
    let id = server.submit(&["fetch"]).await;
    assert!(server.run(&["explain", &id]).await.data.contains("workers handle this kind of task in lane web"));
    let held = claim(&server).await;
    server.node.engine().decline_task(DeclineTask::new(held.execution_id, held.fence())).await.unwrap();
    let shown = server.run(&["explain", &id]).await.data;
    assert!(shown.contains("1. handler_missing: no handler") && shown.contains("it fails after"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_debounce_can_wait_for_the_end_and_a_key_can_be_kept() {
    let (server, (_port, dead)) = (Server::start().await, nobody());
    let urls = format!("--url={dead},{}", server.url());
    let line = ["sync", "--debounce=k", "--delay-ms=1", "--after-end", &urls];
    server.submit(&line).await;
    claim(&server).await;
    let explained = server.json(&["explain", &server.submit(&line).await]).await;
    assert_eq!(explained["blockers"][0]["cause"], "waits_for_predecessor");

    let line = ["pay", "--idempotency-key=k", "--keep-key", r#"--policy={"dedup_window_ms": 2}"#];
    let id = server.submit(&line).await;
    server.json(&["cancel", &id]).await;
    assert_eq!(server.submit(&line).await, id);
}
