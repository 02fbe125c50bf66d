//! An outage of the store moves no partition.

use super::{ALL, CONFIG, Cluster, LEASE_MS, SETTLE_MS};
use leasehold_core::partition::Partition;

fn owned(cluster: &Cluster) -> [Vec<Partition>; 3] {
    [0, 1, 2].map(|node| CONFIG.all().filter(|at| cluster.serves(node, *at)).collect())
}

#[tokio::test]
async fn nodes_that_return_within_a_lease_keep_their_partitions_and_their_shares() {
    let cluster = Cluster::of(3).await;
    let before = owned(&cluster);
    for _ in 0..3 {
        let incarnation = cluster.report(0).node;
        cluster.nodes.iter().for_each(|node| node.backend.freeze());
        cluster.pass(LEASE_MS + 500).await;
        for node in &cluster.nodes {
            node.backend.thaw();
            cluster.pass(LEASE_MS / 2 - 500).await;
        }
        assert_ne!(cluster.report(0).node, incarnation);
        assert_eq!(owned(&cluster), before);

        cluster.pass(SETTLE_MS + 500).await;
        assert_eq!(owned(&cluster), before);
        assert!((0..3).all(|node| cluster.report(node).lost.is_empty()));
    }
}

#[tokio::test]
async fn a_node_whose_lease_has_survived_the_outage_waits_for_the_others() {
    let cluster = Cluster::of(3).await;
    let before = owned(&cluster);
    let incarnations = [0, 1].map(|node| cluster.report(node).node);
    let lease_left = async || cluster.engine(0).status().await.unwrap().lease_left.as_millis() as u64;
    while lease_left().await < LEASE_MS - 100 {
        cluster.pass(50).await;
    }

    cluster.nodes.iter().for_each(|node| node.backend.freeze());
    cluster.pass(LEASE_MS - 1500).await;
    cluster.nodes[0].backend.thaw();
    cluster.pass(LEASE_MS - 1000).await;
    cluster.nodes.iter().for_each(|node| node.backend.thaw());
    cluster.pass(LEASE_MS).await;
    assert_eq!([0, 1].map(|node| cluster.report(node).node == incarnations[node]), [true, false]);
    assert_eq!(owned(&cluster), before);
}

#[tokio::test]
async fn a_node_that_crashes_in_an_outage_is_replaced_one_lease_after_it() {
    let cluster = Cluster::of(3).await;
    let served = || cluster.served()[..2].iter().sum::<usize>();
    let before = served();
    cluster.nodes[..2].iter().for_each(|node| node.backend.freeze());
    cluster.kill(2).await;
    cluster.pass(LEASE_MS + 500).await;
    cluster.nodes[..2].iter().for_each(|node| node.backend.thaw());
    cluster.pass(LEASE_MS - 500).await;
    assert_eq!(served(), before);
    cluster.pass(1000).await;
    assert_eq!(served(), ALL);
}
