//! `create_budget_with_warnings`: a create that does less than it seems to says so.

use crate::case::Case;
use crate::limited::{report, status, with};
use leasehold_contract::{CreateBudget, CreateBudgetWithWarnings, LimitOutcome, ListBudgets};
use serde_json::json;

pub async fn a_second_definition_is_named(case: &mut Case) {
    let create =
        async |limits| case.engine.create_budget_with_warnings(with(json!({"hard_limits": limits}))).await.unwrap();
    assert_eq!(create(json!({"tokens": 50})).await, LimitOutcome::Created.into());
    assert_eq!(create(json!({"tokens": 50})).await, LimitOutcome::AlreadySatisfied.into());
    let differs = r#"hard_limits: the budget exists and keeps {"tokens":50}, not {"tokens":2}"#;
    assert_eq!(create(json!({"tokens": 2})).await.warnings, [differs]);
}

pub async fn a_budget_takes_each_next_reset_from_its_cron_text(case: &mut Case) {
    let create = async |text| case.engine.create_budget_with_warnings(with(json!({"reset_cron": text}))).await.unwrap();
    assert_eq!(create("*/5 * * * * *").await, LimitOutcome::Created.into());
    let differs = r#"reset_cron: the budget exists and keeps "*/5 * * * * *", not "@daily""#;
    assert_eq!(create("@daily").await.warnings, [differs]);
    report(case, 7, "").await;
    let due = status(case).await.next_reset_at.unwrap().0;
    assert_eq!(due.0 % 5000, 0);
    case.pass(due.since(case.now()) + 1200).await;
    // This engine fires no timers.
    let budget_id = status(case).await.budget_id;
    case.engine.reset_budget(leasehold_contract::ResetBudget { budget_id }).await.unwrap();
    let reset = status(case).await;
    assert_eq!((reset.usage["tokens"], reset.next_reset_at.unwrap().0), (0, due.plus(5000)));
}

pub async fn a_name_must_fit_its_id_and_is_added_by_a_repeat(case: &mut Case) {
    let names = async || {
        let listed = case.engine.list_budgets(ListBudgets::default()).await.unwrap().items;
        listed.into_iter().map(|budget| budget.name).collect::<Vec<_>>()
    };
    case.code(case.engine.create_budget_with_warnings(with(json!({"name": "tokens"}))).await, "invalid_input");
    let named = CreateBudgetWithWarnings::named("tokens");
    case.engine.create_budget(CreateBudget::new(named.budget_id)).await.unwrap();
    assert_eq!(names().await, [None]);
    assert_eq!(case.engine.create_budget_with_warnings(named).await, Ok(LimitOutcome::AlreadySatisfied.into()));
    assert_eq!(names().await, [Some("tokens".to_owned())]);
}

crate::suite::cases! {
    codes [invalid_input]
    a_name_must_fit_its_id_and_is_added_by_a_repeat
    a_second_definition_is_named
    a_budget_takes_each_next_reset_from_its_cron_text
}
