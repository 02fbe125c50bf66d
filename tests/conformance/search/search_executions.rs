//! `search_executions`: finds executions of all partitions, newest first.

use crate::case::Case;
use crate::flows::graph;
use crate::flows::graph::all_of;
use crate::flows::shapes::{fan_in, submit};
use leasehold_contract::{CreateQuotaPolicy, HoldExecution, SearchExecutions};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::time::Rfc3339;
use leasehold_tests::harness::act;
use serde_json::{Value, json};

/// Follows the cursor through pages of two.
async fn found(case: &Case, filter: &Value) -> Vec<ExecutionId> {
    let mut args = SearchExecutions { limit: Some(2), ..serde_json::from_value(filter.clone()).unwrap() };
    let mut ids = Vec::new();
    loop {
        let page = case.engine.search_executions(args.clone()).await.unwrap();
        assert!(page.items.len() == 2 || page.items.len() < 2 && page.next.is_none(), "{page:?}");
        ids.extend(page.items.iter().map(|item| item.execution_id));
        args.cursor = page.next;
        if args.cursor.is_none() {
            return ids;
        }
    }
}

pub async fn each_condition_narrows_and_an_end_moves_to_the_front(case: &mut Case) {
    assert_eq!(found(case, &json!({})).await, []);
    let (failed, plain) = (case.waiting().await, case.waiting().await);
    case.advance(10);
    let middle = Rfc3339(case.now());
    let mut odd = case.create(case.id_in(3));
    (odd.lane_id, odd.namespace, odd.execution_kind) = (LaneId::new("a&b=%"), Namespace::new("o'x"), "größe".into());
    odd.tags.insert("app.user".into(), "a=b, +c".into());
    let odd = case.engine.create_execution(odd).await.unwrap().execution_id();
    case.advance(10);
    let flow = graph::flow(case).await;
    let member = graph::member(case, flow).await;
    case.advance(10);
    let retrying = case.retrying().await.execution.execution_id;
    case.advance(10);
    graph::fail(case, failed).await;
    for (filter, expected) in [
        (json!({}), vec![failed, retrying, member, odd, plain]),
        (json!({"state": "Failed, delayed"}), vec![failed, retrying]),
        (json!({"state": "open", "kind": "send"}), vec![retrying, member, plain]),
        (json!({"state": "ended"}), vec![failed]),
        (json!({"lane": "a&b=%"}), vec![odd]),
        (json!({"namespace": "o'x"}), vec![odd]),
        (json!({"kind": "größe"}), vec![odd]),
        (json!({"tag": "app.user"}), vec![odd]),
        (json!({"tag": "app.user=a=b, +c"}), vec![odd]),
        (json!({"tag": "app.user="}), vec![]),
        (json!({"flow_id": flow}), vec![member]),
        (json!({"error": "n pipe"}), vec![failed, retrying]),
        (json!({"since": middle}), vec![failed, retrying, member, odd]),
        (json!({"until": middle}), vec![plain]),
    ] {
        assert_eq!(found(case, &filter).await, expected, "{filter}");
    }
    let row = case.engine.search_executions(SearchExecutions::default()).await.unwrap().items.remove(0);
    assert_eq!((row.error.as_deref(), row.attempts, row.ended_at), (Some("broken pipe"), 1, Some(Rfc3339(case.now()))));
    case.engine.replay_execution(act::replay(failed)).await.unwrap();
    assert_eq!(found(case, &json!({})).await, [retrying, member, odd, plain, failed]);
}

pub async fn pages_within_one_millisecond_have_no_gap_and_no_repeat(case: &mut Case) {
    let mut ids: Vec<_> = (0..14).map(|number| case.id_in(number % 4)).collect();
    case.engine.create_executions(ids.iter().map(|id| case.create(*id)).collect()).await.unwrap();
    for id in ids.iter().step_by(3) {
        graph::cancel(case, *id).await;
    }
    ids.sort_by_key(|id| std::cmp::Reverse(*id));
    assert_eq!(found(case, &json!({})).await, ids);
}

pub async fn a_filter_that_nothing_can_meet_is_refused(case: &mut Case) {
    let now = Rfc3339(case.now());
    let search = |filter| case.engine.search_executions(serde_json::from_value(filter).unwrap());
    for filter in [
        json!({"state": "faild"}),
        json!({"state": ""}),
        json!({"error": ""}),
        json!({"limit": 0}),
        json!({"limit": 1001}),
        json!({"cursor": "x"}),
        json!({"since": now, "until": now}),
    ] {
        case.code(search(filter).await, "invalid_input");
    }
    case.code(search(json!({"tag": "user=7"})).await, "invalid_tag_key");
}

pub async fn slots_and_holds_beneath_dependencies_are_found(case: &mut Case) {
    let quota = case.id().uuid().into();
    case.engine
        .create_quota_policy(CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(quota) })
        .await
        .unwrap();
    let policy = json!({"quota_policy_id": quota}).to_string();
    let running = case.created(|create| create.policy_json = Some(policy.clone().into())).await;
    assert_eq!(case.engine.poll_tasks(case.poll()).await.unwrap().len(), 1);
    case.advance(1);
    let behind = case.created(|create| create.policy_json = Some(policy.clone().into())).await;
    submit(case, fan_in(case, 1, all_of())).await;
    let (_, members) = submit(case, fan_in(case, 1, all_of())).await;
    case.engine.hold_execution(HoldExecution { execution_id: members[1], reason: None }).await.unwrap();
    assert_eq!(found(case, &json!({"quota": quota})).await, [behind, running]);
    assert_eq!(found(case, &json!({"slot_of": quota})).await, [running]);
    assert_eq!(found(case, &json!({"held": true})).await, [members[1]]);
}

crate::suite::cases! {
    codes [invalid_input invalid_tag_key]
    each_condition_narrows_and_an_end_moves_to_the_front
    pages_within_one_millisecond_have_no_gap_and_no_repeat
    #[pure] a_filter_that_nothing_can_meet_is_refused
    slots_and_holds_beneath_dependencies_are_found
}
