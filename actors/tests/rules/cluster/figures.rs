//! Any node shows the same minutes, errors, flows and nodes, and says when one is missing.

use super::{ALL, Cluster, LEASE_MS};
use crate::errors::fail;
use leasehold_contract::{
    DescribeCluster, Executions, Flows, ListErrors, NodeState, Operator, ReadThroughput, RecentFlowPage, Stats,
};
use leasehold_core::ids::{FlowId, Namespace};

#[tokio::test]
async fn minutes_and_errors_are_merged_and_name_a_missing_node() {
    let cluster = Cluster::of(3).await;
    let mut ids = Vec::new();
    for owner in [0, 1, 2, 2] {
        let node = &cluster.nodes[owner];
        ids.insert(0, cluster.id_at(owner));
        node.engine.create_execution(node.create_args(ids[0])).await.unwrap();
        fail(node, &cluster.time(node.claim()).await.0, &format!("port {owner} refused")).await.unwrap();
        cluster.pass(50).await;
    }
    let read = async |door| {
        let (engine, errors) = (cluster.engine(door), ListErrors::default());
        (engine.read_throughput(ReadThroughput::default()).await.unwrap(), engine.list_errors(errors).await.unwrap())
    };
    let all = read(0).await;
    assert_eq!([&read(1).await, &read(2).await], [&all; 2]);
    let (series, group) = (&all.0, &all.1.items[0]);
    assert_eq!((series.total[59].failed, &series.items[0].minutes), (4, &series.total));
    assert_eq!((all.1.total, group.failed, group.lanes[0].failed, group.trend[12]), (1, 4, 4, 4));
    assert_eq!((&*group.sample, &group.execution_ids), ("port 2 refused", &ids));

    cluster.kill(2).await;
    let (series, errors) = read(0).await;
    assert_eq!((series.total[59].failed, errors.items[0].failed), (2, 2));
    assert_eq!([series.missing_nodes, errors.missing_nodes], [["2 at 2"]; 2]);
    cluster.pass(2 * LEASE_MS).await;
    let (series, errors) = read(0).await;
    assert!(series.missing_nodes.is_empty() && series.known_since_at.0 > all.0.known_since_at.0.plus(LEASE_MS));
    assert_eq!(errors.known_since_at, series.known_since_at);
}

#[tokio::test]
async fn a_node_that_dies_is_silent_and_then_lost() {
    use NodeState::{Lost, Serving, Silent};
    let cluster = Cluster::of(3).await;
    let states = async || {
        let view = cluster.engine(0).describe_cluster(DescribeCluster::default()).await.unwrap();
        let owned = view.items.iter().map(|node| node.partitions as usize).sum::<usize>();
        (view.items.iter().map(|node| node.state).collect::<Vec<_>>(), owned)
    };
    assert_eq!(states().await, (vec![Serving; 3], ALL));
    cluster.kill(1).await;
    cluster.pass(LEASE_MS / 3).await;
    assert_eq!(states().await, (vec![Serving, Silent, Serving], ALL));
    cluster.pass(2 * LEASE_MS).await;
    assert_eq!(states().await, (vec![Serving, Serving, Lost], ALL));
}

#[tokio::test]
async fn the_newest_flows_are_listed_without_a_scan_and_all_of_them_whoever_owns_them() {
    let (cluster, mut ids) = (Cluster::of(2).await, Vec::new());
    let (engine, rare) = (cluster.engine(0), Namespace::new("rare"));
    // The owners keep 128 for each of the six partitions.
    for number in 0..900 {
        let namespace = if number == 3 { rare.clone() } else { Namespace::new("test") };
        ids.insert(0, FlowId::from(cluster.entropy.uuid()));
        cluster.time(engine.create_flow(ids[0], "kind".to_owned(), namespace)).await.0.unwrap();
        cluster.clock.advance(1);
    }
    let listed = |page: RecentFlowPage| page.flows.iter().map(|flow| flow.flow_id).collect::<Vec<_>>();
    let page = async |cursor, limit| listed(cluster.time(engine.list_recent_flows(cursor, limit)).await.0.unwrap());
    let records = || cluster.nodes.iter().map(|node| node.backend.records_read()).sum::<u64>();
    let check = async || {
        assert_eq!((page(None, 1000).await, page(Some(ids[889]), 5).await), (ids.clone(), ids[890..895].to_vec()));
        assert_eq!(listed(engine.list_recent_flows_of(&rare, None, 5).await.unwrap()), [ids[896]]);
        let before = records();
        assert_eq!(page(None, 5).await, ids[..5]);
        records() - before
    };
    assert_eq!(check().await, 10);
    cluster.kill(1).await;
    assert!(check().await > 100, "the partitions of a missing node are scanned");
    cluster.pass(2 * LEASE_MS).await;
    assert_eq!(check().await, 10);
}
