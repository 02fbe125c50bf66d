//! Implements the operations on budgets. The [parent module](super) explains the terms that limits share.
//!
//! Reporting, recording, reserving and settling an amount are all one command, which `spend` sends.

use super::names;
use super::pages::{LimitKind, check_partition_exists};
use super::warnings::{budget_differences, calendar_differences, finishing_differences};
use crate::engine::EngineHandle;
use leasehold_contract::retry::is_overload;
use leasehold_contract::{
    BudgetPage, BudgetStatus, BudgetUsage, CountersReconciled, CreateBudget, DeleteBudget, EngineError, EngineResult,
    GetBudgetStatus, LimitAnswer, LimitOutcome, ListBudgets, ReadBudgetUsageAndLimits, ReconcileBudgetCounters,
    RecordSpend, ReleaseBudget, ReportUsage, ReportUsageAdmin, ReserveBudget, ResetBudget, ResumeBudget, SettleBudget,
    StopBudget, UpdateBudget, UsageAnswer,
};
use leasehold_core::command::limits::{
    AdjustBudget, ApplyEffects, CalendarChange, DefineBudget, ResetUsage, SpendBudget, Spending, StopLease, StopLimit,
};
use leasehold_core::error::Entity;
use leasehold_core::ids::{BudgetId, ExecutionId, LeaseEpoch};
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{Amounts, Budget, BudgetTerms, Effect, LimitId};
use leasehold_core::time::Rfc3339;
use std::sync::Arc;

const BUDGETS: LimitKind<Budget> =
    LimitKind { limit: |id| LimitId::Budget(id.into()), head: |budget| (budget.id.as_uuid(), budget.head) };

/// Returns the partition that stores a budget.
fn partition_of(engine: &EngineHandle, id: BudgetId) -> Partition {
    LimitId::Budget(id).home(&engine.env.options.partitions)
}

/// Reads a budget. Returns an unused one without a definition if there is no record.
pub(crate) async fn load(engine: &EngineHandle, id: BudgetId) -> EngineResult<Arc<Budget>> {
    let stored = engine.load_named("get_budget_status", partition_of(engine, id), LimitId::Budget(id).key()).await?;
    Ok(stored.unwrap_or_else(|| Arc::new(Budget::unused(id))))
}

fn status(budget: &Budget) -> EngineResult<BudgetStatus> {
    let mut status = BudgetStatus::of(budget).ok_or(EngineError::not_found(Entity::Budget))?;
    status.refused = budget.refused()?;
    (status.reset_cron, status.reset_time_zone) = budget.reset_calendar()?.map(|set| (set.cron, set.time_zone)).unzip();
    Ok(status)
}

fn terms(args: CreateBudget) -> BudgetTerms {
    BudgetTerms {
        hard_limits: args.hard_limits,
        soft_limits: args.soft_limits,
        reset_interval_ms: args.reset_interval_ms,
        stop_work: args.stop_work,
        scope_type: args.scope_type,
        scope_id: args.scope_id,
        enforcement_mode: args.enforcement_mode,
        on_hard_limit: args.on_hard_limit,
        on_soft_limit: args.on_soft_limit,
    }
}

pub(crate) async fn create_budget(engine: &EngineHandle, args: CreateBudget) -> EngineResult<LimitAnswer> {
    let name = names::check(LimitId::Budget(args.budget_id), args.name.as_deref())?;
    let CreateBudget { budget_id: id, finish_started, .. } = args;
    let calendar = CalendarChange::of(args.reset_cron.clone(), args.reset_time_zone.clone());
    let terms = terms(args);
    let home = partition_of(engine, id);
    let define = DefineBudget { home, id, terms: terms.clone(), name, calendar, finish_started };
    let calendar = define.reset_calendar()?;

    let mut answer = LimitAnswer::from(engine.router.submit(define).await?);
    // An existing budget keeps its terms, so warn about each difference.
    if answer.outcome == LimitOutcome::AlreadySatisfied {
        let stored = load(engine, id).await?;
        answer.warnings.extend(budget_differences(&stored.terms, terms));
        answer.warnings.extend(calendar_differences(stored.reset_calendar()?.as_ref(), calendar.as_ref()));
        answer.warnings.extend(finishing_differences(stored.finishes_started(), finish_started == Some(true)));
    }
    Ok(answer)
}

pub(crate) async fn update_budget(engine: &EngineHandle, args: UpdateBudget) -> EngineResult<BudgetStatus> {
    let adjust = AdjustBudget {
        home: partition_of(engine, args.budget_id),
        id: args.budget_id,
        hard_limits: args.hard_limits,
        remove_hard_limits: args.remove_hard_limits,
        soft_limits: args.soft_limits,
        reset_interval_ms: args.reset_interval_ms,
        stop_work: args.stop_work,
        calendar: CalendarChange::of(args.reset_cron, args.reset_time_zone),
        finish_started: args.finish_started,
    };
    status(&*engine.router.submit(adjust).await?)
}

async fn set_stopped(engine: &EngineHandle, id: BudgetId, stops: bool) -> EngineResult<BudgetStatus> {
    engine.router.submit(StopLimit { home: partition_of(engine, id), limit: LimitId::Budget(id), stops }).await?;
    status(&*load(engine, id).await?)
}

pub(crate) async fn stop_budget(engine: &EngineHandle, args: StopBudget) -> EngineResult<BudgetStatus> {
    set_stopped(engine, args.budget_id, true).await
}

pub(crate) async fn resume_budget(engine: &EngineHandle, args: ResumeBudget) -> EngineResult<BudgetStatus> {
    set_stopped(engine, args.budget_id, false).await
}

pub(crate) async fn delete_budget(engine: &EngineHandle, args: DeleteBudget) -> EngineResult<LimitOutcome> {
    engine.delete_limit(LimitId::Budget(args.budget_id)).await
}

