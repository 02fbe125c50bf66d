//! `list_tasks`: lists the catalogue.

use super::{declare, listed, serve, task};
use crate::case::Case;
use leasehold_contract::ListTasks;
use leasehold_tests::harness::LANE;
use serde_json::{Value, json};

/// Returns the tasks of all pages.
async fn names(case: &Case, args: Value) -> Vec<String> {
    let (mut args, mut names): (ListTasks, _) = (serde_json::from_value(args).unwrap(), Vec::new());
    loop {
        let page = case.engine.list_tasks(args.clone()).await.unwrap();
        names.extend(page.items.iter().map(|one| format!("{} {} {}", one.namespace, one.execution_kind, one.lane_id)));
        args.cursor = page.next;
        if args.cursor.is_none() {
            return names;
        }
    }
}

pub async fn filters_and_pages_find_each_task_once(case: &mut Case) {
    declare(case, "a", (0..70).map(|number| task(&number.to_string(), "z")).collect()).await;
    declare(case, "n", vec![task("1:é", "x"), task("1", "y"), task("1", "x"), task("0", "y")]).await;
    declare(case, "nn", vec![task("1", "x")]).await;
    assert_eq!(names(case, json!({"limit": 64})).await.len(), 75);
    assert_eq!(names(case, json!({"lane": "x", "limit": 1})).await, ["n 1 x", "n 1:é x", "nn 1 x"]);
    assert_eq!(names(case, json!({"kind": "0"})).await, ["a 0 z", "n 0 y"]);
    assert_eq!(names(case, json!({"namespace": "n", "kind": "1", "limit": 1})).await, ["n 1 x", "n 1 y"]);
    assert_eq!(names(case, json!({"namespace": "n"})).await.len(), 4);
    for args in [json!({"limit": 0}), json!({"limit": 257}), json!({"cursor": "1:é"})] {
        case.code(case.engine.list_tasks(serde_json::from_value(args).unwrap()).await, "invalid_input");
    }
}

pub async fn a_task_counts_the_live_workers_with_its_lane_and_kind(case: &mut Case) {
    declare(case, "n", vec![task("a", LANE), task("a", "z"), task("b", LANE)]).await;
    serve(case, "a").await;
    for (ms, workers) in [(0, [1, 0, 0]), (30_000, [0; 3])] {
        case.advance(ms);
        assert_eq!(listed(case).await.iter().map(|one| one.workers).collect::<Vec<_>>(), workers);
    }
}

crate::suite::cases! {
    codes [invalid_input]
    filters_and_pages_find_each_task_once
    a_task_counts_the_live_workers_with_its_lane_and_kind
}
