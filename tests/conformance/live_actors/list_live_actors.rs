//! `list_live_actors`: the instances of each kind on each node.

use super::{add_one, describe, register};
use crate::case::Case;
use leasehold_contract::ListLiveActors;

async fn listed(case: &Case, name: Option<&str>) -> Vec<(String, Option<String>, u64)> {
    let mut args = ListLiveActors::default();
    args.name = name.map(str::to_owned);
    let page = case.engine.list_live_actors(args).await.unwrap();
    assert_eq!(page.missing_nodes, [""; 0]);
    page.items.into_iter().map(|item| (item.name, item.node, item.instances)).collect()
}

pub async fn a_registered_actor_is_listed_with_its_node_and_its_instances(case: &mut Case) {
    assert_eq!(listed(case, None).await, []);
    register(case);
    let node = describe(case, "ann").await.node;
    assert_eq!(listed(case, None).await, [("tally".to_owned(), node.clone(), 0)]);

    for key in ["ann", "ben", "ann"] {
        add_one(case, key).await;
    }
    assert_eq!(listed(case, Some("tally")).await, [("tally".to_owned(), node, 2)]);
    assert_eq!(listed(case, Some("other")).await, []);
}

crate::suite::cases! {
    a_registered_actor_is_listed_with_its_node_and_its_instances
}
