//! Retries start after their backoff, and a hook after the last of them.

use crate::case::Case;
use crate::signals::soon;
use crate::timed::put;
use leasehold_contract::{FailOutcome, ReadExecutionPolicy, SetLaneState, Task, TriggerSchedule};
use leasehold_core::ids::LaneId;
use leasehold_core::record::BlobKind;
use leasehold_core::state::{AttemptType, LaneState, PublicState};
use leasehold_tests::harness::LANE;
use leasehold_tests::harness::act::failure;
use serde_json::{Value, json};
use std::time::Duration;

async fn next_task(case: &Case, ms: u64) -> Task {
    let (tasks, ()) = tokio::join!(case.engine.poll_tasks(case.poll()), case.pass(ms));
    tasks.unwrap().remove(0)
}

pub async fn a_retry_comes_when_its_backoff_is_over(case: &mut Case) {
    let id = case.retrying().await.execution.execution_id;
    case.pass(499).await;
    assert_eq!(case.engine.read_execution_state(id).await, Ok(Some(PublicState::Delayed)));
    let task = next_task(case, 1).await;
    assert_eq!((task.claimed.execution_id, task.claimed.attempt_type), (id, AttemptType::Retry));
    assert_eq!((task.claimed.attempt_index.0, task.retry_count), (1, 1));
}

pub async fn every_retry_waits_longer_until_none_is_left(case: &mut Case) {
    const POLICY: &str = r#"{"retry_policy":{"max_retries":3,"backoff":
        {"type":"exponential","initial_delay_ms":100,"max_delay_ms":10000,"multiplier":2.0}}}"#;
    let mut held = case.leased_under(POLICY).await.execution;
    for delay in [100, 200, 400] {
        let failed = case.engine.fail_execution(failure(&held)).await.unwrap();
        let FailOutcome::RetryScheduled { delay_until, .. } = failed else { panic!("no retry: {failed:?}") };
        assert_eq!(delay_until, case.now().plus(delay));
        held = next_task(case, delay).await.claimed;
    }
    let id = held.execution_id;
    let wait = case.engine.wait_terminal(id, Duration::from_secs(60));
    let (state, failed) = tokio::join!(wait, case.engine.fail_execution(failure(&held)));
    assert_eq!((state, failed), (Ok(Some(PublicState::Failed)), Ok(FailOutcome::TerminalFailed)));
    assert_eq!(case.engine.read_total_attempt_count(id).await, Ok(4));
}

pub async fn a_retry_that_falls_due_while_no_engine_runs_is_made_up_for(case: &mut Case) {
    let id = case.retrying().await.execution.execution_id;
    case.kill_for(2000).await;
    let task = soon(case, case.engine.poll_tasks(case.poll())).await.unwrap().remove(0);
    assert_eq!((task.claimed.execution_id, task.claimed.attempt_type), (id, AttemptType::Retry));
}

/// Claims a hook, and returns its payload.
async fn next_hook(case: &Case) -> Value {
    let id = next_task(case, 100).await.claimed.execution_id;
    let terms = case.engine.read_execution_policy(ReadExecutionPolicy::new(id)).await.unwrap();
    assert_eq!((terms.max_retries, terms.quota_policy_id, terms.deadline_at), (3, None, None));
    serde_json::from_slice(&case.blob(id, BlobKind::Payload).await.unwrap()).unwrap()
}

pub async fn a_hook_starts_once_after_the_last_retry_across_a_kill_in_a_draining_lane(case: &mut Case) {
    let retry = json!({"max_retries": 1, "backoff": {"type": "fixed", "delay_ms": 100}});
    let policy = json!({"retry_policy": retry, "after_failure": {"kind": "alert", "lane": LANE}});
    let id = case.created(|create| create.policy_json = Some(policy.to_string().into())).await;
    case.engine.set_lane_state(SetLaneState::new(LaneId::new(LANE), LaneState::Draining)).await.unwrap();
    case.engine.fail_execution(failure(&case.lease(id).await.execution)).await.unwrap();
    let last = failure(&next_task(case, 100).await.claimed);
    assert_eq!(case.engine.fail_execution(last.clone()).await, Ok(FailOutcome::TerminalFailed));
    case.kill_for(1000).await;
    let failed = case.record(id).await;
    let expected = json!({
        "execution_id": id.plain(), "kind": failed.spec.kind, "lane": LANE, "tags": failed.tags, "outcome": "failed",
        "reason": last.failure_reason, "category": last.failure_category, "replays": 0, "undos_failed": 0,
    });
    assert_eq!(next_hook(case).await, expected);
    case.pass(1000).await;
    assert_eq!(case.engine.list_executions(id.home(), None, 10).await.unwrap().executions.len(), 2);
}

pub async fn a_scheduled_execution_or_member_that_never_ran_has_its_hook(case: &mut Case) {
    let policy = json!({
        "timeout_policy": {"execution_deadline_ms": 50},
        "quota_policy_id": crate::limited::unlimited(case, crate::limited::ID).await,
        "after_failure": {"kind": "alert", "lane": LANE},
    });
    let member = json!({"name": "a", "kind": "member", "lane": "nobody", "policy": policy});
    for (kind, target) in [
        ("run", json!({"execution": {"kind": "run", "lane": "nobody", "policy": policy}})),
        ("member", json!({"execution": null, "flow": {"flow_kind": "f", "members": [member]}})),
    ] {
        put(case, kind, &target).await;
        case.engine.trigger_schedule(TriggerSchedule::new(kind)).await.unwrap();
        let told = next_hook(case).await;
        assert_eq!([&told["kind"], &told["outcome"], &told["reason"]], [kind, "expired", "execution_deadline"]);
    }
}

crate::suite::cases! {
    a_hook_starts_once_after_the_last_retry_across_a_kill_in_a_draining_lane
    a_scheduled_execution_or_member_that_never_ran_has_its_hook
    a_retry_comes_when_its_backoff_is_over
    every_retry_waits_longer_until_none_is_left
    a_retry_that_falls_due_while_no_engine_runs_is_made_up_for
}