pub(crate) async fn get_budget_status(engine: &EngineHandle, args: GetBudgetStatus) -> EngineResult<BudgetStatus> {
    status(&*load(engine, args.budget_id).await?)
}

pub(crate) async fn read_budget_usage_and_limits(
    engine: &EngineHandle,
    args: ReadBudgetUsageAndLimits,
) -> EngineResult<BudgetUsage> {
    let budget = load(engine, args.budget_id).await?;
    let mut read = BudgetUsage::default();
    read.refused = budget.refused()?;
    let Budget { usage, terms, .. } = Arc::unwrap_or_clone(budget);
    read.usage = usage;
    read.hard_limits = terms.hard_limits;
    read.soft_limits = terms.soft_limits;
    Ok(read)
}

pub(crate) async fn list_budgets(engine: &EngineHandle, args: ListBudgets) -> EngineResult<BudgetPage> {
    let (records, next) = BUDGETS.page(engine, args.cursor.map(|id| id.as_uuid()), args.limit, |_| None).await?;
    let mut page = BudgetPage::default();
    let defined = records.iter().filter(|budget| budget.head.created_at.is_some());
    page.items = defined.map(|budget| status(budget)).collect::<EngineResult<_>>()?;
    page.next = next.map(Into::into);
    Ok(page)
}

pub(crate) async fn reset_budget(engine: &EngineHandle, args: ResetBudget) -> EngineResult<BudgetStatus> {
    status(&*engine.router.submit(ResetUsage { home: partition_of(engine, args.budget_id), id: args.budget_id }).await?)
}

/// The execution on whose behalf an amount is counted, if any.
struct Spender {
    execution_id: Option<ExecutionId>,
    /// Identifies the execution's lease.
    lease_epoch: Option<LeaseEpoch>,
}

/// Counts or reserves amounts. If the budget then stops the spender, this ends its lease before returning.
async fn spend(
    engine: &EngineHandle,
    id: BudgetId,
    spending: Spending,
    amounts: Amounts,
    key: Option<String>,
    Spender { execution_id, lease_epoch }: Spender,
) -> EngineResult<UsageAnswer> {
    execution_id.map_or(Ok(()), |id| check_partition_exists(engine, id))?;
    let home = partition_of(engine, id);
    let key = key.unwrap_or_default();
    let spend = SpendBudget { home, id, spending, amounts, key, execution_id, lease_epoch };
    let counted = *engine.router.submit(spend).await?;

    if let Some(stop) = counted.stop {
        // An intent will stop the lease too, but the worker could get this response and complete the task first.
        engine.router.submit(StopLease(stop)).await.map_err(|error| {
            // The amounts are counted, and a client would retry a 429 as if the call had done nothing.
            if is_overload(&error) { EngineError::OutcomeUnknown { op: "report_usage" } } else { error }
        })?;
    }

    let mut answer = UsageAnswer::from(counted.outcome);
    answer.retry_at = counted.retry_at.map(Rfc3339);
    answer.warnings = counted.warnings;
    Ok(answer)
}

pub(crate) async fn report_usage(engine: &EngineHandle, args: ReportUsage) -> EngineResult<UsageAnswer> {
    let spender = Spender { execution_id: Some(args.execution_id), lease_epoch: Some(args.lease_epoch) };
    spend(engine, args.budget_id, Spending::Report, args.dimensions, args.dedup_key, spender).await
}

pub(crate) async fn report_usage_admin(engine: &EngineHandle, args: ReportUsageAdmin) -> EngineResult<UsageAnswer> {
    let spender = Spender { execution_id: None, lease_epoch: None };
    spend(engine, args.budget_id, Spending::Report, args.dimensions, args.dedup_key, spender).await
}

pub(crate) async fn record_spend(engine: &EngineHandle, args: RecordSpend) -> EngineResult<UsageAnswer> {
    let spender = Spender { execution_id: Some(args.execution_id), lease_epoch: args.lease_epoch };
    spend(engine, args.budget_id, Spending::Record, args.dimensions, args.idempotency_key, spender).await
}

pub(crate) async fn reserve_budget(engine: &EngineHandle, args: ReserveBudget) -> EngineResult<UsageAnswer> {
    // If the caller names an execution but no lease, use its current lease.
    let lease_epoch = match (args.execution_id, args.lease_epoch) {
        (Some(id), None) => {
            check_partition_exists(engine, id)?;
            engine.find("reserve_budget", id).await?.and_then(|execution| execution.live_epoch())
        }
        (_, given) => given,
    };
    let spender = Spender { execution_id: args.execution_id, lease_epoch };
    spend(engine, args.budget_id, Spending::Reserve(args.ttl_ms), args.dimensions, Some(args.key), spender).await
}

pub(crate) async fn settle_budget(engine: &EngineHandle, args: SettleBudget) -> EngineResult<UsageAnswer> {
    let spender = Spender { execution_id: args.execution_id, lease_epoch: args.lease_epoch };
    spend(engine, args.budget_id, Spending::Settle, args.dimensions, Some(args.key), spender).await
}

pub(crate) async fn release_budget(engine: &EngineHandle, args: ReleaseBudget) -> EngineResult<LimitOutcome> {
    let effects = vec![Effect::Refund(args.budget_id, args.execution_id)];
    engine.router.submit(ApplyEffects { home: partition_of(engine, args.budget_id), effects }).await?;
    Ok(LimitOutcome::Released)
}

pub(crate) async fn reconcile_budget_counters(
    engine: &EngineHandle,
    args: ReconcileBudgetCounters,
) -> EngineResult<CountersReconciled> {
    BUDGETS.reconcile(engine, args.cursor, args.limit, args.dry_run).await
}
