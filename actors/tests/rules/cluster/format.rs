//! Members serve format 6 until the store is switched, and then all follow. They upgrade any older format themselves.

use super::{Cluster, LEASE_MS, SETTLE_MS};
use crate::fixture::{Fixture, START, settle, spawn};
use leasehold_actors::cluster::ClusterOptions;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Lifecycle as _, Ownership as _, upgrade};
use leasehold_contract::Maintenance as _;
use leasehold_core::format::Format;
use leasehold_core::ids::NodeId;
use leasehold_memory::{HeartbeatFault, MemoryBackend, MemoryStore};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

const OLDER: NodeId = NodeId::from_uuid(Uuid::from_u128(1));

pub async fn of_format(format: u32, count: usize) -> Cluster {
    let mut cluster = Cluster { store: MemoryStore::new().of_format(format), ..Cluster::new() };
    for _ in 0..count {
        cluster.join(|_| {}).await;
    }
    cluster.pass(SETTLE_MS + 500).await;
    cluster
}

fn formats(cluster: &Cluster) -> Vec<u32> {
    cluster.nodes.iter().map(|node| node.engine.env().format.get()).collect()
}

async fn switch(cluster: &Cluster) {
    upgrade::switch(&cluster.nodes[0].store_view(), &*cluster.clock).await.unwrap();
}

#[tokio::test]
async fn members_of_a_new_store_have_the_newest_format_from_their_start() {
    let mut cluster = Cluster::new();
    cluster.join(|_| {}).await;
    assert_eq!(formats(&cluster), [7]);
    assert_eq!(Format::NEWEST, Format::new(upgrade::FORMAT));
}

#[tokio::test]
async fn members_keep_format_6_and_follow_a_switch_with_their_next_heartbeat() {
    let cluster = of_format(6, 3).await;
    cluster.engine(0).prepare().await.unwrap();
    cluster.pass(LEASE_MS).await;
    assert_eq!((formats(&cluster), cluster.nodes[0].store_view().format().await.unwrap()), (vec![6; 3], 6));
    let incarnations = || cluster.nodes.iter().map(|node| node.engine.identity()).collect::<Vec<_>>();
    let before = (incarnations(), cluster.served());
    cluster.create(0, 1).await;
    let task = cluster.nodes[1].claim().await;

    switch(&cluster).await;
    cluster.create(2, 0).await;
    cluster.pass(LEASE_MS / 3).await;
    assert_eq!(formats(&cluster), [7; 3]);
    cluster.complete(2, &task).await.unwrap();
    assert_eq!((incarnations(), cluster.served()), before);
}

#[tokio::test]
async fn a_member_that_is_given_a_partition_knows_the_format_before_its_heartbeat() {
    let cluster = of_format(6, 2).await;
    cluster.nodes[1].plan.next_heartbeat(HeartbeatFault::Busy);
    switch(&cluster).await;
    cluster.pass(LEASE_MS / 3).await;
    assert_eq!(formats(&cluster), [7, 6]);
    cluster.nodes[1].plan.next_heartbeat(HeartbeatFault::Busy);
    cluster.leave(0).await;
    assert_eq!(formats(&cluster), [7, 7]);
}

#[tokio::test]
async fn a_member_repeats_a_switch_that_the_store_has_lost() {
    let cluster = Cluster::of(1).await;
    let store = cluster.store.clone().before_switch();
    cluster.nodes[0].plan.next_heartbeat(HeartbeatFault::Lost);
    cluster.pass(LEASE_MS).await;
    assert!(!store.register_older(OLDER, START));
    assert_eq!(formats(&cluster), [7]);
    cluster.create(0, 0).await;
}

#[tokio::test]
async fn a_node_outside_a_cluster_waits_for_older_nodes_and_switches() {
    let node = Fixture::new().await;
    node.engine.shutdown().await;
    let store = node.store.clone().before_switch();
    assert!(store.register_older(OLDER, START.plus(5000)));
    let (clock, view) = (node.clock.clone(), node.store_view());
    let starting = spawn(async move { node.another().await });
    settle().await;
    assert_eq!((starting.is_finished(), view.format().await.unwrap()), (false, 3));
    clock.advance(5000);
    assert_eq!(starting.await.unwrap().env().format.get(), 7);
    assert!(!store.register_older(OLDER, START));
}

/// Starts a member with a heartbeat of one second. Its start may need the clock to advance.
fn start_member(cluster: &Cluster, address: &str) -> tokio::task::JoinHandle<EngineHandle> {
    let backend = Arc::new(MemoryBackend::new(cluster.store.clone(), cluster.clock.clone()));
    let options = EngineOptions {
        partitions: cluster.partitions,
        heartbeat_every: Duration::from_secs(1),
        ..EngineOptions::default()
    };
    let env = Env::new(backend, cluster.clock.clone(), cluster.entropy.clone(), options);
    let env = env.clustered(ClusterOptions::new(cluster.pipes.at(address), address));
    spawn(async move { EngineHandle::start(env).await.unwrap() })
}

#[tokio::test]
async fn below_format_6_members_wait_for_an_older_node_and_upgrade_the_store_once() {
    let (log, _guard) = crate::log::Log::capture_from(tracing::Level::INFO);
    for format in [3, 4, 5] {
        let cluster = Cluster { store: MemoryStore::new().of_format(format), ..Cluster::new() };
        let view = MemoryBackend::new(cluster.store.clone(), cluster.clock.clone());
        assert!(cluster.store.register_older(OLDER, START.plus(1000)));

        let starting = ["a", "b"].map(|address| start_member(&cluster, address));
        cluster.pass(500).await;
        assert_eq!((view.format().await.unwrap(), view.nodes().await.unwrap().len()), (format, 1));
        assert_eq!(log.take().concat().matches("stop that node").count(), 2);

        for member in starting {
            assert_eq!(cluster.time(member).await.0.unwrap().env().format.get(), 7);
        }
        assert_eq!(log.take().concat().matches("format was upgraded").count(), 1);
        assert!(!cluster.store.register_older(OLDER, START));
    }
}

#[tokio::test]
async fn a_member_that_upgrades_the_store_joins_after_running_members_have_had_two_heartbeats() {
    let cluster = Cluster { store: MemoryStore::new().of_format(3), ..Cluster::new() };
    let view = MemoryBackend::new(cluster.store.clone(), cluster.clock.clone());
    view.prepare(&cluster.partitions).await.unwrap();
    // A 0.5.0 node registers in the same way, because it knows format 7.
    view.register_node(OLDER, LEASE_MS).await.unwrap();
    let running = view.nodes().await.unwrap();

    let starting = start_member(&cluster, "a");
    cluster.pass(1900).await;
    assert_eq!((view.format().await.unwrap(), view.nodes().await.unwrap()), (7, running));
    cluster.time(starting).await.0.unwrap();
}

#[tokio::test]
async fn format_6_prefetches_no_task_with_a_timeout() {
    use crate::prefetch::{opted_in, poll, timed};
    let cluster = of_format(6, 1).await;
    let node = &cluster.nodes[0];
    crate::order::create(node, (0..40).map(|_| timed(node, 60_000))).await;

    let tasks = poll(node, opted_in(node)).await;
    assert_eq!(tasks.iter().map(leasehold_contract::Assignment::may_be_prefetched).collect::<Vec<_>>(), [false; 16]);
}
