//! `put_actor_with_warnings`: a first state without a schema is likely a mistake once workers declare a later one.

use super::{about, read_as};
use crate::case::Case;
use serde_json::json;

pub async fn only_a_first_state_that_would_be_migrated_by_default_gets_a_warning(case: &mut Case) {
    let tasks = ["cart.add", "cart.v2.add", "chat.say"].map(|kind| json!({"execution_kind": kind, "lane_id": "any"}));
    let declared = json!({"tasks": tasks, "actors": {"cart": 2, "cart.v2": 1, "chat": 1}});
    case.engine.declare_tasks(read_as(&declared)).await.unwrap();
    let put = async |members| case.engine.put_actor_with_warnings(about(members)).await.unwrap();
    let first = put(json!({"state": {}})).await;
    assert!(first.schema == Some(1) && first.warnings.concat().contains("migrate it to 2"), "{first:?}");
    for quiet in [
        json!({"state": {}, "if_version": first.version}),
        json!({"state": {}, "key": "ben", "schema": 1}),
        json!({"state": {}, "name": "cart.v2"}),
        json!({"state": {}, "name": "car"}),
    ] {
        assert_eq!(put(quiet).await.warnings, [""; 0]);
    }
}

crate::suite::cases! {
    codes []
    only_a_first_state_that_would_be_migrated_by_default_gets_a_warning
}
