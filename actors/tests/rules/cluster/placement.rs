//! Nodes take and keep their shares.

use super::{ALL, CONFIG, Cluster, LEASE_MS, SETTLE_MS};

use leasehold_actors::cluster::{ClusterOptions, Hold, NodeInfo, PlacementOverrides};
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::Membership;
use leasehold_contract::Executions;
use leasehold_core::ids::Namespace;
use leasehold_core::partition::Partition;
use leasehold_memory::MemoryBackend;
use std::sync::Arc;

fn flows(cluster: &Cluster, node: usize) -> Vec<Partition> {
    CONFIG.flows().filter(|at| cluster.serves(node, *at)).collect()
}

#[tokio::test]
async fn a_node_alone_serves_at_once_and_a_second_gets_its_share_after_the_settling_time() {
    let mut cluster = Cluster::new();
    cluster.join(|_| {}).await;
    assert_eq!(cluster.served(), [ALL]);
    cluster.join(|_| {}).await;
    cluster.pass(SETTLE_MS - 100).await;
    assert_eq!(cluster.served(), [ALL, 0]);
    cluster.pass(300).await;
    assert_eq!([0, 1].map(|node| flows(&cluster, node).len()), [3, 3]);
    assert_eq!(cluster.served().iter().sum::<usize>(), ALL);
}

#[tokio::test]
async fn the_partitions_of_a_dead_node_are_shared_out_when_its_lease_ends_and_no_others_move() {
    let cluster = Cluster::of(3).await;
    let moved = || cluster.report(0).moved + cluster.report(1).moved;
    let (id, before) = (cluster.id_at(2), moved());
    cluster.kill(2).await;
    let (refused, ms) = cluster.time(cluster.engine(0).create_execution(cluster.nodes[0].create_args(id))).await;
    assert_eq!((refused.unwrap_err().code(), ms), ("partition_unavailable", 2000));
    cluster.pass(LEASE_MS - 2000).await;
    assert_eq!([0, 1].map(|node| flows(&cluster, node).len()), [3, 3]);
    cluster.engine(0).create_execution(cluster.nodes[0].create_args(id)).await.unwrap();
    cluster.pass(2 * SETTLE_MS).await;
    assert_eq!(moved(), before);
}

#[tokio::test]
async fn an_idle_cluster_sends_the_store_only_its_heartbeats() {
    let cluster = Cluster::of(3).await;
    // The duties look once at what their node has inherited.
    cluster.pass(70_000).await;
    let requests = || cluster.nodes.iter().map(|node| node.backend.requests()).sum::<u64>();
    let before = requests();
    cluster.pass(20_000).await;
    assert_eq!(requests() - before, 3 * 10);
}

#[tokio::test]
async fn a_cut_between_nodes_moves_nothing_and_heals() {
    let cluster = Cluster::of(2).await;
    let (id, served) = (cluster.id_at(1), cluster.served());
    cluster.create(0, 1).await;
    cluster.pipes.cut("0", "1");
    let create = || async { cluster.engine(0).create_execution(cluster.nodes[0].create_args(id)).await };
    assert_eq!(cluster.time(create()).await.0.unwrap_err().code(), "outcome_unknown");
    assert_eq!(cluster.time(create()).await.0.unwrap_err().code(), "partition_unavailable");
    cluster.pass(2 * LEASE_MS).await;
    assert_eq!((cluster.served(), cluster.report(0).unreachable), (served.clone(), served[1]));
    cluster.pipes.heal();
    cluster.time(create()).await.0.unwrap();
}

#[tokio::test]
async fn a_node_with_a_wrong_secret_or_address_gets_nothing_and_the_others_share_all() {
    type Change = fn(&mut ClusterOptions);
    let wrong: [(Change, &str); 2] = [
        (|options| options.secret = Some(b"a different secret".to_vec()), "secret"),
        (|options| options.address = "nowhere".to_owned(), "nowhere"),
    ];
    for (change, named) in wrong {
        let mut cluster = Cluster::new();
        cluster.join(|_| {}).await;
        cluster.join(change).await;
        cluster.join(|_| {}).await;
        cluster.pass(2 * SETTLE_MS).await;
        assert_eq!([0, 1, 2].map(|node| flows(&cluster, node).len()), [3, 0, 3]);
        let troubles: Vec<_> = cluster.report(0).links.into_iter().filter_map(|link| link.trouble).collect();
        assert!(matches!(&troubles[..], [only] if only.contains(named)), "{troubles:?}");
    }
}

