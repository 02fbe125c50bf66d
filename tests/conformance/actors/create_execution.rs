//! `create_execution`: executions with a mailbox run one at a time, in order.

use super::{ask, automatic, claim, enqueue, fail_for_good, listed, ordered, read_as, run_one, write_step};
use crate::case::{Case, meets};
use crate::controls::hold_execution::{hold, polled};
use crate::flows::graph::{cancel, succeed};
use crate::journal::{cause, state};
use leasehold_contract::{CreateExecution, FailOutcome, GiveBack, PollTasks, ReleaseHold};
use leasehold_core::state::PublicState;
use leasehold_tests::harness::{LANE, act};
use serde_json::{Value, json};

pub async fn only_the_front_runs_whatever_the_priorities(case: &mut Case) {
    let [first] = enqueue(case, "a").await;
    let urgent = case
        .created(|args| {
            *args = CreateExecution { priority: 9000, execution_kind: "other".into(), ..ordered(case, "a") }
        })
        .await;
    assert_eq!(case.record(urgent).await.tags["mailbox.address"], "ordered/a");
    assert_eq!(
        (state(case, urgent).await, cause(case, urgent).await.as_str()),
        (PublicState::WaitingChildren, "behind_in_mailbox")
    );
    case.other_refused(urgent, case.engine.issue_claim_grant(case.grant(urgent)), "execution_not_eligible").await;
    case.other_refused(urgent, case.engine.issue_grant_and_claim(case.seize(urgent)), "execution_not_in_eligible_set")
        .await;
    case.kill().await;
    let task = claim(case).await;
    assert_eq!(
        (task.claimed.execution_id, task.actor.as_ref().unwrap().ordered, polled(case).await),
        (first, true, vec![])
    );
    case.advance(5);
    let [newcomer] = enqueue(case, "b").await;
    case.advance(5);
    case.engine.complete_execution(act::completion(&task.claimed)).await.unwrap();
    assert_eq!([run_one(case).await, run_one(case).await], [urgent, newcomer]);
    assert_eq!(listed(case, json!({})).await, [""; 0], "an idle mailbox has no record");
}

pub async fn a_backlog_ranks_by_the_time_at_which_each_became_the_front(case: &mut Case) {
    let [first, old] = enqueue(case, "a").await;
    case.advance(5);
    let [newcomer] = enqueue(case, "b").await;
    case.advance(5);
    succeed(case, first).await;
    assert_eq!([run_one(case).await, run_one(case).await], [newcomer, old]);
}

pub async fn the_front_stays_through_a_retry_a_delay_a_hold_and_a_lost_lease(case: &mut Case) {
    let [front, next] = enqueue(case, "a").await;
    let failed = case.engine.fail_execution(act::failure(&case.lease(front).await.execution)).await.unwrap();
    assert!(matches!(failed, FailOutcome::RetryScheduled { delay_until, .. } if delay_until == case.now().plus(1000)));
    assert_eq!(polled(case).await, []);
    case.advance(1000);
    case.promote(front).await;
    hold(case, front, "audit").await.unwrap();
    assert_eq!(polled(case).await, []);
    case.engine.release_hold(ReleaseHold { execution_id: front }).await.unwrap();
    case.lapse(case.lease(front).await).await;
    case.engine.delay(&case.reclaim_lost(front).await.handle, case.now().plus(10)).await.unwrap();
    assert_eq!(polled(case).await, []);
    case.advance(10);
    case.promote(front).await;
    assert_eq!([run_one(case).await, run_one(case).await], [front, next]);
}

pub async fn a_waiting_message_can_be_cancelled_expire_and_be_held(case: &mut Case) {
    automatic(case).await;
    let [front, cancelled] = enqueue(case, "a").await;
    let execution_deadline_at = Some(case.now().plus(100));
    let late = case.created(|args| *args = CreateExecution { execution_deadline_at, ..ordered(case, "a") }).await;
    let [held, last] = enqueue(case, "a").await;
    for id in [held, last] {
        hold(case, id, "audit").await.unwrap();
    }
    case.engine.release_hold(ReleaseHold { execution_id: last }).await.unwrap();
    cancel(case, cancelled).await;
    case.pass(100).await;
    assert_eq!(
        (state(case, late).await, run_one(case).await, polled(case).await),
        (PublicState::Expired, front, vec![])
    );
    case.engine.release_hold(ReleaseHold { execution_id: held }).await.unwrap();
    assert_eq!([run_one(case).await, run_one(case).await], [held, last]);
}

