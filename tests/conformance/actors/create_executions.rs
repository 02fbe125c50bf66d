//! `create_executions`: the items of one mailbox keep their order.

use super::{about, enqueue, ordered};
use crate::case::{Case, meets};
use crate::flows::graph::cancel;
use leasehold_contract::CreateOutcome;
use leasehold_core::ids::LaneId;
use serde_json::json;

pub async fn a_bulk_keeps_the_order_of_each_key_although_some_items_wait_for_loads(case: &mut Case) {
    enqueue::<1>(case, "b").await;
    case.restart().await;
    let mut all: Vec<_> = (0..131).map(|_| ordered(case, "a")).collect();
    all.reverse();
    (all[0].idempotency_key, all[0].lane_id) = (Some("cold".into()), LaneId::new("cold"));
    all[1].execution_kind = "".into();
    all[2] = case.create(case.id());
    all.extend([ordered(case, "b"), ordered(case, "a")]);
    let mut ids: Vec<_> = all.iter().map(|args| args.execution_id).collect();
    let outcomes = case.engine.create_executions(all).await.unwrap();
    meets(outcomes[1].clone(), "invalid_input");
    ids.remove(1);
    assert!(outcomes.iter().flatten().map(CreateOutcome::execution_id).eq(ids.iter().copied()));
    ids.remove(130);
    ids.remove(1);
    let shown = async || case.engine.describe_mailbox(about(json!({"name": "ordered", "key": "a"}))).await.unwrap();
    assert_eq!((shown().await.count, &shown().await.messages[..64]), (130, &ids[..64]));
    futures::future::join_all(ids.drain(..70).map(|id| cancel(case, id))).await;
    assert_eq!(shown().await.messages, ids);
}

crate::suite::cases! {
    a_bulk_keeps_the_order_of_each_key_although_some_items_wait_for_loads
}
