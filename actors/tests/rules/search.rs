//! A search finds errors in any form that an operator knows them by, and takes lists of names.

use crate::fixture::{Fixture, cancellation, completion};
use leasehold_contract::{
    CreateExecution, EventCursor, EventItem, Events, Executions, FailExecution, Leases, Looking, SEARCH_READ_MAX,
    Subscribe,
};
use leasehold_core::ids::{ExecutionId, LaneId};
use serde_json::{Value, json};
use std::collections::BTreeSet;

async fn found(fixture: &Fixture, filter: Value) -> BTreeSet<ExecutionId> {
    let page = fixture.engine.search_executions(serde_json::from_value(filter).unwrap()).await.unwrap();
    page.items.iter().map(|item| item.execution_id).collect()
}

/// Creates an execution and fails it. With `retries` it waits for a second.
async fn failed(fixture: &Fixture, reason: &str, category: &str, retries: u32) -> ExecutionId {
    let execution_id = fixture.create().await;
    let task = fixture.claim().await;
    let policy = json!({"max_retries": retries, "backoff": {"type": "fixed", "delay_ms": 1000}});
    let fail = FailExecution {
        execution_id,
        fence: task.claimed.fence().into(),
        attempt_index: None,
        failure_reason: reason.to_owned(),
        failure_category: category.to_owned(),
        failure_class: None,
        retry_policy_json: Some(policy.to_string()),
        source: completion(&task).source,
    };
    fixture.engine.fail_execution(fail).await.unwrap();
    execution_id
}

#[tokio::test]
async fn an_error_is_found_by_its_category_and_while_its_retry_runs() {
    let fixture = Fixture::new().await;
    let ended = failed(&fixture, "refused", "smtp_down", 0).await;
    let retried = failed(&fixture, "refused again", "smtp_slow", 1).await;
    assert_eq!(found(&fixture, json!({"error": "smtp_"})).await, [ended, retried].into());
    fixture.pass(1).await;
    let task = fixture.claim().await;
    let running = serde_json::from_value(json!({"error": "again", "state": "active"})).unwrap();
    let page = fixture.engine.search_executions(running).await.unwrap();
    assert_eq!((page.items[0].execution_id, page.items[0].error.as_deref()), (retried, Some("refused again")));
    fixture.engine.complete_execution(completion(&task)).await.unwrap();
    assert_eq!(found(&fixture, json!({"error": "refused"})).await, [ended].into());
}

#[tokio::test]
async fn case_matters_in_an_error_unless_the_search_ignores_it() {
    let fixture = Fixture::new().await;
    let upper = failed(&fixture, "SMTP: GRÖSSE", "", 0).await;
    let lower = failed(&fixture, "smtp: größe", "", 0).await;
    assert_eq!(found(&fixture, json!({"error": "SMTP"})).await, [upper].into());
    for error in ["(?i)SMTP", "(?i)Größe"] {
        assert_eq!(found(&fixture, json!({"error": error})).await, [upper, lower].into());
    }
    let everything = serde_json::from_value(json!({"error": "(?i)"})).unwrap();
    assert_eq!(fixture.engine.search_executions(everything).await.unwrap_err().code(), "invalid_input");
}

#[tokio::test]
async fn searches_and_subscriptions_take_lists_of_lanes_and_kinds() {
    let fixture = Fixture::new().await;
    let mut ids = Vec::new();
    for name in ["a", "b", "c", "c,d"] {
        let (lane_id, execution_kind, namespace) = (LaneId::new(name), name.into(), name.parse().unwrap());
        let create = CreateExecution { lane_id, execution_kind, namespace, ..fixture.create_args(fixture.id()) };
        let id = fixture.engine.create_execution(create).await.unwrap().execution_id();
        fixture.engine.cancel_execution(cancellation(id)).await.unwrap();
        ids.push(id);
    }
    assert_eq!(found(&fixture, json!({"namespace": "c,d"})).await, [ids[3]].into());
    for field in ["lane", "kind"] {
        for (list, expected) in [("a,b", &ids[..2]), ("b, a", &ids[..2]), ("c", &ids[2..3]), ("c,d", &ids[2..])] {
            let expected: BTreeSet<_> = expected.iter().copied().collect();
            assert_eq!(found(&fixture, json!({field: list})).await, expected, "{field} {list}");
            let args =
                Subscribe { cursor: EventCursor::START, ..serde_json::from_value(json!({field: list})).unwrap() };
            let (mut feed, mut heard) = (fixture.engine.subscribe_events(args).await.unwrap(), BTreeSet::new());
            loop {
                match feed.next().await.unwrap().unwrap() {
                    EventItem::Event(event) => heard.extend(event.execution_id),
                    EventItem::Checkpoint { caught_up: true, .. } => break,
                    EventItem::Checkpoint { .. } => {}
                }
            }
            assert_eq!(heard, expected, "{field} {list}");
        }
    }
}

#[tokio::test]
async fn a_search_for_running_work_or_an_unused_state_takes_one_page_behind_a_backlog() {
    let fixture = Fixture::new().await;
    let running = fixture.create().await;
    fixture.claim().await;
    fixture.clock.advance(1);
    for _ in 0..=SEARCH_READ_MAX / 500 {
        let creates = (0..500).map(|_| fixture.create_args(fixture.id())).collect();
        assert!(fixture.engine.create_executions(creates).await.unwrap().iter().all(Result::is_ok));
    }

    for (state, expected) in [("active", vec![running]), ("suspended", vec![])] {
        let search = serde_json::from_value(json!({"state": state})).unwrap();
        let page = fixture.engine.search_executions(search).await.unwrap();
        let ids: Vec<_> = page.items.iter().map(|item| item.execution_id).collect();
        assert_eq!((ids, page.next), (expected, None), "{state}");
        assert_eq!(page.examined as usize, SEARCH_READ_MAX, "{state}");
    }
}
