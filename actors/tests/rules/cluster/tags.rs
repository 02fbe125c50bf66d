//! The tag index and a scan agree before, during and after the index is built.

use super::{Cluster, SETTLE_MS};
use crate::fixture::{Fixture, cancellation};
use crate::tags::{count_entries, fill, search, search_all, tagged};
use leasehold_backend::{Lifecycle as _, SeededEntropy};
use leasehold_contract::{
    CreateExecution, EraseExecutions, Executions, ReconcileIndex, ReplayExecution, Retention, SetExecutionTag,
    SetRetention, TrimRetention, Upkeep,
};
use leasehold_core::ids::Namespace;
use leasehold_core::partition::Partition;
use leasehold_memory::{CommitFault, CrashPoint, HeartbeatFault, MemoryBackend, MemoryStore};
use serde_json::json;
use std::sync::Arc;

const KEY: &str = "shop.order";
const VALUES: [&str; 4] = ["a", "a=b", "", " é\u{10ffff}%\n"];

/// Starts one node on a store that was created before the tag index existed.
async fn upgraded(seed: u64) -> Cluster {
    let entropy = Arc::new(SeededEntropy::new(seed));
    let mut cluster = Cluster { store: MemoryStore::new().of_format(6), entropy, ..Cluster::new() };
    MemoryBackend::new(cluster.store.clone(), cluster.clock.clone()).switch_format(&[]).await.unwrap();
    cluster.join(|_| {}).await;
    cluster.pass(SETTLE_MS + 500).await;
    cluster
}

async fn uses_index(node: &Fixture) -> bool {
    search(node, json!({"tag": "shop.order=absent"})).await.examined == 0
}

/// Creates, tags, ends, replays and erases executions at random.
async fn churn(node: &Fixture, steps: usize) {
    let draw = |count: usize| node.entropy.next_u64() as usize % count;
    let engine = &node.engine;
    for _ in 0..steps {
        node.clock.advance(draw(2) as u64);
        let value = VALUES[draw(VALUES.len())];
        let all = search(node, json!({"limit": 1000})).await.items;
        let Some(chosen) = all.get(draw(all.len() * 3 / 2 + 1)) else {
            let create = tagged(node, &[(KEY, value), ("app.env", "live")][..draw(3)]);
            let namespace = Namespace::new(["test", "other"][draw(2)]);
            engine.create_execution(CreateExecution { namespace, ..create }).await.unwrap();
            continue;
        };

        let execution_id = chosen.execution_id;
        match draw(4) {
            _ if chosen.tags.contains_key("leasehold.erased") => {}
            0 => {
                let tag = SetExecutionTag { execution_id, key: KEY.to_owned(), value: value.to_owned() };
                engine.set_execution_tag(tag).await.unwrap();
            }
            _ if chosen.ended_at.is_none() => {
                engine.cancel_execution(cancellation(execution_id)).await.unwrap();
            }
            1 => {
                engine.erase_executions(EraseExecutions::new(vec![execution_id])).await.unwrap();
            }
            _ => {
                let replay = ReplayExecution::new(execution_id);
                engine.replay_execution(replay).await.unwrap();
            }
        }
    }
}

/// A search for `*=value` always scans.
async fn assert_agreement(node: &Fixture) {
    for value in VALUES {
        for mut filter in [json!({}), json!({"state": "open", "namespace": "test"}), json!({"state": "ended"})] {
            filter["tag"] = format!("*={value}").into();
            let scanned = search_all(node, filter.clone()).await;
            filter["tag"] = format!("{KEY}={value}").into();
            filter["limit"] = 3.into();
            assert_eq!(search_all(node, filter.clone()).await, scanned, "{filter}");
        }
    }

    let check = ReconcileIndex { dry_run: true, ..ReconcileIndex::default() };
    let checked = node.engine.reconcile_execution_index(check).await.unwrap();
    assert_eq!((checked.flaws, checked.next), (Vec::new(), None));
}

