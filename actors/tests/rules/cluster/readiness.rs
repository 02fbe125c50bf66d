//! A node is ready only while it can serve, and an outage for all takes no node out.

use super::{ALL, Cluster, LEASE_MS, SETTLE_MS};
use leasehold_contract::{Executions, Work};

impl Cluster {
    fn is_ready(&self, node: usize) -> bool {
        self.engine(node).cluster_readiness().unwrap().is_ok()
    }

    async fn poll_at(&self, node: usize) -> Result<usize, &'static str> {
        let polled = self.time(self.engine(node).poll_tasks(self.nodes[node].poll(1, 0))).await.0;
        polled.map(|tasks| tasks.len()).map_err(|error| error.code())
    }

    fn cut_between(&self, pairs: &[(usize, usize)]) {
        for (one, other) in pairs {
            self.pipes.cut(&one.to_string(), &other.to_string());
            self.pipes.cut(&other.to_string(), &one.to_string());
        }
    }

    /// Returns the labels of the nodes that a node reports as lost.
    fn lost(&self, node: usize) -> Vec<String> {
        self.report(node).lost.into_iter().map(|lost| lost.label).collect()
    }
}

#[tokio::test]
async fn a_first_node_and_those_that_start_with_it_are_ready_at_once() {
    let mut cluster = Cluster::new();
    for weight in [1.0, 1.0, 0.0] {
        cluster.join(|options| options.weight = weight).await;
        assert!(cluster.is_ready(cluster.nodes.len() - 1));
    }
}

#[tokio::test]
async fn a_node_with_a_weight_is_not_ready_before_a_peer_has_reached_it() {
    for (weight, is_ready) in [(1.0, false), (0.0, true)] {
        let mut cluster = Cluster::of(1).await;
        cluster.join(|options| (options.address, options.weight) = ("closed".to_owned(), weight)).await;
        cluster.pass(SETTLE_MS).await;
        cluster.create(1, 0).await;
        let verdict = cluster.engine(1).cluster_readiness().unwrap();
        assert_eq!((cluster.is_ready(0), verdict.is_ok()), (true, is_ready));
        assert!(verdict.err().is_none_or(|cause| cause.contains("cluster.advertise")));
    }
}

#[tokio::test]
async fn a_node_that_reaches_no_owner_for_a_lease_refuses_polls_until_it_does() {
    let mut cluster = Cluster::of(1).await;
    cluster.join(|options| options.weight = 0.0).await;
    assert!(cluster.is_ready(1));
    cluster.create(0, 0).await;
    cluster.pipes.cut("1", "0");
    cluster.pass(LEASE_MS).await;
    assert_eq!((cluster.is_ready(1), cluster.poll_at(1).await), (true, Ok(0)));
    cluster.pass(2500).await;
    assert!(cluster.engine(1).cluster_isolation().unwrap().contains("any node that owns partitions"));
    assert_eq!((cluster.is_ready(1), cluster.poll_at(1).await), (false, Err("partition_unavailable")));
    assert!(cluster.is_ready(0));
    cluster.pipes.heal();
    cluster.pass(2500).await;
    assert_eq!((cluster.is_ready(1), cluster.poll_at(1).await), (true, Ok(1)));
}

#[tokio::test]
async fn nodes_without_a_weight_are_not_ready_once_the_last_owner_is_gone() {
    let mut cluster = Cluster::of(1).await;
    for node in [1, 2] {
        cluster.join(|options| options.weight = 0.0).await;
        assert!(cluster.is_ready(node));
    }
    cluster.kill(0).await;
    cluster.pass(LEASE_MS + 2000).await;
    assert_eq!((cluster.is_ready(1), cluster.poll_at(2).await), (false, Err("partition_unavailable")));
}

