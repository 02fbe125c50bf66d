//! `list_schedules`: pages through the schedules of all partitions.

use crate::case::Case;
use crate::timed::{put, schedule};
use leasehold_contract::DeclareSchedules;
use serde_json::json;

async fn names(case: &Case, mut args: serde_json::Value) -> Vec<String> {
    let mut names = Vec::new();
    args["limit"] = 2.into();
    loop {
        let page = case.engine.list_schedules(serde_json::from_value(args.clone()).unwrap()).await.unwrap();
        names.extend(page.items.iter().map(|one| format!("{} {}", one.namespace, one.name)));
        let Some(next) = page.next else { break };
        args["cursor"] = next.into();
    }
    names.sort();
    names
}

pub async fn pages_hold_the_schedules_of_a_namespace_or_an_owner(case: &mut Case) {
    for (namespace, name) in [("default", "a"), ("default", "app"), ("default", "z"), ("x:1", "a")] {
        put(case, name, &json!({"namespace": namespace})).await;
    }
    case.engine.declare_schedules(DeclareSchedules::new("app", vec![schedule("a", &json!({}))])).await.unwrap();
    case.settle().await;
    assert_eq!(names(case, json!({})).await, ["default a", "default app", "default app:a", "default z", "x:1 a"]);
    assert_eq!(names(case, json!({"namespace": "x:1"})).await, ["x:1 a"]);
    assert_eq!(names(case, json!({"owner": "app"})).await, ["default app:a"]);
    for args in [json!({"cursor": "x"}), json!({"limit": 0}), json!({"owner": "a:b"})] {
        case.code(case.engine.list_schedules(serde_json::from_value(args).unwrap()).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    pages_hold_the_schedules_of_a_namespace_or_an_owner
}
