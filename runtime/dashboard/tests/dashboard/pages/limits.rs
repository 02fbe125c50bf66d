//! Budgets, quotas and their keys.

use super::{MARKUP, click};
use crate::site::{Site, eventually};
use axum::http::StatusCode;
use leasehold_contract::{
    Budgets, CreateBudget, CreateQuotaPolicy, GetBudgetStatus, Quotas, ReadQuotaKey, ReadQuotaPolicyLimits,
    ReportUsageAdmin, UpdateBudget,
};
use leasehold_core::state::PublicState;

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

    let question = click(&root, page.says("This budget is out of tokens."), "Change limits").await;
    for typed in ["1,5", "-1", "1e6", "99999999999999999999"] {
        let refused = root.confirm(&question, &[("hard tokens", typed)]).await;
        assert_eq!(refused.says("enter a whole number").status, StatusCode::BAD_REQUEST);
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
    let page = click(&root, &root.get("/limits").await, ID).await;
    let question = click(&root, page.says("No quota keys are in use."), "Change limits").await;
    let page = root.confirm(&question, &[("max_concurrent", "20"), ("max_requests_per_window", "600")]).await;
    page.says("of at most 20").says("of at most 600 in 1 min");

    let page = root
        .confirm(&click(&root, &page, "Set limits for a key").await, &[("key", MARKUP), ("max_concurrent", "5")])
        .await;
    assert_eq!(of_key().await.own, ["max_concurrent"]);
    let question = click(&root, page.says(&format!("{MARKUP} Custom limits 0 of 5")), "Change…").await;
    root.confirm(&question, &[("max_concurrent", "7")]).await;
    assert_eq!(of_key().await.max_concurrent, 7);
    root.confirm(&click(&root, &page, "Unset").await, &[]).await;
    assert_eq!(of_key().await.max_concurrent, 20);

    let total = [("total_max_concurrent", "50"), ("total_max_requests_per_window", "9"), ("total_window_seconds", "1")];
    let page = root.confirm(&click(&root, &page, "Change limits").await, &total).await;
    page.says("each key up to 20").says("Running 0 of 50").says("Started 0 of 9 in 1 s");

    let page = root.confirm(&click(&root, &page, "Stop").await, &[]).await;
    assert!(stored().await.stopped);
    root.confirm(&click(&root, &page, "Resume").await, &[]).await;
    assert!(!stored().await.stopped);
    assert_eq!(root.get(&format!("/quotas/{}", ID.replace("ab", "cd"))).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn the_forms_of_a_quota_save_what_they_show() {
    let site = Site::new().await;
    let quota_policy_id = ID.parse().unwrap();
    let quota = CreateQuotaPolicy { max_concurrent: 2, ..CreateQuotaPolicy::new(quota_policy_id) };
    site.engine.create_quota_policy(quota).await.unwrap();
    let root = site.root().await;
    let save = async |action: &str, typed: &[(&str, &str)]| {
        root.confirm(&root.get(&format!("/quotas/{ID}/{action}")).await, typed).await
    };

    save("update", &[("window_seconds", "3600"), ("total_max_requests_per_window", "100")]).await;
    let stored = site.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id }).await.unwrap();
    let total = stored.policy.unwrap().total.unwrap();
    assert_eq!((total.max_requests_per_window, total.window_seconds), (100, 60));
    assert_eq!(save("update", &[("max_concurrent", "0")]).await.says("stop the quota").status, StatusCode::BAD_REQUEST);

    save("set-key", &[("key", "acme"), ("max_concurrent", "9")]).await;
    save("set-key", &[("key", "acme"), ("max_requests_per_window", "5")]).await;
    let key = site.engine.read_quota_key(ReadQuotaKey::new(quota_policy_id, "acme")).await.unwrap();
    assert_eq!((key.max_concurrent, key.max_requests_per_window), (2, 5));
}