#[tokio::test]
async fn a_node_that_alone_has_lost_the_store_is_not_ready_and_the_others_name_it() {
    let cluster = Cluster::of(3).await;
    assert!(cluster.is_ready(2));
    cluster.nodes[2].backend.freeze();
    cluster.pass(LEASE_MS + 1000).await;
    assert!(cluster.engine(2).cluster_readiness().unwrap().unwrap_err().contains("lost its lease"));
    assert_eq!(cluster.poll_at(2).await, Err("partition_unavailable"));
    assert_eq!((cluster.is_ready(0), cluster.lost(0), cluster.lost(1)), (true, vec!["2".into()], vec!["2".into()]));
    cluster.nodes[2].backend.thaw();
    cluster.pass(1000).await;
    assert!(cluster.is_ready(2));
    assert!(cluster.lost(0).is_empty(), "a node that has registered again is not lost");

    cluster.leave(1).await;
    cluster.time(cluster.engine(1).shutdown()).await;
    cluster.pass(LEASE_MS).await;
    assert_eq!((cluster.report(0).links.len(), cluster.lost(0)), (1, vec![]), "a node that left is not lost");
}

#[tokio::test]
async fn an_outage_of_the_store_takes_out_only_the_node_for_which_it_goes_on() {
    let cluster = Cluster::of(2).await;
    let ready = || [0, 1].map(|node| cluster.is_ready(node));
    assert_eq!(ready(), [true; 2]);
    cluster.nodes.iter().for_each(|node| node.backend.freeze());
    cluster.pass(2 * LEASE_MS).await;
    assert_eq!(ready(), [true; 2]);
    cluster.nodes[0].backend.thaw();
    cluster.pass(2500).await;
    assert_eq!(ready(), [true, false]);
}

#[tokio::test]
async fn a_node_that_reaches_no_peer_for_a_lease_steps_back_until_it_reaches_them() {
    let cluster = Cluster::of(3).await;
    let before = cluster.served();
    let id = cluster.id_at(2);
    cluster.cut_between(&[(2, 0), (2, 1)]);
    cluster.pass(LEASE_MS).await;
    assert_eq!((cluster.served(), cluster.is_ready(2)), (before.clone(), true));

    cluster.pass(LEASE_MS).await;
    assert!(cluster.engine(2).cluster_readiness().unwrap().unwrap_err().contains("reaches no other node"));
    assert_eq!((cluster.served()[2], cluster.served().iter().sum()), (0, ALL));
    cluster.engine(0).create_execution(cluster.nodes[0].create_args(id)).await.unwrap();
    let incarnation = cluster.report(2).node;
    cluster.pass(2 * LEASE_MS).await;
    assert_eq!((cluster.report(2).node, cluster.is_ready(2), cluster.is_ready(0)), (incarnation, false, true));

    cluster.pipes.heal();
    cluster.pass(SETTLE_MS + 3000).await;
    assert_eq!((cluster.served(), cluster.is_ready(2)), (before, true));
}

#[tokio::test]
async fn a_node_that_has_stepped_back_takes_over_when_the_others_die() {
    let cluster = Cluster::of(3).await;
    cluster.cut_between(&[(2, 0), (2, 1)]);
    cluster.pass(2 * LEASE_MS).await;
    assert_eq!(cluster.served()[2], 0);
    cluster.kill(0).await;
    cluster.kill(1).await;
    cluster.pass(LEASE_MS + 500).await;
    assert_eq!((cluster.served()[2], cluster.is_ready(2)), (ALL, true));
}

#[tokio::test]
async fn no_node_steps_back_if_each_reaches_a_peer_or_none_does() {
    for cuts in [&[(0, 1)][..], &[(0, 1), (0, 2), (1, 2)]] {
        let cluster = Cluster::of(3).await;
        let before = cluster.served();
        cluster.cut_between(cuts);
        cluster.pass(3 * LEASE_MS).await;
        assert_eq!((cluster.served(), [0, 1, 2].map(|node| cluster.is_ready(node))), (before, [true; 3]));
    }
}

#[tokio::test]
async fn the_only_node_with_a_weight_does_not_step_back() {
    let mut cluster = Cluster::of(1).await;
    for _ in 0..2 {
        cluster.join(|options| options.weight = 0.0).await;
    }
    let incarnation = cluster.report(0).node;
    cluster.cut_between(&[(0, 1), (0, 2)]);
    cluster.pass(3 * LEASE_MS).await;
    assert_eq!((cluster.report(0).node, cluster.served()[0], cluster.is_ready(0)), (incarnation, ALL, true));
}
