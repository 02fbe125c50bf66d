//! `hold_execution`: keeps an execution from starting.

use crate::case::Case;
use leasehold_contract::{AdmissionBlock, EngineResult, HoldExecution, HoldOutcome, PollTasks};
use leasehold_core::ids::ExecutionId;
use std::time::Duration;

pub async fn hold(case: &Case, execution_id: ExecutionId, reason: &str) -> EngineResult<HoldOutcome> {
    case.engine.hold_execution(HoldExecution { execution_id, reason: Some(reason.to_owned()) }).await
}

pub async fn polled(case: &Case) -> Vec<ExecutionId> {
    let tasks = case.engine.poll_tasks(PollTasks { max_wait: Duration::ZERO, ..case.poll() }).await.unwrap();
    tasks.iter().map(|task| task.claimed.execution_id).collect()
}

pub async fn no_worker_gets_it_even_after_a_restart(case: &mut Case) {
    let id = case.waiting().await;
    assert_eq!(hold(case, id, "audit").await, Ok(HoldOutcome::Held));
    assert_eq!(polled(case).await, []);
    case.restart().await;
    assert_eq!(polled(case).await, []);
}

pub async fn it_replaces_another_block_and_keeps_its_first_reason(case: &mut Case) {
    let id = case.blocked(AdmissionBlock::WaitingForQuota).await;
    assert_eq!(hold(case, id, "audit").await, Ok(HoldOutcome::Held));
    assert_eq!(case.changes_nothing(id, hold(case, id, "other")).await, HoldOutcome::AlreadyHeld);
    assert_eq!(case.engine.describe_execution(id).await.unwrap().unwrap().blocking_detail.unwrap(), "audit");
}

pub async fn work_that_is_taken_ended_or_unknown_is_refused(case: &mut Case) {
    for (id, reason, code) in [
        (case.waiting().await, "a\0", "invalid_input"),
        (case.id(), "", "execution_not_found"),
        (case.completed().await.execution.execution_id, "", "execution_not_active"),
        (case.leased().await.execution.execution_id, "", "execution_not_eligible"),
        (case.granted().await, "", "grant_already_exists"),
    ] {
        case.refused(id, hold(case, id, reason), code).await;
    }
}

crate::suite::cases! {
    codes [execution_not_active execution_not_eligible execution_not_found grant_already_exists invalid_input]
    no_worker_gets_it_even_after_a_restart
    it_replaces_another_block_and_keeps_its_first_reason
    work_that_is_taken_ended_or_unknown_is_refused
}
