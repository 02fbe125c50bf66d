//! A node outside a cluster upgrades an older store. A node in a cluster does so only if it is asked to.

use super::{Cluster, LEASE_MS};
use crate::fixture::{Fixture, START, settle, spawn};
use leasehold_actors::cluster::ClusterOptions;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Lifecycle as _, Ownership as _};
use leasehold_core::ids::NodeId;
use leasehold_memory::{HeartbeatFault, MemoryBackend, MemoryStore};
use std::sync::Arc;
use uuid::Uuid;

const OLDER: NodeId = NodeId::from_uuid(Uuid::from_u128(1));

#[tokio::test]
async fn a_member_repeats_a_switch_that_the_store_has_lost() {
    let cluster = Cluster::of(1).await;
    let store = cluster.store.clone().before_switch();
    cluster.nodes[0].plan.next_heartbeat(HeartbeatFault::Lost);
    cluster.pass(LEASE_MS).await;
    assert!(!store.register_older(OLDER, START));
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
    starting.await.unwrap();
    assert_eq!(view.format().await.unwrap(), 8);
    assert!(!store.register_older(OLDER, START));
}

fn member(cluster: &Cluster, address: &str) -> Env {
    let backend = Arc::new(MemoryBackend::new(cluster.store.clone(), cluster.clock.clone()));
    let options = EngineOptions { partitions: cluster.partitions, ..EngineOptions::default() };
    let env = Env::new(backend, cluster.clock.clone(), cluster.entropy.clone(), options);
    env.clustered(ClusterOptions::new(cluster.pipes.at(address), address))
}

#[tokio::test]
async fn a_member_refuses_an_older_store_and_leaves_it_to_the_older_nodes() {
    for format in 3..=7 {
        let cluster = Cluster { store: MemoryStore::new().of_format(format), ..Cluster::new() };
        let refusal = EngineHandle::start(member(&cluster, "a")).await.err().unwrap().to_string();

        assert!(refusal.contains(&format!("has format {format}")) && refusal.contains("stop all nodes"), "{refusal}");
        assert!(cluster.store.register_older(OLDER, START));
    }
}

#[tokio::test]
async fn members_that_are_asked_to_upgrade_wait_for_an_older_node_and_upgrade_the_store_once() {
    let (log, _guard) = crate::log::Log::capture_from(tracing::Level::INFO);
    for format in 3..=7 {
        let cluster = Cluster { store: MemoryStore::new().of_format(format), ..Cluster::new() };
        let view = MemoryBackend::new(cluster.store.clone(), cluster.clock.clone());
        assert!(cluster.store.register_older(OLDER, START.plus(1000)));

        let starting = ["a", "b"].map(|address| {
            let mut env = member(&cluster, address);
            env.upgrades_store = true;
            spawn(EngineHandle::start(env))
        });
        cluster.pass(500).await;
        assert_eq!((view.format().await.unwrap(), view.nodes().await.unwrap().len()), (format, 1));
        assert_eq!(log.take().concat().matches("stop that node").count(), 2);

        for member in starting {
            cluster.time(member).await.0.unwrap().unwrap();
        }
        assert_eq!(view.format().await.unwrap(), 8);
        assert_eq!(log.take().concat().matches("format was upgraded").count(), 1);
        assert!(!cluster.store.register_older(OLDER, START));
    }
}
