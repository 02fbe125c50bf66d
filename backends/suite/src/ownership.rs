//! Tests how a store renews the leases of nodes, marks nodes as dead (*buries* them), and assigns partitions.
//!
//! A node's lease is the time for which it may keep its partitions without another heartbeat. `bury_node(node, false)`
//! works only once that lease has expired, while `true` says that the node is known to be gone. `take_partitions` gets
//! the node, a random nonce, the partitions and the minimum for the new epoch. [`Engine`] stands in for a node.

use crate::{Engine, START, TTL_MS, TestStore, engine_node};
use leasehold_backend::Clock;
use leasehold_backend::prelude::*;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;

/// Returns the id of a node that is not registered unless the test does so.
pub(crate) fn other_node() -> NodeId {
    engine_node(77)
}

pub async fn a_lapsed_lease_is_renewed_only_by_an_exclusive_store<P: TestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    engine.clock.advance(TTL_MS - 1);
    assert_eq!(engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap(), Some(engine.clock.now()));
    engine.clock.advance(TTL_MS - 1);
    assert_eq!(engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap(), Some(engine.clock.now()));

    // This lets the lease expire. Only a store that no second node can open, such as SQLite, still renews it.
    engine.clock.advance(TTL_MS);
    let renewed = engine.store.exclusive().then(|| engine.clock.now());
    assert_eq!(engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap(), renewed);
    assert_eq!(engine.store.heartbeat_node(other_node(), TTL_MS).await.unwrap(), None);
}

pub async fn only_a_lapsed_node_is_buried_without_proof<P: TestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    assert!(!engine.store.bury_node(engine.node, false).await.unwrap());
    engine.clock.advance(TTL_MS);
    assert!(engine.store.bury_node(engine.node, false).await.unwrap());
    assert!(engine.store.bury_node(engine.node, false).await.unwrap());
    assert_eq!(engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap(), None);
    let rows = engine.store.nodes().await.unwrap();
    assert_eq!(rows.len(), 1);
    assert!(rows[0].dead);
    assert_eq!(rows[0].expires_at, START.plus(TTL_MS));
}

pub async fn a_buried_node_does_not_come_back_by_registering<P: TestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    assert!(engine.store.bury_node(engine.node, true).await.unwrap());
    engine.store.register_node(engine.node, TTL_MS).await.unwrap();
    assert!(engine.store.nodes().await.unwrap()[0].dead);
    assert_eq!(engine.store.take_partitions(engine.node, 1, &[Partition::flow(1)], 0).await.unwrap(), []);
}

pub async fn every_takeover_has_a_greater_epoch_at_least_the_floor<P: TestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    // The engine takes its partitions with a minimum epoch of 1000.
    assert_eq!(engine.epochs[&1], 1000);
    let taken = engine.store.take_partitions(engine.node, 5, &[Partition::flow(1)], 3).await.unwrap();
    assert_eq!((taken[0].epoch, taken[0].previous_owner), (1001, Some(engine.node)));
    let taken =
        engine.store.take_partitions(engine.node, 5, &[Partition::flow(1), Partition::flow(20)], 5000).await.unwrap();
    assert_eq!((taken[0].partition.index, taken[0].epoch), (1, 5000));
    assert_eq!((taken[1].partition.index, taken[1].epoch, taken[1].previous_owner), (20, 5000, None));
}

pub async fn a_partition_that_does_not_exist_is_not_taken<P: TestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    assert_eq!(
        engine.store.take_partitions(engine.node, 5, &[Partition::flow(256), Partition::flow(9000)], 0).await.unwrap(),
        []
    );
}

pub async fn a_live_owner_keeps_its_partition_even_when_its_lease_lapsed<P: TestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    engine.clock.advance(TTL_MS * 2);
    engine.store.register_node(other_node(), TTL_MS).await.unwrap();

    // Partition 0 belongs to the first node, which is not buried yet. Partition 9 has no owner.
    let wanted = [0, 9].map(Partition::flow);
    let take = || engine.store.take_partitions(other_node(), 1, &wanted, 0);
    let taken: Vec<u16> = take().await.unwrap().into_iter().map(|taken| taken.partition.index).collect();
    assert_eq!(taken, [9]);
    assert!(engine.store.bury_node(engine.node, false).await.unwrap());
    let taken = take().await.unwrap();
    assert_eq!(taken.iter().map(|taken| taken.partition.index).collect::<Vec<_>>(), [0, 9]);
    assert_eq!(taken[0].previous_owner, Some(engine.node));
}

pub async fn partition_time_never_decreases_across_owners<P: TestStore>() {
    let test_store = P::fresh();
    let mut first = Engine::at(&test_store).await;
    // A partition's time is that of its last commit, and each new owner receives it.
    first.clock.advance(500);
    first.created([2]).await;
    let written = first.clock.now();
    assert!(first.store.bury_node(first.node, true).await.unwrap());

    // The clock of the next owner is behind.
    first.clock.step_wall(-10_000);
    let mut second = first.neighbour(2, &[]).await;
    let taken = second.store.take_partitions(second.node, 1, &[Partition::flow(2)], 0).await.unwrap();
    assert_eq!(taken[0].time, written);

    // A node that took it without writing anything passes it on.
    assert!(second.store.bury_node(second.node, true).await.unwrap());
    second = first.neighbour(3, &[]).await;
    let taken =
        second.store.take_partitions(second.node, 1, &[Partition::flow(2), Partition::flow(200)], 0).await.unwrap();
    assert_eq!(taken[0].time, written);
    assert_eq!(taken[1].time, TimestampMs(0));
}

pub async fn all_partitions_can_be_taken_at_once<P: TestStore>() {
    let test_store = P::fresh();
    let engine = Engine::at(&test_store).await;
    let all: Vec<_> = (0..256).map(Partition::flow).collect();
    let taken = engine.store.take_partitions(engine.node, 5, &all, 0).await.unwrap();
    assert_eq!(taken.iter().map(|taken| taken.partition).collect::<Vec<_>>(), all);
}
