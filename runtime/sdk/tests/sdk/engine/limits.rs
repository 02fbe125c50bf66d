//! Handlers under budgets and quota policies.

use crate::engine::rig::{Rig, request, retries};
use leasehold_contract::{
    Budgets, CreateBudget, CreateQuotaPolicy, GetBudgetStatus, Quotas, ReserveBudget, ResetBudget, StopWork,
};
use leasehold_core::ids::{BudgetId, QuotaPolicyId};
use leasehold_core::state::PublicState;
use leasehold_sdk::{Budget, Quota, Spend, SpendError};
use std::time::Duration;

const BUDGET: BudgetId = BudgetId::from_uuid(uuid::Uuid::nil());
const MINUTE: Duration = Duration::from_mins(1);
const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::nil());

async fn prompt(spend: Spend) -> Result<(), SpendError> {
    let reserved = spend.reserve(BUDGET, &[("tokens", 60)], Duration::from_secs(60)).await?;
    spend.settle(reserved, &[("tokens", 40)]).await?;
    spend.record(BUDGET, &[("tokens", 3), ("tokens", 2)]).await?;
    spend.report(BUDGET, &[("tokens", 5)]).await.map(drop)
}

#[tokio::test]
async fn a_breach_fails_a_handler_for_good_or_suspends_it_until_the_reset() {
    for stop_work in [StopWork::None, StopWork::Suspend] {
        let rig = Rig::start().await;
        let hard_limits = [("tokens".to_owned(), 100)].into();
        rig.engine.create_budget(CreateBudget { hard_limits, stop_work, ..CreateBudget::new(BUDGET) }).await.unwrap();
        let quota = CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(QUOTA) };
        rig.engine.create_quota_policy(quota).await.unwrap();
        let submit = || rig.client.submit("prompt", "").budget(BUDGET).quota(QUOTA).policy(&retries(3));
        let _worker = rig.worker().on("prompt", prompt).start().await.unwrap();
        let first = submit().await.unwrap().execution_id;
        assert_eq!(rig.outcome(first).await.public_state, PublicState::Completed);
        let second = submit().await.unwrap().execution_id;
        rig.pass(Duration::from_secs(1)).await;
        let status = rig.engine.get_budget_status(GetBudgetStatus { budget_id: BUDGET }).await.unwrap();
        assert_eq!((status.usage["tokens"], status.reserved.len(), status.breach_count), (50, 0, 1));
        if stop_work == StopWork::None {
            assert_eq!(rig.failures(second).await, [Some("budget_exceeded".to_owned())]);
        } else {
            rig.engine.reset_budget(ResetBudget { budget_id: BUDGET }).await.unwrap();
            assert_eq!(rig.outcome(second).await.public_state, PublicState::Completed);
            assert_eq!(rig.failures(second).await, [None]);
        }
        let policy = request(submit()).await.policy_json.unwrap();
        let policy: serde_json::Value = serde_json::from_slice(&policy).unwrap();
        assert_eq!([&policy["budget_ids"][0], &policy["quota_policy_id"]], [&serde_json::json!(BUDGET); 2]);
    }
}

#[tokio::test]
async fn a_handler_that_lacks_only_reserved_room_runs_again_without_a_failure() {
    for stop_work in [StopWork::None, StopWork::Fail] {
        let (rig, tokens) = (Rig::start().await, |amount| [("tokens".to_owned(), amount)].into());
        let budget = CreateBudget { hard_limits: tokens(100), stop_work, ..CreateBudget::new(BUDGET) };
        rig.engine.create_budget(budget).await.unwrap();
        let held = ReserveBudget { ttl_ms: Some(2500), ..ReserveBudget::new(BUDGET, "held".to_owned(), tokens(50)) };
        rig.engine.reserve_budget(held).await.unwrap();
        let _worker = rig.worker().on("prompt", prompt).start().await.unwrap();
        let id = rig.client.submit("prompt", "").budget(BUDGET).await.unwrap().execution_id;
        assert_eq!((rig.outcome(id).await.public_state, rig.failures(id).await), (PublicState::Completed, vec![None]));
    }
}

#[tokio::test]
async fn a_put_lifts_the_limits_of_a_total_that_it_leaves_out() {
    let rig = Rig::start().await;
    let api = || Quota::named("api").max_concurrent(2);
    for (quota, stored) in
        [(api().total_max_concurrent(20), Some((20, 0))), (api().total_rate(9, MINUTE), Some((0, 9))), (api(), None)]
    {
        let total = rig.client.put_quota(quota).await.unwrap().total;
        assert_eq!(total.map(|total| (total.max_concurrent, total.max_requests_per_window)), stored);
    }
}