pub async fn the_next_waits_until_the_worker_of_a_cancelled_front_has_let_go(case: &mut Case) {
    automatic(case).await;
    let [first, second, third] = enqueue(case, "a").await;
    let task = claim(case).await;
    cancel(case, first).await;
    assert_eq!(polled(case).await, []);
    case.engine.give_back(GiveBack::new(first, task.claimed.fence())).await.unwrap();
    case.settle().await;
    let tasks = case.engine.poll_tasks(PollTasks { lease_ttl_ms: 500, ..case.poll() }).await.unwrap();
    assert_eq!(tasks[0].claimed.execution_id, second);
    cancel(case, second).await;
    case.pass(499).await;
    assert_eq!(polled(case).await, []);
    case.pass(1001).await;
    assert_eq!(polled(case).await, [third]);
}

pub async fn the_next_waits_for_the_undos_of_the_front(case: &mut Case) {
    automatic(case).await;
    let [_, next] = [ask(case).await, ask(case).await];
    let task = claim(case).await;
    write_step(case, &task, json!({"kind": "result", "name": "pay", "undo": {"kind": "refund", "lane": LANE}})).await;
    fail_for_good(case, &task, "bug").await;
    case.settle().await;
    let undo = claim(case).await;
    assert_eq!((&*undo.execution_kind, state(case, next).await), ("refund", PublicState::WaitingChildren));
    case.engine.complete_execution(act::completion(&undo.claimed)).await.unwrap();
    case.settle().await;
    assert_eq!(state(case, next).await, PublicState::Waiting);
}

pub async fn a_repeat_does_not_differ_by_the_default_retries(case: &mut Case) {
    let [id] = enqueue(case, "a").await;
    assert_eq!(
        case.engine.compare_execution(id, &CreateExecution { execution_id: id, ..ordered(case, "a") }).await.unwrap(),
        [""; 0]
    );
}

pub async fn a_mailbox_is_refused_where_no_order_can_hold(case: &mut Case) {
    let good = ordered(case, "a");
    let with = |mut policy: Value| {
        policy["mailbox"]["key"] = json!("a");
        CreateExecution {
            policy_json: Some(policy.to_string().into()),
            idempotency_key: Some("k".into()),
            ..good.clone()
        }
    };
    let execution_id = case.id_in((good.execution_id.partition() + 1) % case.partitions());
    for (args, words) in [
        (CreateExecution { execution_id, ..good.clone() }, "not in the partition"),
        (CreateExecution { delay_until: Some(case.now().plus(1000)), ..good.clone() }, "reminder"),
        (with(json!({"on_duplicate": "replace"})), "break the order"),
        (with(json!({"on_duplicate": "debounce"})), "break the order"),
        (with(json!({"mailbox": {"name": "cart", "actor": true}})), "cart.METHOD"),
    ] {
        let error = meets(case.engine.create_execution(args).await, "invalid_input");
        assert!(error.to_string().contains(words), "{error}");
    }
    meets(case.engine.create_execution(with(json!({"mailbox": {"on_failure": "stop"}}))).await, "invalid_policy_json");
    let target = json!({"kind": "k", "policy": {"mailbox": {"key": "a"}}});
    let schedule = read_as(&json!({"name": "s", "every_ms": 60_000, "execution": target}));
    meets(case.engine.put_schedule(schedule).await, "invalid_input");
    let mut flow = crate::flows::shapes::fan_in(case, 2, crate::flows::graph::all_of());
    flow.nodes[1].execution.policy_json = good.policy_json;
    assert!(meets(case.engine.submit_flow(flow).await, "invalid_input").to_string().contains("a flow cannot"));
    assert_eq!(listed(case, json!({})).await, [""; 0]);
}

crate::suite::cases! {
    only_the_front_runs_whatever_the_priorities
    a_backlog_ranks_by_the_time_at_which_each_became_the_front
    the_front_stays_through_a_retry_a_delay_a_hold_and_a_lost_lease
    a_waiting_message_can_be_cancelled_expire_and_be_held
    the_next_waits_until_the_worker_of_a_cancelled_front_has_let_go
    the_next_waits_for_the_undos_of_the_front
    a_repeat_does_not_differ_by_the_default_retries
    a_mailbox_is_refused_where_no_order_can_hold
}
