//! The dashboard's main pages show the same true figures on both nodes of a cluster on PostgreSQL.

use super::{Member, balanced, postgres};
use crate::stores::PATIENCE;
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{ClaimPolicy, FailureReason, Handle, Leases};
use leasehold_core::backoff::FailureClass;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{WorkerId, WorkerInstanceId};
use serde_json::json;

/// Returns the text of a page, without its markup.
async fn text(node: &Member, path: &str) -> String {
    let html = String::from_utf8(node.client.get(&format!("/ui{path}")).await.unwrap().bytes).unwrap();
    let pieces = html.split('<').filter_map(|tag| Some(tag.split_once('>')?.1));
    pieces.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

/// Waits until a page has all these parts on each node. Counts and shared reads follow a change with a delay.
async fn shows(nodes: &[Member], path: &str, parts: &[&str]) {
    for node in nodes {
        let mut last = String::new();
        let tries = async {
            while !parts.iter().all(|part| last.contains(part)) {
                last = text(node, path).await;
            }
        };
        assert!(tokio::time::timeout(PATIENCE, tries).await.is_ok(), "{path} lacks one of {parts:?}: {last}");
    }
}

async fn claim(engine: &HttpEngine) -> Handle {
    let policy = ClaimPolicy {
        worker_id: WorkerId::new("mailer"),
        worker_instance_id: WorkerInstanceId::new("mailer-1"),
        lease_ttl_ms: 600_000,
        max_wait_ms: Some(20_000),
        request_id: None,
    };
    engine.claim(&"mail".parse().unwrap(), &CapabilitySet::default(), &policy).await.unwrap().unwrap()
}

#[tokio::test]
async fn both_nodes_on_postgres_show_the_same_true_pages() {
    let (_server, store) = postgres();
    let nodes = [Member::start(&store, "ash").await, Member::start(&store, "birch").await];
    balanced(&store, 2).await;
    let post = async |path, body| nodes[0].client.post(path, &body).await.unwrap().json().unwrap();
    let engine = HttpEngine::new(Client::new(nodes[1].client.url(), None).unwrap());

    // Each partition gets two executions, and both fail. So each node has counted only some of the failures.
    for number in 0..8 {
        let payload = json!({"first": if number % 2 == 0 { "Søren" } else { "Ann" }, "last": format!("Holm-{number}")});
        let work =
            json!({"lane_id": "mail", "execution_kind": "mail.send", "partition_id": number % 4, "payload": payload});
        post("/v1/executions", work).await;
        let message = if number < 5 { format!("Port {number} refused") } else { "No such user".to_owned() };
        engine
            .fail(&claim(&engine).await, FailureReason { message, detail: None }, FailureClass::Permanent)
            .await
            .unwrap();
    }
    let worker = json!({
        "worker_id": "mailer", "worker_instance_id": "mailer-1", "lanes": ["mail"], "slots": 4, "liveness_ttl_ms": 600_000,
    });
    post("/v1/workers", worker).await;

    for (path, parts) in [
        ("", &["mail.send has failed 8 times recently.", "Eight executions are still failed."][..]),
        ("/executions", &["All 8", "Failed 8", "8 executions"]),
        ("/executions?text=s%C3%B8ren", &["4 executions"]),
        ("/executions?text=Ann+Holm-3", &["1 execution newest"]),
        ("/executions?text=no+SUCH+user", &["3 executions"]),
        ("/errors", &["8 permanent failures", "Still failed 5 executions"]),
        ("/tasks", &["mail.send mail", "100 % · 8"]),
        ("/lanes", &["mail Failing", "0 of 4"]),
        ("/lane?name=mail", &["Waiting 0", "mailer"]),
        ("/workers?namespace=shop", &["Workers 1", "Busy slots 0 of 4"]),
        ("/system", &["Nodes 2", "ash", "birch"]),
    ] {
        shows(&nodes, path, parts).await;
    }

    post("/v1/bulk", json!({"action": "replay", "filter": {"kind": "mail.send", "state": "failed"}})).await;
    for _ in 0..8 {
        engine.complete(&claim(&engine).await, None).await.unwrap();
    }
    shows(&nodes, "", &["All is well", "Failed 0 50 % failed"]).await;
    shows(&nodes, "/errors", &["8 permanent failures", "Still failed 0 executions"]).await;
    shows(&nodes, "/executions", &["Completed 8 Failed 0"]).await;
    shows(&nodes, "/bulk", &["8 of 8"]).await;
}
