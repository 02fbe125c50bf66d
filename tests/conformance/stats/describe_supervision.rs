//! `describe_supervision`: the actors and tasks of all nodes.

use crate::case::Case;
use leasehold_contract::DescribeSupervision;

pub async fn each_partition_has_an_actor_and_nothing_has_failed(case: &mut Case) {
    case.waiting().await;
    let tree = case.engine.describe_supervision(DescribeSupervision::default()).await.unwrap();
    let all = case.handle.env().options.partitions.all().count() as u64;
    assert_eq!((&*tree.items[0].kind, tree.items[0].running), ("partition", all));
    assert!(tree.items.iter().all(|row| row.restarts == 0 && row.last_failure.is_none()), "{tree:?}");
    assert!(tree.missing_nodes.is_empty(), "{tree:?}");
}

crate::suite::cases! {
    each_partition_has_an_actor_and_nothing_has_failed
}
