//! The budgets and the quota policy of a confined key.

use crate::world::*;
use leasehold_access::Guarded;
use leasehold_contract::*;
use leasehold_core::ids::{BudgetId, QuotaPolicyId};
use std::collections::BTreeMap;
use uuid::Uuid;

const OWN: BudgetId = BudgetId::from_uuid(Uuid::from_u128(1));
const OTHER: BudgetId = BudgetId::from_uuid(Uuid::from_u128(2));
const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(3));
const OTHER_QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(4));

async fn limited() -> (World, Guarded) {
    let world = World::new().await;
    for (budget, quota) in [(OWN, QUOTA), (OTHER, OTHER_QUOTA)] {
        world.engine.create_budget(CreateBudget::new(budget)).await.unwrap();
        world.engine.create_quota_policy(CreateQuotaPolicy::new(quota)).await.unwrap();
    }
    let mut key = confined("a");
    (key.budget_ids, key.quota_policy_id) = (vec![OWN], Some(QUOTA));
    let a = world.key(key).await;
    (world, a)
}

fn with_policy(args: CreateExecution, policy: &str) -> CreateExecution {
    CreateExecution { policy_json: Some(policy.to_owned().into()), ..args }
}

#[tokio::test(start_paused = true)]
async fn all_new_work_gets_the_limits_of_its_key() {
    let (world, a) = limited().await;
    let evading = with_policy(create(id(1), "a", "a:mail"), r#"{"budget_ids":[],"quota_policy_id":null}"#);
    a.create_execution(evading.clone()).await.unwrap();
    assert_eq!(a.compare_execution(id(1), &evading).await, Ok(Vec::new()));
    a.create_executions(vec![create(id(2), "a", "a:mail")]).await.unwrap();
    for _ in 0..2 {
        a.submit_flow(flow(flow_id(0), "a", vec![create(id(3), "a", "a:mail")])).await.unwrap();
    }
    a.put_schedule(schedule("a:mail")).await.unwrap();
    let run = a.trigger_schedule(TriggerSchedule::new("nightly")).await.unwrap().execution_id.unwrap();

    // The child also inherits the budget that the platform gave its parent.
    let parent = with_policy(create(id(4), "a", "a:tree"), &format!(r#"{{"budget_ids":["{OTHER}"]}}"#));
    let (parent, _) = running(&*world.engine, parent).await;
    let entries = vec![spawn(ChildRequest::new("work")), undoable(ChildRequest::new("work"))];
    a.write_steps(write(&parent, entries)).await.unwrap();
    let journal = a.list_steps(ListSteps::new(id(4))).await.unwrap().items;
    let undo = format!("{:?}", journal[1].undo);
    assert!(undo.contains(&OWN.to_string()) && undo.contains(&QUOTA.to_string()), "{undo}");

    let made = [id(1), id(2), id(3), run].map(|id| (id, vec![OWN]));
    for (id, budgets) in made.into_iter().chain([(journal[0].child_id.unwrap(), vec![OWN, OTHER])]) {
        let terms = a.read_execution_policy(ReadExecutionPolicy::new(id)).await.unwrap();
        assert_eq!((terms.budget_ids, terms.quota_policy_id), (budgets, Some(QUOTA)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_policy_names_no_other_limit_and_no_key_of_a_quota_or_of_fair_turns() {
    let (world, a) = limited().await;
    let b = world.tenant("b").await;
    for (policy, expected) in [
        (format!(r#"{{"budget_ids":["{OTHER}"]}}"#), "limit_refused"),
        (format!(r#"{{"budget_ids":[],"budget\u005fids":["{OTHER}"]}}"#), "limit_refused"),
        (format!(r#"{{"quota_policy_id":"{OTHER_QUOTA}"}}"#), "limit_refused"),
        (r#"{"fair_key":"another"}"#.to_owned(), "limit_refused"),
        (r#"{"quota_key":"another"}"#.to_owned(), "limit_refused"),
        (format!(r#"[null,"{OTHER_QUOTA}"]"#), "invalid_policy_json"),
        (r#"{"budget_ids":7}"#.to_owned(), "invalid_policy_json"),
    ] {
        for (tenant, name, in_lane) in [(&a, "a", "a:mail"), (&b, "b", "b:mail")] {
            let args = with_policy(create(id(1), name, in_lane), &policy);
            assert_eq!(code(tenant.create_execution(args).await), expected, "{policy}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_reads_and_spends_only_its_limits_and_never_changes_their_terms() {
    let (world, a) = limited().await;
    let budgets = a.list_budgets(ListBudgets::default()).await.unwrap().items;
    assert_eq!(budgets.iter().map(|one| one.budget_id).collect::<Vec<_>>(), [OWN]);
    let quotas = a.list_quota_policies(ListQuotaPolicies::default()).await.unwrap().items;
    assert_eq!(quotas.iter().map(|one| one.quota_policy_id).collect::<Vec<_>>(), [QUOTA]);
    assert_eq!(code(a.get_budget_status(GetBudgetStatus { budget_id: OTHER }).await), "limit_refused");
    let other_quota = ReadQuotaPolicyLimits { quota_policy_id: OTHER_QUOTA };
    assert_eq!(code(a.read_quota_policy_limits(other_quota).await), "limit_refused");
    assert_eq!(code(a.reset_budget(ResetBudget { budget_id: OWN }).await), "namespace_refused");

    running(&a, create(id(1), "a", "a:mail")).await;
    running(&*world.engine, create(id(2), "b", "b:mail")).await;
    for (budget, id, expected) in
        [(OWN, id(1), "ok"), (OTHER, id(1), "limit_refused"), (OWN, id(2), "execution_not_found")]
    {
        let spend = RecordSpend::new(budget, id, BTreeMap::from([("tokens".to_owned(), 1)]));
        assert_eq!(code(a.record_spend(spend.clone()).await), expected);
        assert_eq!(code(a.record_spend(spend).await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_settles_and_repeats_only_what_its_namespace_has_sent() {
    let (world, a) = limited().await;
    let tokens = |amount| BTreeMap::from([("tokens".to_owned(), amount)]);
    let report =
        |amount| ReportUsageAdmin { dedup_key: Some("call".to_owned()), ..ReportUsageAdmin::new(OWN, tokens(amount)) };
    world.engine.reserve_budget(ReserveBudget::new(OWN, "turn".to_owned(), tokens(100))).await.unwrap();
    a.reserve_budget(ReserveBudget::new(OWN, "turn".to_owned(), tokens(5))).await.unwrap();
    a.settle_budget(SettleBudget::new(OWN, "turn".to_owned(), tokens(1))).await.unwrap();
    a.report_usage_admin(report(2)).await.unwrap();
    a.report_usage_admin(report(2)).await.unwrap();
    world.engine.report_usage_admin(report(40)).await.unwrap();
    let status = a.get_budget_status(GetBudgetStatus { budget_id: OWN }).await.unwrap();
    assert_eq!((status.reserved, status.usage), (tokens(100), tokens(43)));
}

#[tokio::test(start_paused = true)]
async fn a_hook_is_judged_as_new_work() {
    let (world, a) = limited().await;
    let hooked = |fields: &str| format!(r#"{{"after_failure":{{"kind":"alert"{fields}}}}}"#);
    for (fields, expected) in [
        ("", "lane_refused"),
        (r#","lane":"b:mail""#, "lane_refused"),
        (r#","lane":"a:mail","policy":{"fair_key":"more"}"#, "limit_refused"),
        (r#","lane":"a:mail","policy":{"mailbox":{"name":"cart","key":"k","actor":true}}"#, "invalid_policy_json"),
        (r#","lane":"a:mail","policy":{"budget_ids":[]}"#, "ok"),
    ] {
        let args = with_policy(create(id(1), "a", "a:mail"), &hooked(fields));
        assert_eq!(code(a.create_execution(args).await), expected, "{fields}");
    }
    let stored = a.read_execution_policy(ReadExecutionPolicy::new(id(1))).await.unwrap().policy;
    assert_eq!(stored["after_failure"]["policy"], serde_json::json!({"budget_ids": [OWN], "quota_policy_id": QUOTA}));

    let (b, mut of_platform) = (world.tenant("b").await, schedule("b:mail"));
    of_platform.namespace = Some(leasehold_core::ids::Namespace::new("b"));
    of_platform.execution.as_mut().unwrap().policy = serde_json::from_str(&hooked("")).unwrap();
    world.engine.put_schedule(of_platform).await.unwrap();
    assert_eq!(code(b.trigger_schedule(TriggerSchedule::new("nightly")).await), "lane_refused");
}

#[tokio::test(start_paused = true)]
async fn a_key_does_not_see_the_name_of_a_foreign_limit() {
    let (world, a) = limited().await;
    world.engine.create_budget(CreateBudget::named("secret")).await.unwrap();
    let budget = BudgetId::named("secret");
    world.engine.stop_budget(StopBudget::new(budget)).await.unwrap();
    let args = with_policy(create(id(1), "a", "a:mail"), &format!(r#"{{"budget_ids":["{budget}"]}}"#));
    world.engine.create_execution(args).await.unwrap();
    let explain = || ExplainExecution::new(id(1));
    let seen = [world.engine.explain_execution(explain()).await, a.explain_execution(explain()).await];
    assert_eq!(seen.map(|seen| format!("{:?}", seen.unwrap()).matches("secret").count()), [2, 0]);
}
