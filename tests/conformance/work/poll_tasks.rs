//! `poll_tasks`: a worker waits for work and takes as much as it can.

use crate::case::Case;
use crate::journal::{claim, kinds, message, poll, result, start};
use crate::limited::{ID, budget, quota};
use crate::states::LEASED;
use bytes::Bytes;
use leasehold_contract::{CREDITS_MAX, EntryKind, NewEntry, POLL_WAIT_MAX, PollTasks, StepEntry, Task, TaskSteps};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::{ExecutionId, LaneId, WorkerInstanceId};
use leasehold_tests::harness::TTL_MS;
use serde_json::json;
use std::time::Duration;

fn ids(tasks: &[Task]) -> Vec<ExecutionId> {
    tasks.iter().map(|task| task.claimed.execution_id).collect()
}

pub async fn a_task_carries_all_a_handler_needs(case: &mut Case) {
    let id = case.created(|args| {
        args.priority = 3;
        args.input_payload = Bytes::from_static(b"\xff\x00");
        args.payload_encoding = Some("raw".into());
        args.tags = [("a.b".to_owned(), "v".to_owned())].into();
    });
    let id = id.await;
    let created_at = case.now();
    case.advance(5);
    let task = case.engine.poll_tasks(case.poll()).await.unwrap().remove(0);
    assert_eq!((task.claimed.execution_id, task.claimed.kind), (id, HandleKind::Fresh));
    assert_eq!((task.namespace.as_str(), &*task.execution_kind), ("tenant", "send"));
    assert_eq!((task.payload, task.payload_encoding.as_deref()), (Bytes::from_static(b"\xff\x00"), Some("raw")));
    assert_eq!(*task.tags, [("a.b".to_owned(), "v".to_owned())].into());
    assert_eq!((task.priority, task.created_at), (3, created_at));
    assert_eq!((task.retry_count, task.lease_reclaim_count), (0, 0));
    assert_eq!(task.claimed.lease_expires_at, case.now().plus(TTL_MS));
    assert_eq!(case.vector(id).await, LEASED);
    let handle = task.claimed.handle(case.backend.tag());
    case.engine.complete(&handle, None).await.expect("the lease is good");
}

pub async fn a_retried_task_says_how_often(case: &mut Case) {
    let id = case.retrying().await.execution.execution_id;
    case.advance(500);
    case.promote(id).await;
    let task = case.engine.poll_tasks(case.poll()).await.unwrap().remove(0);
    assert_eq!((task.retry_count, task.claimed.attempt_index.0), (1, 1));
}

pub async fn a_waiting_poll_is_given_what_comes(case: &mut Case) {
    let (tasks, id) = tokio::join!(case.engine.poll_tasks(case.poll()), case.waiting());
    assert_eq!(ids(&tasks.unwrap()), [id]);
}

pub async fn a_poll_in_vain_comes_back_empty_when_its_time_is_up(case: &mut Case) {
    let (tasks, ()) = tokio::join!(case.engine.poll_tasks(case.poll()), case.pass(60_000));
    assert!(tasks.unwrap().is_empty());
}

pub async fn no_more_is_given_than_there_are_credits(case: &mut Case) {
    let items: Vec<_> = (0..8).map(|_| case.create(case.id())).collect();
    case.engine.create_executions(items.clone()).await.unwrap();
    let mut all = Vec::new();
    while all.len() < items.len() {
        let tasks = case.engine.poll_tasks(PollTasks { credits: 3, ..case.poll() }).await.unwrap();
        assert!((1..=3).contains(&tasks.len()), "{}", tasks.len());
        all.extend(ids(&tasks));
    }
    all.sort();
    assert_eq!(all, items.iter().map(|item| item.execution_id).collect::<Vec<_>>());
}

