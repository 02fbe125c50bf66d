//! `update_budget`: new limits meet the old usage.

use crate::case::Case;
use crate::limited::{ID, budget, hard, plain, report, soft, status, with};
use leasehold_contract::UnblockExecution;
use leasehold_core::ids::ExecutionId;
use leasehold_tests::harness::act::{completion, replay};
use serde_json::json;

pub async fn a_limit_is_raised_lowered_and_removed(case: &mut Case) {
    case.code(case.engine.update_budget(plain()).await, "budget_not_found");
    budget(case, 10, 8).await;
    report(case, 10, "").await;
    let limit = |most: u64| json!({"hard_limits": {"tokens": most}});
    let removal = json!({"remove_hard_limits": ["tokens"]});
    for (change, outcome) in
        [(limit(15), soft(15, 8)), (limit(12), hard(15, 12)), (limit(0), hard(15, 0)), (removal, soft(20, 8))]
    {
        let changed = case.engine.update_budget(with(change)).await.unwrap();
        assert_eq!(changed, status(case).await);
        assert_eq!(report(case, 5, "").await, outcome);
    }
}

pub async fn a_cron_text_and_an_interval_replace_each_other(case: &mut Case) {
    let monthly = json!({"reset_cron": "@monthly", "reset_time_zone": "asia/tokyo"});
    case.code(case.engine.update_budget(with(monthly.clone())).await, "budget_not_found");
    budget(case, 10, 8).await;
    let wrong = json!({"hard_limits": {"tokens": 99}, "reset_cron": "0 0 30 2 *"});
    case.code(case.engine.update_budget(with(wrong)).await, "invalid_input");
    let set = case.engine.update_budget(with(monthly)).await.unwrap();
    assert_eq!((set.reset_cron.as_deref(), set.reset_time_zone.as_deref()), (Some("@monthly"), Some("Asia/Tokyo")));
    assert!(set.next_reset_at.unwrap().to_string().ends_with("T15:00:00.000Z"));
    assert_eq!((set.hard_limits["tokens"], &set), (10, &status(case).await));
    let interval = case.engine.update_budget(with(json!({"reset_interval_ms": 5000}))).await.unwrap();
    assert_eq!((interval.reset_cron, interval.next_reset_at.unwrap().0), (None, case.now().plus(5000)));
}

async fn attached(case: &Case) -> ExecutionId {
    case.created(|args| args.policy_json = Some(json!({"budget_ids": [ID]}).to_string().into())).await
}

/// Returns an execution that has run, waited for a signal, and got it.
async fn woken(case: &Case) -> ExecutionId {
    let waiting = case.suspend(case.lease(attached(case).await).await, case.suspension()).await;
    case.deliver(case.signal_to(waiting.id, waiting.primary())).await;
    waiting.id
}

async fn is_admitted(case: &Case, id: ExecutionId) -> bool {
    let granted = case.engine.issue_claim_grant(case.grant(id)).await;
    granted.inspect_err(|error| assert_eq!(error.code(), "execution_not_eligible")).is_ok()
}

pub async fn with_finish_started_a_spent_budget_holds_only_new_work(case: &mut Case) {
    budget(case, 10, 0).await;
    let [before, spared, stopped, after] = [woken(case).await, woken(case).await, woken(case).await, woken(case).await];
    let ended = case.lease(attached(case).await).await.execution;
    case.engine.complete_execution(completion(&ended)).await.unwrap();
    report(case, 10, "").await;
    assert!(!is_admitted(case, before).await);

    let set = async |on: bool| {
        let status = case.engine.update_budget(with(json!({"finish_started": on}))).await.unwrap();
        assert_eq!(status.finish_started, on);
    };
    set(true).await;
    assert!(is_admitted(case, spared).await);
    assert!(!is_admitted(case, attached(case).await).await);
    case.engine.replay_execution(replay(ended.execution_id)).await.unwrap();
    assert!(!is_admitted(case, ended.execution_id).await);
    case.engine.stop_budget(plain()).await.unwrap();
    assert!(!is_admitted(case, stopped).await);
    case.engine.resume_budget(plain()).await.unwrap();
    set(false).await;
    assert!(!is_admitted(case, after).await);
}

pub async fn with_finish_started_work_that_the_budget_has_suspended_still_waits(case: &mut Case) {
    let terms = json!({"hard_limits": {"tokens": 10}, "stop_work": "suspend", "finish_started": true});
    case.engine.create_budget(with(terms)).await.unwrap();
    let second = case.engine.create_budget(with(json!({"hard_limits": {"tokens": 10}}))).await.unwrap();
    assert!(second.warnings.iter().any(|warning| warning.starts_with("finish_started:")), "{second:?}");
    let held = case.lease(attached(case).await).await.execution;
    report(case, 8, "").await;
    let breach =
        json!({"execution_id": held.execution_id, "lease_epoch": held.lease_epoch, "dimensions": {"tokens": 5}});
    case.engine.report_usage(with(breach)).await.unwrap();
    let unblock = UnblockExecution { execution_id: held.execution_id, expected_reason: None };
    case.engine.unblock_execution(unblock).await.unwrap();
    assert!(status(case).await.finish_started && !is_admitted(case, held.execution_id).await);
}

crate::suite::cases! {
    codes [budget_not_found invalid_input]
    a_limit_is_raised_lowered_and_removed
    a_cron_text_and_an_interval_replace_each_other
    with_finish_started_a_spent_budget_holds_only_new_work
    with_finish_started_work_that_the_budget_has_suspended_still_waits
}
