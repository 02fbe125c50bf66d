//! `create_budget`: the first definition stays.

use crate::case::Case;
use crate::limited::{budget, report, status, with};
use leasehold_contract::{CreateBudget, LimitOutcome, ListBudgets};
use serde_json::json;

pub async fn a_second_create_changes_nothing(case: &mut Case) {
    let many: std::collections::BTreeMap<_, _> = (0..65).map(|number| (number.to_string(), 1)).collect();
    for bad in [json!({"hard_limits": many}), json!({"soft_limits": {"": 1}}), json!({"reset_interval_ms": 999})] {
        case.code(case.engine.create_budget(with(bad)).await, "invalid_input");
    }
    budget(case, 100, 80).await;
    let first = status(case).await;
    assert_eq!((first.hard_limits["tokens"], first.next_reset_at), (100, None));
    case.kill_for(5).await;
    let again = case.engine.create_budget(with(json!({"hard_limits": {"tokens": 200}}))).await;
    assert_eq!(again.unwrap().outcome, LimitOutcome::AlreadySatisfied);
    assert_eq!(status(case).await, first);
}

pub async fn a_second_definition_is_named(case: &mut Case) {
    let create = async |limits| case.engine.create_budget(with(json!({"hard_limits": limits}))).await.unwrap();
    assert_eq!(create(json!({"tokens": 50})).await, LimitOutcome::Created.into());
    assert_eq!(create(json!({"tokens": 50})).await, LimitOutcome::AlreadySatisfied.into());
    let differs = r#"hard_limits: the budget exists and keeps {"tokens":50}, not {"tokens":2}"#;
    assert_eq!(create(json!({"tokens": 2})).await.warnings, [differs]);
}

pub async fn a_budget_takes_each_next_reset_from_its_cron_text(case: &mut Case) {
    let create = async |text| case.engine.create_budget(with(json!({"reset_cron": text}))).await.unwrap();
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
    case.code(case.engine.create_budget(with(json!({"name": "tokens"}))).await, "invalid_input");
    let named = CreateBudget::named("tokens");
    case.engine.create_budget(CreateBudget::new(named.budget_id)).await.unwrap();
    assert_eq!(names().await, [None]);
    assert_eq!(case.engine.create_budget(named).await, Ok(LimitOutcome::AlreadySatisfied.into()));
    assert_eq!(names().await, [Some("tokens".to_owned())]);
}

crate::suite::cases! {
    codes [invalid_input]
    a_second_create_changes_nothing
    a_name_must_fit_its_id_and_is_added_by_a_repeat
    a_second_definition_is_named
    a_budget_takes_each_next_reset_from_its_cron_text
}
