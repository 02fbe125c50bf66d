//! A declaration holds only what its key could submit.

use crate::platform::tenant;
use crate::world::*;
use leasehold_contract::*;
use serde_json::{Value, json};

#[tokio::test(start_paused = true)]
async fn each_part_that_the_key_could_not_submit_is_left_out_with_a_warning() {
    let world = World::new().await;
    let a = tenant(&world).await;
    let hook =
        |lane: &str, priority: i32| json!({"after_failure": {"kind": "alert", "lane": lane, "priority": priority}});
    for (priority, policy, left_out) in [
        (1, json!({"max_retries": 3}), &[][..]),
        (1, hook("mail", 1), &[]),
        (9000, json!({"max_retries": 3}), &["priority"]),
        (9000, json!({"budget_ids": [id(5).uuid()]}), &["priority", "policy"]),
        (1, json!({"fair_key": "mine"}), &["policy"]),
        (1, hook("default", 1), &["policy"]),
        (1, hook("a:mail", 9000), &["policy"]),
        (1, json!({"mailbox": {"name": "wallet", "key": "bob", "actor": true}}), &["policy"]),
    ] {
        let task = json!({"kind": "send", "lane": "a:mail", "priority": priority, "policy": policy});
        let warnings = a.declare_tasks(args!(DeclareTasks, {"tasks": [task]})).await.unwrap().warnings;
        assert_eq!(warnings.len(), left_out.len(), "{task}: {warnings:?}");
        for (warning, part) in warnings.iter().zip(left_out) {
            assert!(warning.contains(&format!("\"send\" is declared without its {part}")), "{warning}");
        }
        let stored = world.engine.list_tasks(ListTasks::default()).await.unwrap().items.remove(0);
        let stored_policy = stored.policy.map(|json| serde_json::from_slice::<Value>(json.bytes()).unwrap());
        assert_eq!(stored.priority, (!left_out.contains(&"priority")).then_some(priority));
        assert_eq!(stored_policy, (!left_out.contains(&"policy")).then_some(policy));
    }
}

#[tokio::test(start_paused = true)]
async fn a_tenant_declares_the_schema_only_of_its_own_actors() {
    let world = World::new().await;
    let tasks = ["a:cart.add", "wallet.add"].map(|kind| json!({"kind": kind, "lane": "a:actors"}));
    let declare = args!(DeclareTasks, {"tasks": tasks, "actors": {"a:cart": 2, "wallet": 9}});
    let warnings = world.tenant("a").await.declare_tasks(declare).await.unwrap().warnings;
    assert!(
        matches!(&warnings[..], [one] if one.contains("wallet does not belong to the namespace a")),
        "{warnings:?}"
    );
    let stored = world.engine.list_tasks(ListTasks::default()).await.unwrap().items;
    let schemas: Vec<_> = stored.into_iter().map(|task| task.actor.map(|actor| actor.schema)).collect();
    assert_eq!(schemas, [Some(2), None]);
}
