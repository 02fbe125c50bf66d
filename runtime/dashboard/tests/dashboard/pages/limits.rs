//! Budgets, quotas and their keys.

use super::{MARKUP, click};
use crate::site::Site;
use axum::http::StatusCode;
use leasehold_contract::{
    Budgets, CreateBudget, CreateQuotaPolicy, GetBudgetStatus, Quotas, ReadQuotaKey, ReadQuotaPolicyLimits,
    ReportUsageAdmin, UpdateBudget,
};

const ID: &str = "00000000-0000-4000-8000-0000000000ab";

#[tokio::test]
async fn a_spent_budget_is_raised_reset_stopped_and_resumed() {
    let site = Site::new().await;
    let budget_id = ID.parse().unwrap();
    let amounts = |name: &str, amount: u64| [(name.to_owned(), amount)].into();
    let hard_limits = [("tokens".to_owned(), 1000), ("cents".to_owned(), 50)].into();
    site.engine
        .create_budget(CreateBudget { hard_limits, scope_id: MARKUP.to_owned(), ..CreateBudget::new(budget_id) })
        .await
        .unwrap();
    site.engine.report_usage_admin(ReportUsageAdmin::new(budget_id, amounts("tokens", 1000))).await.unwrap();
    let stored = async || site.engine.get_budget_status(GetBudgetStatus { budget_id }).await.unwrap();
    let root = site.root().await;
    let list = root.get("/limits").await;
    let page = click(&root, list.says("Spent").says("1,000 of 1,000 tokens"), MARKUP).await;

    let question = click(&root, page.says("It has no room in tokens."), "Change limits").await;
    for typed in ["1,5", "-1", "1e6", "99999999999999999999"] {
        let refused = root.confirm(&question, &[("hard tokens", typed)]).await;
        assert_eq!(refused.says("give a whole number").status, StatusCode::BAD_REQUEST);
    }
    assert_eq!(root.confirm(&question, &[]).await.said(), "No limit was changed.");
    // Somebody changes another limit while the question is open.
    site.engine
        .update_budget(UpdateBudget { hard_limits: amounts("cents", 70), ..UpdateBudget::new(budget_id) })
        .await
        .unwrap();
    let page = root.confirm(&question, &[("hard tokens", " 2,500 ")]).await;
    assert_eq!(stored().await.hard_limits, [("tokens".to_owned(), 2500), ("cents".to_owned(), 70)].into());
    assert!(!page.says("1,000 of 2,500").page().contains("Spent"));

    let question = click(&root, &page, "Reset").await;
    let page = root.confirm(question.says(&format!("Reset the budget {MARKUP}?")).says("1,000 of 2,500"), &[]).await;
    assert_eq!(stored().await.reset_count, 1);
    let page = root.confirm(&click(&root, page.says("0 of 2,500"), "Stop").await, &[]).await;
    assert!(stored().await.stopped);
    root.confirm(&click(&root, &page, "Resume").await, &[]).await;
    assert!(!stored().await.stopped);
    assert_eq!(root.post(&format!("/budgets/{ID}/delete"), &[]).await.status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn a_quota_and_its_keys_get_other_limits() {
    let site = Site::new().await;
    let quota_policy_id = ID.parse().unwrap();
    site.engine
        .create_quota_policy(CreateQuotaPolicy { max_concurrent: 2, ..CreateQuotaPolicy::new(quota_policy_id) })
        .await
        .unwrap();
    let stored = async || {
        site.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id }).await.unwrap().policy.unwrap()
    };
    let of_key = async || site.engine.read_quota_key(ReadQuotaKey::new(quota_policy_id, MARKUP)).await.unwrap();
    let root = site.root().await;
    let page = click(&root, &root.get("/limits").await, "000000ab").await;
    let question = click(&root, page.says("No key is in use."), "Change limits").await;
    let page = root.confirm(&question, &[("max_concurrent", "20"), ("max_requests_per_window", "600")]).await;
    page.says("of at most 20").says("of at most 600 in 1 min");

    let page = root.confirm(&click(&root, &page, "Set a key").await, &[("key", MARKUP), ("max_concurrent", "5")]).await;
    assert_eq!(of_key().await.own, ["max_concurrent"]);
    let question = click(&root, page.says(&format!("{MARKUP} Own limits 0 of 5")), "Change…").await;
    root.confirm(&question, &[("max_concurrent", "7")]).await;
    assert_eq!(of_key().await.max_concurrent, 7);
    root.confirm(&click(&root, &page, "Unset").await, &[]).await;
    assert_eq!(of_key().await.max_concurrent, 20);

    let page = root.confirm(&click(&root, &page, "Stop").await, &[]).await;
    assert!(stored().await.stopped);
    root.confirm(&click(&root, &page, "Resume").await, &[]).await;
    assert!(!stored().await.stopped);
    assert_eq!(root.get(&format!("/quotas/{}", ID.replace("ab", "cd"))).await.status, StatusCode::NOT_FOUND);
}
