//! `poll_assignments`: a poll whose tasks come with their steps and their trace.

use crate::case::Case;
use crate::journal::{claim, kinds, message, poll, result, start};
use crate::limited::{ID, budget, quota};
use leasehold_contract::{EntryKind, NewEntry, PollTasks, StepEntry, TaskSteps};
use serde_json::json;
use std::time::Duration;

const fn of_version_2(floor: u64, length: u64, items: Option<Vec<StepEntry>>) -> TaskSteps {
    let mut steps = TaskSteps::new(floor, length, items);
    steps.version = Some(4);
    steps
}

pub async fn only_a_worker_that_offers_steps_gets_steps_and_work_that_has_some(case: &mut Case) {
    let policy = r#"{"trace_context":{"traceparent":"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}}"#;
    let older = PollTasks { max_wait: Duration::ZERO, ..case.poll() };
    case.created_under(policy).await;
    let plain = case.engine.poll_assignments(older.clone()).await.unwrap().remove(0);
    assert!(plain.steps.is_none() && plain.tags.is_empty(), "{plain:?}");
    assert_eq!(plain.trace.unwrap().span_id(), "b7ad6b7169203331");

    let run = start(case).await;
    assert_eq!(run.task.steps, Some(of_version_2(1, 0, Some(Vec::new()))));
    let id = run.park(case, json!([result("a")]), 2).await.execution_id;
    case.engine.send_message(message(id)).await.unwrap();
    assert!(case.engine.poll_assignments(older).await.unwrap().is_empty());

    let keyed = PollTasks { request_id: Some(case.request_id()), max_wait: Duration::ZERO, ..poll(case) };
    let steps = case.engine.poll_assignments(keyed.clone()).await.unwrap().remove(0).steps.unwrap();
    assert_eq!(kinds(&steps.items.unwrap()), "result message");
    let repeat = case.engine.poll_assignments(keyed).await.unwrap().remove(0);
    assert_eq!(repeat.steps, Some(of_version_2(1, 2, None)));
}

pub async fn a_large_journal_comes_from_its_last_park_on(case: &mut Case) {
    let mut run = start(case).await;
    let mut large = run.next(&json!([]));
    large.entries.push(NewEntry::named(EntryKind::Result, "large").with_value(vec![0; 20_000]));
    run.send(case, large).await;
    let id = run.park(case, json!([result("a")]), 3).await.execution_id;
    case.engine.send_message(message(id)).await.unwrap();
    let items = claim(case).await.task.steps.unwrap().items.unwrap();
    assert_eq!(items.iter().map(|entry| entry.seq).collect::<Vec<_>>(), [2, 3]);
}

pub async fn a_task_and_its_repeat_carry_their_limits(case: &mut Case) {
    let plain = start(case).await.task.terms.unwrap();
    assert_eq!((json!(plain), plain.may_wait()), (json!({"max_reclaim_count": 10, "max_retries": 0}), true));
    budget(case, 9, 9).await;
    quota(case, 0, 1).await;
    let policy = json!({
        "max_reclaim_count": 4, "quota_policy_id": ID, "budget_ids": [ID],
        "retry_policy": {"max_retries": 2, "retryable_categories": ["io"]},
        "timeout_policy": {"attempt_timeout_ms": 5000, "execution_deadline_ms": 9000},
    });
    let expected = json!({
        "max_reclaim_count": 4, "quota_policy_id": ID, "budget_ids": [ID],
        "max_retries": 2, "retryable_categories": ["io"],
        "attempt_timeout_at": case.now().plus(5000), "deadline_at": case.now().plus(9000),
    });
    case.created(|args| args.policy_json = Some(policy.to_string().into())).await;
    let keyed = PollTasks { request_id: Some(case.request_id()), ..case.poll() };
    for _ in 0..2 {
        let terms = case.engine.poll_assignments(keyed.clone()).await.unwrap().remove(0).terms.unwrap();
        assert_eq!((&json!(terms), terms.may_wait()), (&expected, false));
    }
}

crate::suite::cases! {
    codes []
    a_task_and_its_repeat_carry_their_limits
    only_a_worker_that_offers_steps_gets_steps_and_work_that_has_some
    a_large_journal_comes_from_its_last_park_on
}
