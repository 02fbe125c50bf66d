//! Tests that nodes and cards are forgotten, and the cost of a heartbeat.

use crate::servers;
use crate::support::{Raw, Server, engine};
use leasehold_backend::prelude::*;
use leasehold_backend_suite::membership::assert_one_trip_per_heartbeat;
use leasehold_backend_suite::{TTL_MS, engine_node};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;

async fn a_dead_node_is_forgotten_in_time_and_what_it_owned_can_be_taken(server: Server) {
    let first = engine(server).await;
    let other = engine_node(77);
    first.store.register_node(other, TTL_MS).await.unwrap();
    assert!(first.store.bury_node(other, true).await.unwrap());
    assert!(first.store.bury_node(first.node, true).await.unwrap());
    first.clock.advance(30 * 86_400_000);
    let second = first.neighbour(3, &[]).await;
    let mut known: Vec<NodeId> = second.store.nodes().await.unwrap().into_iter().map(|row| row.node).collect();
    known.sort();
    assert_eq!(known, [second.node]);
    let taken = second.store.take_partitions(second.node, 4, &[Partition::flow(1)], 0).await.unwrap();
    assert_eq!(taken[0].previous_owner, Some(first.node));
}

async fn cards_of_buried_nodes_are_removed(server: Server) {
    let first = engine(server).await;
    let second = first.neighbour(2, &[]).await;
    for node in [first.node, second.node] {
        first.store.membership().unwrap().publish_card(node, b"card").await.unwrap();
    }
    let mut raw = Raw::to(&first.options, "s").await;
    let cards = redis::cmd("HKEYS").arg(raw.system_key("cards")).clone();
    first.store.bury_node(first.node, true).await.unwrap();
    assert_eq!(raw.run::<Vec<String>>(&cards).await, [second.node.to_string()]);

    // A burial that leaves the card, as those of older programs do.
    let members = raw.system_key("leases8");
    raw.run::<()>(redis::cmd("HSET").arg(members).arg(second.node.to_string()).arg("0 1")).await;
    first.neighbour(3, &[]).await;
    assert_eq!(raw.run::<Vec<String>>(&cards).await, [""; 0]);
}

servers::on_every_server!(
    a_dead_node_is_forgotten_in_time_and_what_it_owned_can_be_taken,
    cards_of_buried_nodes_are_removed,
);

#[tokio::test]
async fn with_one_server_a_heartbeat_is_one_command() {
    for server in [Server::Redis, Server::Valkey] {
        assert_one_trip_per_heartbeat(&*engine(server).await, |store| store.stats().commands).await;
    }
}
