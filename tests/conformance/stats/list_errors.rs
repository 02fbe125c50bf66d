//! `list_errors`: recent failures in groups of equal ones.

use crate::case::Case;
use crate::journal;
use leasehold_contract::{ErrorGroup, ErrorPage, FailExecution};
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::state::TerminalOutcome;
use leasehold_tests::harness::{LANE, act};
use serde_json::{Value, from_value, json};

async fn list(case: &Case, args: Value) -> ErrorPage {
    case.engine.list_errors(from_value(args).unwrap()).await.unwrap()
}

async fn failed(case: &Case, namespace: &'static str, reason: &str) -> ExecutionId {
    let held = case.lease(case.created(|create| create.namespace = Namespace::new(namespace)).await).await.execution;
    case.engine.fail_execution(FailExecution { failure_reason: reason.into(), ..act::failure(&held) }).await.unwrap();
    case.advance(1);
    held.execution_id
}

async fn members(case: &Case, group: &ErrorGroup) -> Vec<ExecutionId> {
    let page = case.engine.search_executions(group.search.clone().into()).await.unwrap();
    page.items.into_iter().map(|found| found.execution_id).collect()
}

pub async fn equal_failures_are_one_group_whose_search_finds_them(case: &mut Case) {
    let began = case.now();
    let first = failed(case, "shop", "order 17 has no \"tea\" in stock\n  at line 3").await;
    let last = failed(case, "shop", "order 4711 has no \"coffee\" in stock").await;
    let foreign = failed(case, "bank", "order 18 has no \"tea\" in stock").await;
    let retrying = case.retrying().await.execution.execution_id;
    case.completed().await;
    case.ended(TerminalOutcome::Cancelled).await;
    case.lapsed().await;

    let page = list(case, json!({})).await;
    let counts: Vec<_> = page.items.iter().map(|group| (&*group.pattern, group.failed, group.retried)).collect();
    assert_eq!(
        counts,
        [("order … has no … in stock", 2, 0), ("order … has no … in stock", 1, 0), ("broken pipe", 0, 1)]
    );
    let group = &page.items[0];
    assert_eq!((group.first_at.0, group.last_at.0, group.trend.iter().sum()), (began, began.plus(1), 2_u64));
    assert_eq!((&*group.sample, group.category.as_deref()), ("order 4711 has no \"coffee\" in stock", Some("net")));
    assert_eq!((group.lanes[0].lane_id.as_str(), group.lanes[0].failed), (LANE, 2));
    for (group, ids) in page.items.iter().zip([vec![last, first], vec![foreign], vec![retrying]]) {
        assert_eq!((&group.execution_ids, &members(case, group).await), (&ids, &ids));
    }

    for (args, wanted, next) in [
        (json!({"namespace": "bank"}), 1..2, None),
        (json!({"limit": 2}), 0..2, Some("2")),
        (json!({"cursor": "2", "kind": "send", "category": "net"}), 2..3, None),
        (json!({"cursor": "9"}), 0..0, None),
        (json!({"lane": "other"}), 0..0, None),
        (json!({"kind": "other"}), 0..0, None),
        (json!({"category": "other"}), 0..0, None),
    ] {
        let part = list(case, args).await;
        assert_eq!((&part.items[..], part.next.as_deref()), (&page.items[wanted], next));
    }
    for args in [
        json!({"limit": 0}),
        json!({"window_ms": 86_400_001}),
        json!({"cursor": "x"}),
        json!({"kind": ""}),
        json!({"category": ""}),
    ] {
        case.code(case.engine.list_errors(from_value(args).unwrap()).await, "invalid_input");
    }
}

pub async fn an_expiry_is_final_and_a_step_s_try_and_a_misuse_are_retried(case: &mut Case) {
    let expired = case.ended(TerminalOutcome::Expired).await.execution.execution_id;
    let mut run = journal::start(case).await;
    let tried = |reason| json!({"kind": "error", "name": "pay", "reason": reason, "category": "net", "sleep_ms": 9});
    let write = run.next(&json!([tried("no answer in 3 s")]));
    case.engine.write_steps(write.clone()).await.unwrap();
    run.send(case, write).await;
    let misuse = json!({"kind": "error", "reason": "used twice", "category": "step_misused", "sleep_ms": 1000});
    run.write(case, json!([{"kind": "error", "name": "last", "reason": "no try follows"}])).await;
    let id = run.id;
    run.park(case, json!([tried("no answer in 9 s"), misuse]), 100).await;

    let page = list(case, json!({})).await;
    let counts = page.items.iter().map(|group| (group.failed, group.retried, group.step_tries, group.is_misuse()));
    assert_eq!(counts.collect::<Vec<_>>(), [(1, 0, 0, false), (0, 2, 2, false), (0, 1, 1, true)]);
    assert_eq!(page.items[1].pattern, "step \"pay\" failed: no answer in … s");
    for (group, id) in page.items.iter().zip([expired, id, id]) {
        assert_eq!((group.execution_ids.clone(), members(case, group).await), (vec![id], vec![id]));
    }
}

pub async fn encrypted_reasons_are_one_readable_group(case: &mut Case) {
    let sealed = |data: &str| json!({"$leasehold": {"codec": "c", "data": data.repeat(2000)}}).to_string();
    let (first, second) = (failed(case, "shop", &sealed("a")).await, failed(case, "shop", &sealed("b")).await);
    let [group] = <[ErrorGroup; 1]>::try_from(list(case, json!({})).await.items).unwrap();
    assert_eq!([&group.pattern, &group.sample], ["(encrypted reason)"; 2]);
    assert_eq!(members(case, &group).await, [second, first]);
    let mut run = journal::start(case).await;
    let tried = |name| json!({"kind": "error", "name": name, "reason": sealed(name), "sleep_ms": 9});
    run.write(case, json!([tried("a"), tried("b")])).await;
    assert_eq!(list(case, json!({})).await.items[1].step_tries, 2);
}

crate::suite::cases! {
    codes [invalid_input]
    encrypted_reasons_are_one_readable_group
    equal_failures_are_one_group_whose_search_finds_them
    an_expiry_is_final_and_a_step_s_try_and_a_misuse_are_retried
}
