//! Handlers under budgets and quota policies.

use crate::engine::rig::{Rig, retries};
use leasehold_contract::{
    Budgets, CreateBudget, CreateQuotaPolicy, GetBudgetStatus, Quotas, ReserveBudget, ResetBudget, StopWork,
};
use leasehold_core::ids::{BudgetId, QuotaPolicyId};
use leasehold_core::state::PublicState;
use leasehold_sdk::{Spend, SpendError};
use std::time::Duration;

const BUDGET: BudgetId = BudgetId::from_uuid(uuid::Uuid::nil());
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
        let policy = submit().into_create().unwrap().policy_json.unwrap();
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
    for (cap, rate, stored) in [(Some(20), None, Some((20, 0))), (None, Some(9), Some((0, 9))), (None, None, None)] {
        let mut quota = leasehold_contract::CreateQuotaPolicy::named("api");
        quota.max_concurrent = 2;
        quota.total_max_concurrent = cap;
        quota.total_max_requests_per_window = rate;
        let total = rig.client.put_quota(quota).await.unwrap().total;
        assert_eq!(total.map(|total| (total.max_concurrent, total.max_requests_per_window)), stored);
    }
}

#[tokio::test]
async fn a_second_put_replaces_all_limits_of_a_quota() {
    let rig = Rig::start().await;
    let first = CreateQuotaPolicy { window_seconds: Some(9), max_concurrent: 6, ..CreateQuotaPolicy::new(QUOTA) };
    let second = CreateQuotaPolicy { max_requests_per_window: 2, ..CreateQuotaPolicy::new(QUOTA) };
    for (quota, limits) in [(first, [9, 0, 6]), (second, [60, 2, 0])] {
        let status = rig.client.put_quota(quota).await.unwrap();
        assert_eq!([status.window_seconds, status.max_requests_per_window, status.max_concurrent], limits);
    }
}

#[tokio::test]
async fn a_quota_of_zero_is_refused() {
    let rig = Rig::start().await;
    let refusal = rig.client.put_quota(CreateQuotaPolicy::new(QUOTA)).await.unwrap_err();
    assert!(refusal.to_string().contains("must be at least 1"), "{refusal}");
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