#[tokio::test]
async fn a_limit_of_a_budget_is_set_to_zero_removed_and_added() {
    let site = Site::new().await;
    let budget_id = ID.parse().unwrap();
    let hard_limits = [("tokens".to_owned(), 5)].into();
    site.engine.create_budget(CreateBudget { hard_limits, ..CreateBudget::new(budget_id) }).await.unwrap();
    let root = site.root().await;
    let save = async |typed: &[(&str, &str)]| {
        root.confirm(&root.get(&format!("/budgets/{ID}/update")).await, typed).await;
        Vec::from_iter(site.engine.get_budget_status(GetBudgetStatus { budget_id }).await.unwrap().hard_limits)
    };

    assert_eq!(save(&[("hard tokens", "0")]).await, [("tokens".to_owned(), 0)]);
    root.get(&format!("/budgets/{ID}")).await.says("0 of 0");
    assert_eq!(save(&[("hard tokens", "")]).await, []);
    assert_eq!(save(&[("dimension", "cents"), ("limit", "7")]).await, [("cents".to_owned(), 7)]);
}

async fn endless() -> String {
    std::future::pending().await
}

#[tokio::test]
async fn a_quota_sums_its_keys_and_has_one_name_on_all_pages() {
    let site = Site::new().await;
    let (id, root) = (ID.parse().unwrap(), site.root().await);
    site.engine
        .create_quota_policy(CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(id) })
        .await
        .unwrap();
    let _worker = site.worker("shop").slots(8).on("sync", endless).start().await.unwrap();
    for (key, number, running, waiting) in [("acme", 40, 1, 39), ("zeta", 3, 2, 41)] {
        for _ in 0..number {
            site.submit(site.client.submit("sync", "").quota(id).quota_key(key)).await;
        }
        let all_wait =
            async || site.engine.read_quota_key(ReadQuotaKey::new(id, key)).await.unwrap().waiting == number - 1;
        eventually("all but one wait", all_wait).await;
        let root = Site::over(site.engine.clone(), site.clock.clone(), |_| {}).root().await;
        let list = root.get("/limits").await;
        list.says(&format!("{ID} {running} · each key up to 1 no limit {waiting}"));
        click(&root, &list, ID).await.says(&format!("Running {running} ")).says(&format!("Waiting {waiting} "));
    }
    click(&root, &root.get("/executions").await, "sync").await.says(&format!("Quota {ID} key"));
}

#[tokio::test]
async fn lanes_show_the_work_that_a_spent_budget_or_an_operator_stops() {
    use leasehold_contract::{Engine, HoldExecution};
    let site = Site::new().await;
    let (id, amounts) = (ID.parse().unwrap(), || [("tokens".to_owned(), 1)].into());
    site.engine.create_budget(CreateBudget { hard_limits: amounts(), ..CreateBudget::new(id) }).await.unwrap();
    site.engine.report_usage_admin(ReportUsageAdmin::new(id, amounts())).await.unwrap();
    let _worker = site.worker("shop").on("ask", endless).start().await.unwrap();
    for _ in 0..3 {
        site.until(site.submit(site.client.submit("ask", "").budget(id)).await, PublicState::RateLimited).await;
    }
    let (engine, execution_id): (&dyn Engine, _) =
        (&site.engine, site.submit(site.client.submit("cut", "").lane("media")).await);
    engine.hold_execution(HoldExecution { execution_id, reason: None }).await.unwrap();
    site.root().await.get("/lanes").await.says("default 3 at a limit – 0 3").says("media 1 held");
}

#[tokio::test]
async fn limits_are_shown_by_their_names() {
    use leasehold_contract::{CreateBudget, CreateQuotaPolicy};
    let site = Site::new().await;
    site.engine.create_budget(CreateBudget::named("<b>tokens")).await.unwrap();
    site.engine.create_quota_policy(CreateQuotaPolicy::named("<b>mail")).await.unwrap();
    let root = site.root().await;
    let list = root.get("/limits").await;
    click(&root, &list, "<b>tokens").await.says("Budget <b>tokens");
    click(&root, &list, "<b>mail").await.says("Quota <b>mail");
    assert_eq!(root.get("/executions?budget=tokens&quota=mail").await.status, StatusCode::OK);
}
