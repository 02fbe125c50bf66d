//! `bench admission`: drains under a budget and under a quota that do not bind, beside a drain without.

use super::options::Admission;
use super::rig::{KIND, Rig, payload, submit_all};
use super::stores::{self, Place};
use super::summary::median;
use super::{BenchResult, machine, verify};
use leasehold_contract::{Budgets, CreateBudget, CreateQuotaPolicy, Quotas};
use serde_json::{Value, json};
use uuid::Uuid;

/// The id of the budget and of the quota policy.
const LIMIT: Uuid = Uuid::from_u128(1);

/// Runs the bench. Fails unless every execution has ended exactly once.
pub(super) async fn run(args: &Admission) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("admission");
    report.note(&place.settings().await?);
    let mut rounds = Vec::new();
    for number in 1..=args.rounds.max(1) {
        let plain = drain(&*place, args, json!({})).await?;
        let budget = drain(&*place, args, json!({"budget_ids": [LIMIT]})).await?;
        let quota = drain(&*place, args, json!({"quota_policy_id": LIMIT})).await?;
        let load = machine::load();
        report.note(&format!(
            "round {number}: plain {plain:.0}/s, budget {budget:.0}/s, quota {quota:.0}/s, load {load}"
        ));
        rounds.push([plain, budget, quota, budget / plain, quota / plain]);
    }
    let parameters =
        [("workers", json!(args.workers)), ("executions", json!(args.executions)), ("rounds", json!(rounds.len()))];
    let metrics = ["plain_per_s", "budget_per_s", "quota_per_s", "budget_by_plain", "quota_by_plain"];
    for (column, metric) in metrics.into_iter().enumerate() {
        let values: Vec<_> = rounds.iter().map(|round| round[column]).collect();
        report.add(metric, median(&values), if metric.ends_with("_s") { "1/s" } else { "ratio" }, &parameters);
    }
    report.print();
    Ok(())
}

async fn drain(place: &dyn Place, args: &Admission, policy: Value) -> BenchResult<f64> {
    let (rig, count) = (Rig::fresh(place).await?, args.executions.get());
    let mut budget = CreateBudget::new(LIMIT.into());
    budget.hard_limits.insert("tokens".to_owned(), 1_000_000);
    rig.node.engine().create_budget(budget).await?;
    let mut quota = CreateQuotaPolicy::new(LIMIT.into());
    (quota.max_concurrent, quota.max_requests_per_window) = (65_536, 10 * count as u64);
    rig.node.engine().create_quota_policy(quota).await?;
    let client = rig.node.client();
    let submission = |_| client.submit(KIND, payload(&*rig.entropy)).policy_json(policy.to_string());
    submit_all(&client, (0..count).map(submission).collect()).await?;
    let rate = rig.drain(count, args.workers).await?;
    verify::all_ended_once(&*rig.backend, rig.partitions(), count, 0).await?;
    rig.remove().await?;
    Ok(rate)
}