async fn remove_ended(node: &Fixture) {
    node.engine.set_retention(SetRetention { max_age_ms: Some(1000), ..SetRetention::default() }).await.unwrap();
    node.pass(2).await;
    node.engine.trim_retention(TrimRetention::default()).await.unwrap();
    assert_eq!(search_all(node, json!({"state": "ended"})).await, []);
}

#[tokio::test]
#[expect(clippy::print_stdout, reason = "a failure must name its seed")]
async fn index_and_scan_agree_through_changes_retention_and_crashes_during_the_build() {
    let seeds = if std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_some() { 50 } else { 2 };
    for seed in 0..seeds {
        println!("seed {seed}");
        let mut node = upgraded(seed).await.nodes.remove(0);
        churn(&node, 120).await;
        node.store.remove_tag_index();
        node.crash().await;
        assert_eq!(count_entries(&node).await, 0);

        let mut crashes = 0;
        while !uses_index(&node).await {
            assert!(crashes < 50, "the build makes no progress");
            churn(&node, 15).await;
            assert_agreement(&node).await;

            node.plan.pass_commits(1 + node.entropy.next_u64() as usize % 2);
            node.plan.next_commit(CommitFault::Crash([CrashPoint::BeforeCommit, CrashPoint::AfterCommit][crashes % 2]));
            node.pass(6).await;
            crashes += usize::from(node.plan.take_crash().is_some());
            node.plan.calm();
            node.crash().await;
        }
        assert!(crashes >= 2, "{crashes}");
        assert_agreement(&node).await;

        churn(&node, 100).await;
        assert_agreement(&node).await;
        remove_ended(&node).await;
        assert_agreement(&node).await;
    }
}

#[tokio::test]
async fn a_cursor_of_a_scan_continues_in_the_index_on_any_node() {
    let mut cluster = upgraded(1).await;
    let node = &cluster.nodes[0];
    fill(node, 30, |_| tagged(node, &[(KEY, "a")])).await;
    // One partition takes several steps, some of which end inside a page.
    let tags = [(KEY, "a"), ("app.env", "live"), ("app.team", "mail")];
    fill(node, 500, |_| CreateExecution { execution_id: node.id(), ..tagged(node, &tags) }).await;
    let all = search_all(node, json!({"limit": 1000})).await;
    cluster.engine(0).shutdown().await;
    cluster.nodes.clear();
    cluster.store.remove_tag_index();
    for _ in 0..2 {
        cluster.join(|_| {}).await;
    }

    let node = &cluster.nodes[0];
    assert_eq!(count_entries(node).await, 0);
    let cursor = search(node, json!({"tag": "shop.order=a", "limit": 7})).await.next;
    cluster.pass(12_000).await;

    for node in &cluster.nodes {
        assert!(uses_index(node).await);
        assert_eq!(search_all(node, json!({"tag": "shop.order=a", "cursor": cursor})).await, all[7..]);
    }
}

#[tokio::test]
async fn a_partition_that_loses_its_index_in_a_failover_is_scanned_and_built_again() {
    let mut node = upgraded(1).await.nodes.remove(0);
    fill(&node, 5, |_| CreateExecution { execution_id: node.id(), ..tagged(&node, &[(KEY, "a")]) }).await;
    node.store.remove_tag_index();
    node.crash().await;
    let fail_over = node.store.back_up_partition(Partition::flow(0));
    node.pass(6).await;
    assert!(uses_index(&node).await);

    fail_over();
    let incarnation = node.engine.identity();
    node.plan.next_heartbeat(HeartbeatFault::Lost);
    while node.engine.identity() == incarnation {
        node.pass(1).await;
    }
    assert_agreement(&node).await;

    node.pass(12).await;
    assert!(uses_index(&node).await);
    assert_eq!(count_entries(&node).await, 5);
}
