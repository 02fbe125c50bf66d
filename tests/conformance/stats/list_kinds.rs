//! `list_kinds`: the recent work of each kind.

use crate::case::Case;
use leasehold_core::ids::Namespace;
use leasehold_tests::harness::act;
use serde_json::{from_value, json};

pub async fn ends_retries_and_run_times_are_counted_by_namespace_in_a_shared_lane(case: &mut Case) {
    for ms in [100, 300] {
        let held = case.lease(case.created(|create| create.namespace = Namespace::new("bank")).await).await.execution;
        case.advance(ms);
        case.engine.fail_execution(act::failure(&held)).await.unwrap();
    }
    case.completed().await;
    case.retrying().await;
    let list = |args| case.engine.list_kinds(from_value(args).unwrap());
    let all = list(json!({})).await.unwrap().items;
    let counts: Vec<_> =
        all.iter().map(|row| [row.counts.created, row.counts.completed, row.counts.failed, row.retried]).collect();
    assert_eq!(counts, [[2, 0, 2, 0], [2, 1, 0, 1]]);
    assert_eq!((all[0].run_mean_ms(), all[0].run_max_ms), (Some(200), 300));
    for (args, count) in [(json!({"namespace": "bank"}), 1), (json!({"kind": "x"}), 0), (json!({"lane": "x"}), 0)] {
        assert_eq!(list(args).await.unwrap().items, all[..count]);
    }
    for args in [json!({"window_ms": 3_600_001}), json!({"kind": ""})] {
        case.code(list(args).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    ends_retries_and_run_times_are_counted_by_namespace_in_a_shared_lane
}