pub async fn only_work_of_its_lanes_and_within_its_reach_is_given(case: &mut Case) {
    let choosy = case.created_under(r#"{"routing_requirements":{"required_capabilities":["gpu"]}}"#).await;
    let other = case.created(|args| args.lane_id = LaneId::new("other")).await;
    let plain = case.waiting().await;
    case.created(|args| args.lane_id = LaneId::new("third")).await;
    let lanes = vec![LaneId::new("mail"), LaneId::new("other")];
    let poll = |capabilities| PollTasks { lanes: lanes.clone(), credits: 10, capabilities, ..case.poll() };
    let mut taken = Vec::new();
    while taken.len() < 2 {
        taken.extend(ids(&case.engine.poll_tasks(poll(CapabilitySet::EMPTY)).await.unwrap()));
    }
    taken.sort();
    assert_eq!(taken, [other, plain]);
    let able = poll(CapabilitySet::parse_offered(["gpu"]).unwrap());
    assert_eq!(ids(&case.engine.poll_tasks(able).await.unwrap()), [choosy]);
}

pub async fn polls_at_once_share_the_work(case: &mut Case) {
    let of = |instance| PollTasks { worker_instance_id: WorkerInstanceId::new(instance), ..case.poll() };
    let engine = &case.engine;
    let (first, second, created) =
        tokio::join!(engine.poll_tasks(of("worker-1")), engine.poll_tasks(of("worker-2")), async {
            [case.waiting().await, case.waiting().await]
        });
    let mut taken = [ids(&first.unwrap()), ids(&second.unwrap())].concat();
    taken.sort();
    assert_eq!(taken, created);
}

pub async fn a_repeated_request_is_given_the_same_tasks(case: &mut Case) {
    let id = case.waiting().await;
    case.waiting().await;
    let poll = PollTasks { request_id: Some(case.request_id()), ..case.poll() };
    let first = case.engine.poll_tasks(poll.clone()).await.unwrap().remove(0);
    assert_eq!(first.claimed.execution_id, id);
    let mut again = case.engine.poll_tasks(poll.clone()).await.unwrap();
    assert_eq!(again.len(), 1);
    assert_eq!(again.remove(0).claimed, first.claimed);
    case.kill().await;
    let mut again = case.changes_nothing(id, case.engine.poll_tasks(poll)).await;
    assert_eq!(again.remove(0).claimed, first.claimed);
}

pub async fn what_a_poll_that_hung_up_was_to_get_is_given_back(case: &mut Case) {
    let id = case.waiting().await;
    {
        let poll = case.engine.poll_tasks(case.poll());
        // Once is enough to ask; nobody is there when the answer comes.
        tokio::select! {
            biased;
            _ = poll => panic!("answered before anybody could have claimed"),
            () = std::future::ready(()) => {}
        }
    }
    case.pass(0).await;
    assert_eq!(case.record(id).await.total_attempt_count, 0);
    let task = case.engine.poll_tasks(case.poll()).await.unwrap().remove(0);
    assert_eq!((task.claimed.execution_id, task.claimed.kind, task.lease_reclaim_count), (id, HandleKind::Fresh, 0));
}

pub async fn arguments_out_of_bounds_are_refused(case: &mut Case) {
    let id = case.waiting().await;
    let exotic = CapabilitySet::parse_required(["a\u{a0}b"]).unwrap();
    for odd in [
        PollTasks { lanes: Vec::new(), ..case.poll() },
        PollTasks { lanes: vec![LaneId::new("mail"); 65], ..case.poll() },
        PollTasks { credits: 0, ..case.poll() },
        PollTasks { credits: CREDITS_MAX + 1, ..case.poll() },
        PollTasks { lease_ttl_ms: 99, ..case.poll() },
        PollTasks { lease_ttl_ms: 24 * 86_400_000 + 1, ..case.poll() },
        PollTasks { max_wait: POLL_WAIT_MAX + Duration::from_millis(1), ..case.poll() },
        PollTasks { capabilities: exotic, ..case.poll() },
    ] {
        case.refused(id, case.engine.poll_tasks(odd), "invalid_input").await;
    }
}

pub async fn an_engine_that_is_going_down_gives_none(case: &mut Case) {
    let id = case.waiting().await;
    case.engine.shutdown_prepare(Duration::ZERO).await.unwrap();
    case.refused(id, case.engine.poll_tasks(case.poll()), "resource_exhausted").await;
}

const fn of_version_2(floor: u64, length: u64, items: Option<Vec<StepEntry>>) -> TaskSteps {
    let mut steps = TaskSteps::new(floor, length, items);
    steps.version = Some(4);
    steps
}

pub async fn only_a_worker_that_offers_steps_gets_steps_and_work_that_has_some(case: &mut Case) {
    let policy = r#"{"trace_context":{"traceparent":"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}}"#;
    let older = PollTasks { max_wait: Duration::ZERO, ..case.poll() };
    case.created_under(policy).await;
    let plain = case.engine.poll_tasks(older.clone()).await.unwrap().remove(0);
    assert!(plain.steps.is_none() && plain.tags.is_empty(), "{plain:?}");
    assert_eq!(plain.trace.unwrap().span_id(), "b7ad6b7169203331");

    let run = start(case).await;
    assert_eq!(run.task.steps, Some(of_version_2(1, 0, Some(Vec::new()))));
    let id = run.park(case, json!([result("a")]), 2).await.execution_id;
    case.engine.send_message(message(id)).await.unwrap();
    assert!(case.engine.poll_tasks(older).await.unwrap().is_empty());

    let keyed = PollTasks { request_id: Some(case.request_id()), max_wait: Duration::ZERO, ..poll(case) };
    let steps = case.engine.poll_tasks(keyed.clone()).await.unwrap().remove(0).steps.unwrap();
    assert_eq!(kinds(&steps.items.unwrap()), "result message");
    let repeat = case.engine.poll_tasks(keyed).await.unwrap().remove(0);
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
        let terms = case.engine.poll_tasks(keyed.clone()).await.unwrap().remove(0).terms.unwrap();
        assert_eq!((&json!(terms), terms.may_wait()), (&expected, false));
    }
}

crate::suite::cases! {
    codes [invalid_input resource_exhausted]
    a_task_carries_all_a_handler_needs
    a_retried_task_says_how_often
    a_waiting_poll_is_given_what_comes
    a_poll_in_vain_comes_back_empty_when_its_time_is_up
    no_more_is_given_than_there_are_credits
    only_work_of_its_lanes_and_within_its_reach_is_given
    polls_at_once_share_the_work
    a_repeated_request_is_given_the_same_tasks
    #[in_process] what_a_poll_that_hung_up_was_to_get_is_given_back // A socket delays the hang-up.
    #[pure] arguments_out_of_bounds_are_refused
    #[pure] an_engine_that_is_going_down_gives_none
    a_task_and_its_repeat_carry_their_limits
    only_a_worker_that_offers_steps_gets_steps_and_work_that_has_some
    a_large_journal_comes_from_its_last_park_on
}