#[tokio::test]
async fn a_hold_stops_balancing_but_not_a_pin_or_a_drain() {
    let mut cluster = Cluster::of(1).await;
    let store = cluster.nodes[0].store_view();
    PlacementOverrides::change(&store, |wishes| wishes.hold = Some(Hold::default())).await.unwrap();
    cluster.join(|_| {}).await;
    cluster.pass(2 * SETTLE_MS).await;
    assert_eq!(cluster.served(), [ALL, 0]);
    PlacementOverrides::change(&store, |wishes| drop(wishes.pins.insert(4, "1".to_owned()))).await.unwrap();
    cluster.pass(2200).await;
    assert_eq!(flows(&cluster, 1), [Partition::flow(4)]);
    let first = cluster.report(0).node.unwrap();
    PlacementOverrides::change(&store, |wishes| wishes.drained = [first].into()).await.unwrap();
    cluster.pass(2200).await;
    assert_eq!(cluster.served(), [0, ALL]);
    assert!(cluster.report(0).is_ready, "a drained node still answers");
}

#[tokio::test]
async fn new_ids_lie_in_partitions_of_their_node() {
    let cluster = Cluster::of(3).await;
    let (engine, namespace) = (cluster.engine(1), Namespace::try_new("test").unwrap());
    let mint = |_| engine.env().new_executions.execution_id(&namespace, None, cluster.entropy.uuid()).home();
    let homes: std::collections::BTreeSet<_> = (0..400).map(mint).collect();
    assert_eq!(Vec::from_iter(homes), flows(&cluster, 1));
}

#[tokio::test]
async fn a_store_for_one_node_refuses_a_cluster() {
    let Cluster { store, clock, entropy, pipes, .. } = Cluster::new();
    let backend = Arc::new(MemoryBackend::new(store, clock.clone()).exclusively());
    let env =
        Env::new(backend, clock, entropy, EngineOptions::default()).clustered(ClusterOptions::new(pipes.at("0"), "0"));
    let refusal = EngineHandle::start(env).await.unwrap_err().to_string();
    assert!(refusal.contains("needs a shared store"), "{refusal}");
}

#[tokio::test]
async fn a_node_that_cannot_read_what_another_writes_gives_its_partitions_up() {
    let cluster = Cluster::of(2).await;
    let store = cluster.nodes[0].store_view();
    let newer = store
        .roster()
        .await
        .unwrap()
        .members
        .into_iter()
        .find(|one| Some(one.row.node) == cluster.report(1).node)
        .unwrap();
    let mut card = NodeInfo::decode(&newer.card.unwrap()).unwrap();
    (card.record, card.writes) = (card.record + 1, card.record + 1);
    store.publish_card(newer.row.node, &serde_json::to_vec(&card).unwrap()).await.unwrap();
    cluster.pass(2200).await;
    assert_eq!(cluster.served(), [0, ALL]);
}

#[tokio::test]
async fn a_leap_of_the_wall_clock_ends_the_trust_in_memory_until_a_heartbeat_that_comes_early() {
    let cluster = Cluster::of(1).await;
    let holds = || async { cluster.engine(0).status().await.unwrap().lease_holds };
    cluster.clock.step_wall(900);
    assert!(holds().await);
    cluster.clock.step_wall(200);
    assert!(!holds().await);
    cluster.pass(100).await;
    assert!(holds().await);
}

#[tokio::test]
async fn a_node_without_a_label_is_named_after_the_address_that_it_advertises() {
    let mut cluster = Cluster::new();
    cluster.join(|options| options.address = "public:7421".to_owned()).await;
    let card = cluster.nodes[0].store_view().roster().await.unwrap().members.remove(0).card.unwrap();
    assert_eq!(NodeInfo::decode(&card).unwrap().label, "public:7421");
}
