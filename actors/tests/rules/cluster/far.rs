//! Moves and heartbeats on a store whose every call is slow.

use super::{ALL, Cluster, LEASE_MS};
use crate::fixture::spawn;
use leasehold_backend::heartbeats::Heartbeats;
use leasehold_backend::{Clock, StoreError};
use leasehold_contract::Executions;
use leasehold_core::partition::PartitionConfig;
use leasehold_memory::{CallFault, CommitFault, HeartbeatFault};
use std::time::Duration;

impl Cluster {
    pub(super) fn distance(&self, node: usize, trip_ms: u64) {
        let plan = &self.nodes[node].plan;
        for _ in 0..10_000 {
            plan.next_commit(CommitFault::DelayBefore(trip_ms));
            plan.next_heartbeat(HeartbeatFault::Delay(trip_ms));
            plan.next_read(CallFault::Delay(trip_ms));
            plan.next_ownership(CallFault::Delay(trip_ms));
        }
    }
}

#[tokio::test]
async fn a_move_on_a_far_store_fails_neither_itself_nor_a_caller() {
    let cluster = Cluster::of(2).await;
    let owned = cluster.served()[1];
    let id = cluster.id_at(1);
    (0..2).for_each(|node| cluster.distance(node, 2500));
    cluster.pass(LEASE_MS * 2).await;
    let engine = cluster.engine(1);
    let left = spawn(async move { engine.leave_cluster(Duration::from_secs(20)).await });
    for _ in 0..400 {
        if cluster.serves(1, id.home()) {
            cluster.pass(50).await;
        }
    }
    cluster.time(cluster.engine(1).create_execution(cluster.nodes[1].create_args(id))).await.0.unwrap();
    cluster.time(left).await.0.unwrap().unwrap();
    assert_eq!(cluster.served(), [ALL, 0]);
    assert_eq!(cluster.offered_to_leave(1).await, [format!("moved {owned}")]);
}

#[tokio::test]
async fn a_node_hands_many_partitions_over_within_ten_seconds() {
    let mut cluster = Cluster::new();
    cluster.partitions = PartitionConfig::default();
    for _ in 0..2 {
        cluster.join(|_| {}).await;
    }
    cluster.pass(LEASE_MS).await;
    let owned = cluster.served()[1];
    assert!(owned > 150);
    (0..2).for_each(|node| cluster.distance(node, 500));
    cluster.pass(LEASE_MS).await;
    cluster.leave(1).await;
    assert_eq!(cluster.offered_to_leave(1).await, [format!("moved {owned}")]);
}

#[tokio::test]
async fn a_slow_load_does_not_fail_its_move() {
    let cluster = Cluster::of(2).await;
    let owned = cluster.served()[1];
    cluster.nodes[0].plan.next_read(CallFault::Delay(5000));
    cluster.leave(1).await;
    assert_eq!(cluster.offered_to_leave(1).await, [format!("moved {owned}")]);
}

#[tokio::test]
async fn a_slow_registration_is_followed_by_a_heartbeat_at_once() {
    let cluster = Cluster::of(1).await;
    let first = cluster.report(0).node;
    cluster.nodes[0].plan.next_heartbeat(HeartbeatFault::Lost);
    cluster.nodes[0].plan.next_ownership(CallFault::Delay(LEASE_MS - 1000));
    for _ in 0..400 {
        if cluster.report(0).node.is_none_or(|node| Some(node) == first) {
            cluster.pass(50).await;
        }
    }
    cluster.pass(1500).await;
    assert!(cluster.engine(0).status().await.unwrap().lease_holds);
}

#[tokio::test]
async fn the_first_answer_to_a_heartbeat_counts_while_the_lease_lasts() {
    const NEVER: u64 = 60_000;
    let cluster = Cluster::new();
    let heartbeats = Heartbeats::new(cluster.clock.clone());
    let answer = async |ms: Option<u64>, name| {
        // tidy: sleep because the test moves this clock
        cluster.clock.sleep(Duration::from_millis(ms.ok_or(StoreError::busy("no login"))?)).await;
        Ok(name)
    };
    for (first_ms, further_ms, outcome, login_ms) in [
        (NEVER, Some(50), (Some("further"), 2050), 3000),
        (NEVER, Some(NEVER), (None, LEASE_MS), 3000),
        (2500, None, (Some("first"), 2500), 20_000),
        // The store is known to be slow, so no further try begins.
        (2500, Some(50), (Some("first"), 2500), 20_000),
    ] {
        let lease = Duration::from_millis(LEASE_MS);
        let sent = heartbeats.send(lease, answer(Some(first_ms), "first"), || answer(further_ms, "further"));
        let (result, ms) = cluster.time(sent).await;
        assert_eq!((result.map(Result::unwrap), ms), outcome);
        assert_eq!(heartbeats.login_time(Duration::from_secs(3)).as_millis(), login_ms);
    }
}