#[tokio::test]
async fn a_second_put_replaces_all_limits_of_a_quota() {
    let rig = Rig::start().await;
    let first = Quota::new(QUOTA).rate(2, Duration::from_secs(9));
    let second = Quota::new(QUOTA).max_concurrent(6);
    for (quota, limits) in [(first.clone(), [9, 2, 0]), (second, [60, 0, 6]), (first, [9, 2, 0])] {
        let status = rig.client.put_quota(quota).await.unwrap();
        assert_eq!([status.window_seconds, status.max_requests_per_window, status.max_concurrent], limits);
    }
}

#[tokio::test]
async fn a_quota_with_a_zero_or_without_a_limit_is_refused() {
    let rig = Rig::start().await;
    let quota = || Quota::new(QUOTA);
    for (quota, cause) in [
        (quota().rate(5, MINUTE).max_concurrent(0), "must be at least 1"),
        (quota().rate(0, MINUTE).max_concurrent(5), "must be at least 1"),
        (quota().max_concurrent(5).total_rate(0, MINUTE), "must be at least 1"),
        (quota().max_concurrent(5).total_max_concurrent(0), "must be at least 1"),
        (quota().rate(5, Duration::from_millis(1500)), "whole number of seconds"),
        (quota(), "needs a limit"),
    ] {
        let refusal = rig.client.put_quota(quota).await.unwrap_err();
        assert!(refusal.to_string().contains(cause), "{refusal}");
    }
}

#[tokio::test]
async fn a_second_put_replaces_the_terms_of_a_budget() {
    let rig = Rig::start().await;
    let put = async |budget| rig.client.put_budget(budget).await.unwrap();
    let monthly = || Budget::named("models").limit("tokens", 100).reset_cron("@monthly");

    let full = monthly().limit("cents", 7).soft_limit("tokens", 50).reset_time_zone("Europe/Berlin");
    let first = put(full.stop_work(StopWork::Suspend).finish_started()).await;
    assert_eq!((first.name.as_deref(), first.hard_limits.len(), first.soft_limits.len()), (Some("models"), 2, 1));
    assert_eq!((first.stop_work, first.finish_started), (StopWork::Suspend, true));

    let second = put(monthly().limit("tokens", 200)).await;
    assert_eq!((second.hard_limits, second.soft_limits.len()), ([("tokens".to_owned(), 200)].into(), 0));
    assert_eq!((second.stop_work, second.finish_started), (StopWork::None, false));
    assert_eq!(second.reset_time_zone.as_deref(), Some("UTC"));

    let third = put(Budget::named("models").limit("tokens", 200)).await;
    assert_eq!((third.reset_cron, third.next_reset_at), (None, None));
}

#[tokio::test]
async fn a_repeated_put_keeps_the_usage_and_the_next_reset_of_a_budget() {
    let rig = Rig::start().await;
    let budget = Budget::new(BUDGET).limit("tokens", 100).reset_every(Duration::from_hours(1));
    let first = rig.client.put_budget(budget.clone()).await.unwrap();
    let spend = |spend: Spend| async move { spend.record(BUDGET, &[("tokens", 30)]).await.map(drop) };
    rig.worker().on("spend", spend).start().await.unwrap();
    assert!(rig.outcome(rig.submit("spend", &retries(0)).await).await.is_success());

    rig.pass(Duration::from_secs(2)).await;
    let second = rig.client.put_budget(budget).await.unwrap();
    assert_eq!((second.usage["tokens"], second.next_reset_at), (30, first.next_reset_at));
}

#[tokio::test]
async fn a_missing_limit_refuses_a_submit() {
    let rig = Rig::start().await;
    let refusal = rig.client.submit("prompt", "").budget(BUDGET).await.unwrap_err();
    assert!(refusal.to_string().contains(&format!("create the budget {BUDGET}")), "{refusal}");
    assert_eq!(rig.client.submit("prompt", "").quota(QUOTA).await.unwrap_err().code(), "quota_policy_not_found");
}

#[tokio::test]
async fn a_reservation_waits_for_a_missing_budget_and_gets_nothing_from_an_empty_one() {
    let rig = Rig::start().await;
    let _worker = rig.worker().on("prompt", prompt).start().await.unwrap();
    let id = rig.client.submit("prompt", "").await.unwrap().execution_id;
    rig.pass(Duration::from_secs(60)).await;

    let hard_limits = [("tokens".to_owned(), 0)].into();
    rig.engine.create_budget(CreateBudget { hard_limits, ..CreateBudget::new(BUDGET) }).await.unwrap();
    rig.outcome(id).await;
    assert_eq!(rig.failures(id).await, [Some("budget_exceeded".to_owned())]);
}
