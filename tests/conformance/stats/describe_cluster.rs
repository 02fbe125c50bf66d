//! `describe_cluster`: the nodes and their partitions.

use crate::case::Case;
use leasehold_contract::DescribeCluster;

pub async fn the_nodes_own_all_partitions_and_one_of_them_answers(case: &mut Case) {
    case.waiting().await;
    let view = case.engine.describe_cluster(DescribeCluster::default()).await.unwrap();
    let all = case.handle.env().options.partitions.all().count() as u32;
    let owned = view.items.iter().map(|node| node.partitions).sum();
    assert_eq!((view.partitions, owned, view.free_partitions), (all, all, 0));
    assert_eq!((view.is_cluster, &*view.store), (view.items.len() > 1, case.backend.tag().as_str()));
    assert_eq!(view.items.iter().filter(|node| node.is_self).count(), 1);
}

crate::suite::cases! {
    the_nodes_own_all_partitions_and_one_of_them_answers
}
