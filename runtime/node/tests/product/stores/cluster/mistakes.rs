//! A node that does not fit its cluster gets one paragraph, and disturbs no other.

use super::{Member, PARTITIONS, balanced, owners, steer, until, valkey};
use crate::stores::Configured;
use leasehold::embed::EngineOptions;
use leasehold::{Node, RedisOptions, cluster};
use leasehold_backend::{Clock, Sleep, SystemClock};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;

/// Checks that the first node still has all partitions under their first epochs, and serves them.
async fn assert_undisturbed(store: &Configured, first: &Member, before: &serde_json::Value) {
    assert_eq!(owners(before), ["a"; PARTITIONS as usize]);
    assert_eq!(&steer(store, &["partitions"]).await, before);
    assert_eq!((first.status("/healthz").await, first.status("/readyz").await), (200, 200));
    first.create_everywhere().await;
}

async fn assert_not_started(store: &Configured, words: &str) {
    let ended = store.run(&["serve"]).await;
    assert_eq!((ended.code, ended.data.as_str(), ended.notes.lines().count()), (Some(1), "", 1), "{ended:?}");
    assert!(ended.notes.starts_with("error: ") && ended.notes.contains(words), "{ended:?}");
}

#[tokio::test]
async fn a_node_that_cannot_join_is_not_started() {
    let (server, store) = valkey();
    let a = Member::start(&store, "a").await;
    let before = steer(&store, &["partitions"]).await;
    assert_not_started(&store.with("PARTITIONS__FLOW", "8"), "8/2/1").await;
    assert_not_started(&store.with("CLUSTER__LISTEN", ""), "but a cluster serves this store").await;
    assert_not_started(&store.with("CLUSTER__LISTEN", &a.address), "cluster.listen: 127.0.0.1:").await;
    let missing =
        ["CERT", "KEY", "CA"].iter().fold(store.clone(), |it, key| it.with(&format!("CLUSTER__TLS_{key}"), "none"));
    assert_not_started(&missing, "the certificate file none does not exist").await;
    assert_undisturbed(&store, &a, &before).await;

    server.command(&["HSET", "leasehold:{s}:meta", "schema", "99"]).unwrap();
    assert_not_started(&store, "schema version 99").await;
    a.create_everywhere().await;
}

#[tokio::test]
async fn a_node_with_another_secret_gets_nothing_and_is_not_ready() {
    let (_server, store) = valkey();
    let mut a = Member::start(&store, "a").await;
    let before = steer(&store, &["partitions"]).await;
    let mut b = Member::start(&store.with("CLUSTER__SECRET", "not the secret of the store"), "b").await;
    for member in [&mut a, &mut b] {
        let line = member.logged("cluster node is unreachable").await;
        assert!(line.contains("give all nodes the same cluster.secret"), "{line}");
    }
    assert_eq!((b.status("/readyz").await, b.status("/livez").await), (503, 200));
    assert!(store.done(&["cluster", "why"]).await.contains("(a) cannot reach node"));
    assert_undisturbed(&store, &a, &before).await;
}

#[tokio::test]
async fn a_node_that_nobody_can_reach_gets_nothing_and_forwards_and_is_not_ready() {
    let (_server, store) = valkey();
    let mut a = Member::start(&store, "a").await;
    let before = steer(&store, &["partitions"]).await;
    // Bound and not listening: the port is ours and refuses connections.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = closed.local_addr().unwrap().to_string();
    let b = Member::start(&store.with("CLUSTER__ADVERTISE", &address), "b").await;
    let line = a.logged("cluster node is unreachable").await;
    assert!(line.contains(&address) && line.contains("nothing listens there"), "{line}");
    until(&store, &["why"], |why| why["reasons"][0]["kind"] == "link" && why["reasons"][1]["kind"] == "silent").await;
    b.create_everywhere().await;
    assert_eq!(b.status("/readyz").await, 503);
    assert_undisturbed(&store, &a, &before).await;
}

#[tokio::test]
async fn why_names_a_buried_node_and_points_at_the_store_once_all_leases_have_lapsed() {
    let (server, store) = valkey();
    let (mut a, mut b) = (Member::start(&store, "a").await, Member::start(&store, "b").await);
    let nodes = balanced(&store, 2).await;
    let end_lease = |label: &str| {
        let node = nodes.iter().find(|node| node["label"] == label).unwrap()["node"].as_str().unwrap();
        server.command(&["HSET", "leasehold:{s}:leases8", node, "1 0"]).unwrap();
    };
    let says = |why: &serde_json::Value, kind: &str, words: &str| {
        let mut reasons = why["reasons"].as_array().unwrap().iter();
        reasons.any(|reason| reason["kind"] == kind && reason["text"].as_str().unwrap().contains(words))
    };
    b.child.kill().await.unwrap();
    end_lease("b");
    until(&store, &["why"], |why| says(why, "buried", &format!("(b) at {} was declared dead", b.address))).await;
    a.child.kill().await.unwrap();
    end_lease("a");
    until(&store, &["why"], |why| says(why, "free", "the store is slow, paused or unreachable")).await;
}

/// The clock of a machine that is an hour ahead.
#[derive(Debug, Default)]
struct Ahead(SystemClock);

impl Clock for Ahead {
    fn now(&self) -> TimestampMs {
        TimestampMs(self.0.now().0 + 3_600_000)
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }

    fn sleep_until(&self, until: Duration) -> Sleep {
        self.0.sleep_until(until)
    }
}

#[tokio::test]
async fn an_embedded_node_whose_clock_is_an_hour_ahead_logs_it_and_takes_its_share() {
    let (server, store) = valkey();
    let a = Member::start(&store, "a").await;
    let log = tempfile::NamedTempFile::new().unwrap();
    // With a single subscriber, `tracing` lets the thread of another test turn a call site off.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let _logging =
        tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish());
    let partitions = PartitionConfig { num_flow_partitions: 4, num_budget_partitions: 2, num_quota_partitions: 1 };
    let node = Node::builder()
        .redis(RedisOptions::new(server.url()))
        .options(EngineOptions { partitions, ..EngineOptions::default() })
        .clock(Arc::new(Ahead::default()))
        .cluster(cluster::listen(([127, 0, 0, 1], 0).into(), None).await.unwrap());
    let node = Box::pin(node.open()).await.unwrap();
    let logged = std::fs::read_to_string(&log).unwrap();
    assert_eq!(logged.matches("this machine's clock is 3600 s ahead of the store's").count(), 1, "{logged}");
    let nodes = balanced(&store, 2).await;
    assert_eq!(nodes[1]["address"].as_str(), node.cluster_address());
    a.create_everywhere().await;
    node.shutdown().await;
}
