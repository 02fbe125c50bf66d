//! The arguments and outcomes of the operations on budgets.
//!
//! A budget counts amounts in named *dimensions*, such as tokens or cents. A dimension's *hard limit* rejects spending,
//! and its *soft limit* only warns. Spending that passes either is a *breach*.
//!
//! A handler can *reserve* an amount before it spends, and then *settle* the reservation with the real amount.

use leasehold_core::ids::{BudgetId, ExecutionId, LeaseEpoch};
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

pub use leasehold_core::command::limits::{LimitOutcome, UsageOutcome};
pub use leasehold_core::record::limits::StopWork;

/// Arguments of `create_budget`. A budget has at most 64 dimensions.
///
/// After the budget rejects spending, its executions cannot start until that amount is available, or the budget is
/// reset or updated. Spending over a soft limit is added to the usage, and produces the event `budget_breached`.
/// Creating a budget again with different limits changes nothing, and gives a warning. A stopped budget stays
/// stopped if you reset or update it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CreateBudget {
    /// A UUID of the caller's choice.
    pub budget_id: BudgetId,
    /// The most that each dimension may use. A limit of 0 allows nothing.
    #[serde(default)]
    pub hard_limits: BTreeMap<String, u64>,
    /// The usage above which a report is answered with a warning. 0 is no limit.
    #[serde(default)]
    pub soft_limits: BTreeMap<String, u64>,
    /// The time between resets, at least one second. 0 is never. It counts from the creation or the last reset, so
    /// one manual or late reset shifts all later ones. For a billing period, use `reset_cron`.
    #[serde(default)]
    pub reset_interval_ms: u64,
    /// The effect on a running execution whose reported usage exceeds a hard limit.
    #[serde(default)]
    pub stop_work: StopWork,
    /// A label for the kind of owner, such as `tenant`.
    #[serde(default)]
    pub scope_type: String,
    /// A label for the owner.
    #[serde(default)]
    pub scope_id: String,
    /// A label that the engine stores and does not interpret.
    #[serde(default)]
    pub enforcement_mode: String,
    /// A label that the engine stores and does not interpret.
    #[serde(default)]
    pub on_hard_limit: String,
    /// A label that the engine stores and does not interpret.
    #[serde(default)]
    pub on_soft_limit: String,
    /// A cron expression for the resets, such as `@monthly`. Setting it removes the reset interval. Use it for
    /// a billing period, because a manual or late reset shifts all later resets of an interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reset_cron: Option<String>,
    /// The time zone of the cron expression, such as `Europe/Berlin`. The default is UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reset_time_zone: Option<String>,
    /// True lets executions that have already started continue while the budget is used up, for example after a
    /// sleep. Only new executions, new children and replays then wait. Those that continue can overspend unless
    /// they reserve first, because a reservation over the limit is still rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finish_started: Option<bool>,
    /// The name that lists show. The id must be the UUID of version 5 of `budget/NAME` under the nil UUID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl CreateBudget {
    /// Leaves every optional field unset.
    pub const fn new(budget_id: BudgetId) -> Self {
        Self {
            budget_id,
            hard_limits: BTreeMap::new(),
            soft_limits: BTreeMap::new(),
            reset_interval_ms: 0,
            stop_work: StopWork::None,
            scope_type: String::new(),
            scope_id: String::new(),
            enforcement_mode: String::new(),
            on_hard_limit: String::new(),
            on_soft_limit: String::new(),
            reset_cron: None,
            reset_time_zone: None,
            finish_started: None,
            name: None,
        }
    }

    /// Sets a name and [its id](BudgetId::named), and leaves every other field unset.
    pub fn named(name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..Self::new(BudgetId::named(name)) }
    }
}

/// Arguments of `update_budget`. Refused with `budget_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UpdateBudget {
    /// The budget.
    pub budget_id: BudgetId,
    /// The hard limits to change. A limit of 0 allows nothing.
    #[serde(default)]
    pub hard_limits: BTreeMap<String, u64>,
    /// The dimensions whose hard limits to remove.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remove_hard_limits: Vec<String>,
    /// The soft limits to change. 0 removes one.
    #[serde(default)]
    pub soft_limits: BTreeMap<String, u64>,
    /// A new time between resets, counted from now. 0 is never. It replaces a cron expression.
    pub reset_interval_ms: Option<u64>,
    /// A new fate for executions that breach a hard limit.
    pub stop_work: Option<StopWork>,
    /// A cron expression for the resets, such as `@monthly`. Setting it removes the reset interval. Use it for
    /// a billing period, because a manual or late reset shifts all later resets of an interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reset_cron: Option<String>,
    /// The time zone of the cron expression, such as `Europe/Berlin`. The default is UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reset_time_zone: Option<String>,
    /// True lets executions that have already started continue while the budget is used up, for example after a
    /// sleep. Only new executions, new children and replays then wait. Those that continue can overspend unless
    /// they reserve first, because a reservation over the limit is still rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finish_started: Option<bool>,
}

impl UpdateBudget {
    /// Leaves every optional field unset.
    pub const fn new(budget_id: BudgetId) -> Self {
        Self {
            budget_id,
            hard_limits: BTreeMap::new(),
            remove_hard_limits: Vec::new(),
            soft_limits: BTreeMap::new(),
            reset_interval_ms: None,
            stop_work: None,
            reset_cron: None,
            reset_time_zone: None,
            finish_started: None,
        }
    }
}

/// The response to creating a budget or a quota policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LimitAnswer {
    /// The outcome.
    #[serde(flatten)]
    pub outcome: LimitOutcome,
    /// Warnings: each limit of 0, and each field in which an existing definition differs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl From<LimitOutcome> for LimitAnswer {
    fn from(outcome: LimitOutcome) -> Self {
        Self { outcome, warnings: Vec::new() }
    }
}

/// The response to counting or reserving amounts.
///
/// A budget that rejects an amount still responds with status 200, so check the outcome for `hard_breach`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UsageAnswer {
    /// The outcome.
    #[serde(flatten)]
    pub outcome: UsageOutcome,
    /// When to try again, if the reservation failed only because of other reservations and the caller keeps its lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<Rfc3339>,
    /// Warnings: a budget that does not exist or is stopped, and each dimension without a limit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl From<UsageOutcome> for UsageAnswer {
    fn from(outcome: UsageOutcome) -> Self {
        Self { outcome, retry_at: None, warnings: Vec::new() }
    }
}

/// A budget with its usage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BudgetStatus {
    /// The budget.
    pub budget_id: BudgetId,
    /// Its name, if it was created under one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The usage since the last reset.
    pub usage: BTreeMap<String, u64>,
    /// The amounts spent since the last reset that exceeded the limit. They are not included in `usage`.
    #[serde(default)]
    pub refused: BTreeMap<String, u64>,
    /// The sum of the open reservations.
    pub reserved: BTreeMap<String, u64>,
    /// The most that each dimension may use. A limit of 0 allows nothing.
    pub hard_limits: BTreeMap<String, u64>,
    /// The usage above which a report is answered with a warning. 0 is no limit.
    pub soft_limits: BTreeMap<String, u64>,
    /// The time between resets, at least one second. 0 is never.
    pub reset_interval_ms: u64,
    /// The cron expression of its resets, if it has one in place of an interval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset_cron: Option<String>,
    /// The zone of that text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reset_time_zone: Option<String>,
    /// The effect on a running execution whose reported usage exceeds a hard limit.
    pub stop_work: StopWork,
    /// True if executions that have already started may continue while the budget is used up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub finish_started: bool,
    /// The dimension that keeps attached executions from starting.
    pub spent_dimension: Option<String>,
    /// True if an operator has stopped it.
    #[serde(default)]
    pub stopped: bool,
    /// The number of executions that wait for it.
    pub waiting: u64,
    /// The number of hard breaches ever.
    pub breach_count: u64,
    /// The number of soft breaches ever.
    pub soft_breach_count: u64,
    /// The time of the last hard breach since the reset.
    pub last_breach_at: Option<Rfc3339>,
    /// Its dimension.
    pub last_breach_dim: Option<String>,
    /// The number of resets.
    pub reset_count: u64,
    /// The time of the next reset.
    pub next_reset_at: Option<Rfc3339>,
    /// The time of its creation.
    pub created_at: Rfc3339,
    /// A label for the kind of owner, such as `tenant`.
    pub scope_type: String,
    /// A label for the owner.
    pub scope_id: String,
    /// A label that the engine stores and does not interpret.
    pub enforcement_mode: String,
    /// A label that the engine stores and does not interpret.
    pub on_hard_limit: String,
    /// A label that the engine stores and does not interpret.
    pub on_soft_limit: String,
}

impl BudgetStatus {
    /// Describes a record, without the refused amounts and the calendar. Returns `None` if it has no definition.
    #[doc(hidden)]
    pub fn of(budget: &leasehold_core::record::limits::Budget) -> Option<Self> {
        let terms = budget.terms.clone();
        Some(Self {
            budget_id: budget.id,
            name: budget.extensions.limit_name(),
            usage: budget.usage.clone(),
            refused: BTreeMap::new(),
            reserved: budget.reserved.clone(),
            hard_limits: terms.hard_limits,
            soft_limits: terms.soft_limits,
            reset_interval_ms: terms.reset_interval_ms,
            reset_cron: None,
            reset_time_zone: None,
            stop_work: terms.stop_work,
            finish_started: budget.finishes_started(),
            spent_dimension: budget.spent().cloned(),
            stopped: budget.is_stopped(),
            waiting: budget.head.waiting,
            breach_count: budget.breach_count,
            soft_breach_count: budget.soft_breach_count,
            last_breach_at: budget.last_breach.as_ref().map(|breach| Rfc3339(breach.at)),
            last_breach_dim: budget.last_breach.as_ref().map(|breach| breach.dimension.clone()),
            reset_count: budget.reset_count,
            next_reset_at: budget.next_reset_at.map(Rfc3339),
            created_at: Rfc3339(budget.head.created_at?),
            scope_type: terms.scope_type,
            scope_id: terms.scope_id,
            enforcement_mode: terms.enforcement_mode,
            on_hard_limit: terms.on_hard_limit,
            on_soft_limit: terms.on_soft_limit,
        })
    }
}

/// The numbers of a budget. All are empty for an id that was never used.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BudgetUsage {
    /// The usage since the last reset.
    pub usage: BTreeMap<String, u64>,
    /// The amounts spent since the last reset that exceeded the limit. They are not included in `usage`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refused: BTreeMap<String, u64>,
    /// The most that each dimension may use. A limit of 0 allows nothing.
    pub hard_limits: BTreeMap<String, u64>,
    /// The usage above which a report is answered with a warning. 0 is no limit.
    pub soft_limits: BTreeMap<String, u64>,
}

/// Arguments of `list_budgets`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListBudgets {
    /// The `next` of the page before.
    pub cursor: Option<BudgetId>,
    /// The most entries to read, from 1 to 1,000. The default is 100.
    pub limit: Option<u32>,
}

/// A page of budgets.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BudgetPage {
    /// The budgets, in a stable order.
    pub items: Vec<BudgetStatus>,
    /// The cursor of the next page, which may be empty.
    pub next: Option<BudgetId>,
}

/// Arguments of `report_usage`. The amounts count even if the lease has ended.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReportUsage {
    /// The budget.
    pub budget_id: BudgetId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// The epoch of the reporter's lease.
    pub lease_epoch: LeaseEpoch,
    /// The amount for each dimension.
    pub dimensions: BTreeMap<String, u64>,
    /// A key under which the amounts count once in 24 hours.
    #[serde(alias = "idempotency_key")]
    pub dedup_key: Option<String>,
}

impl ReportUsage {
    /// Leaves every optional field unset.
    pub const fn new(
        budget_id: BudgetId,
        execution_id: ExecutionId,
        lease_epoch: LeaseEpoch,
        dimensions: BTreeMap<String, u64>,
    ) -> Self {
        Self { budget_id, execution_id, lease_epoch, dimensions, dedup_key: None }
    }
}

/// Arguments of `report_usage_admin`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReportUsageAdmin {
    /// The budget.
    pub budget_id: BudgetId,
    /// The amount for each dimension.
    pub dimensions: BTreeMap<String, u64>,
    /// A key under which the amounts count once in 24 hours.
    #[serde(alias = "idempotency_key")]
    pub dedup_key: Option<String>,
}

impl ReportUsageAdmin {
    /// Leaves every optional field unset.
    pub const fn new(budget_id: BudgetId, dimensions: BTreeMap<String, u64>) -> Self {
        Self { budget_id, dimensions, dedup_key: None }
    }
}

/// Arguments of `record_spend`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RecordSpend {
    /// The budget.
    pub budget_id: BudgetId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// The amount for each dimension.
    pub dimensions: BTreeMap<String, u64>,
    /// A key under which the amounts count once in 24 hours.
    pub idempotency_key: Option<String>,
    /// The only lease that `stop_work` may end. The default is the current one.
    pub lease_epoch: Option<LeaseEpoch>,
}

impl RecordSpend {
    /// Leaves every optional field unset.
    pub const fn new(budget_id: BudgetId, execution_id: ExecutionId, dimensions: BTreeMap<String, u64>) -> Self {
        Self { budget_id, execution_id, dimensions, idempotency_key: None, lease_epoch: None }
    }
}

/// Arguments of `release_budget`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReleaseBudget {
    /// The budget.
    pub budget_id: BudgetId,
    /// The execution.
    pub execution_id: ExecutionId,
}

/// Arguments of `reserve_budget`.
///
/// A rejected reservation does not keep other executions from starting. If the budget is stopped, or other handlers
/// have reserved the rest, what happens depends on the budget's `stop_work`:
///
/// - With `none`, the SDKs raise `Delay` (`SpendError::Busy` in Rust), and the handler runs again a second later. A
///   worker without an SDK should call `delay` to wait until the response's `retry_at`.
/// - With any other value, the execution waits in the state `rate_limited`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReserveBudget {
    /// The budget.
    pub budget_id: BudgetId,
    /// The name of the reservation within its budget.
    #[serde(alias = "idempotency_key")]
    pub key: String,
    /// The amount for each dimension.
    pub dimensions: BTreeMap<String, u64>,
    /// The time after which the amounts return unless settled, at most a day. The default is ten minutes.
    pub ttl_ms: Option<u64>,
    /// The execution that spends.
    pub execution_id: Option<ExecutionId>,
    /// The lease with which it ends, and the only one that `stop_work` may end. The default is the current one.
    pub lease_epoch: Option<LeaseEpoch>,
}

impl ReserveBudget {
    /// Leaves every optional field unset.
    pub const fn new(budget_id: BudgetId, key: String, dimensions: BTreeMap<String, u64>) -> Self {
        Self { budget_id, key, dimensions, ttl_ms: None, execution_id: None, lease_epoch: None }
    }
}

/// Arguments of `settle_budget`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SettleBudget {
    /// The budget.
    pub budget_id: BudgetId,
    /// The name of the reservation within its budget.
    #[serde(alias = "idempotency_key")]
    pub key: String,
    /// The amounts that were really spent.
    pub dimensions: BTreeMap<String, u64>,
    /// The execution that spends.
    pub execution_id: Option<ExecutionId>,
    /// The only lease that `stop_work` may end. The default is the current one.
    pub lease_epoch: Option<LeaseEpoch>,
}

impl SettleBudget {
    /// Leaves every optional field unset.
    pub const fn new(budget_id: BudgetId, key: String, dimensions: BTreeMap<String, u64>) -> Self {
        Self { budget_id, key, dimensions, execution_id: None, lease_epoch: None }
    }
}

/// The result of recounting one page of budgets, quota policies or flows.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CountersReconciled {
    /// The number that were recounted.
    pub processed: u32,
    /// The number that had a wrong counter. They are repaired unless `dry_run` is set.
    pub wrong: u32,
    /// The number that changed during the count and were left alone.
    pub skipped: u32,
    /// The number that could not be recounted. The log has the causes.
    pub errors: u32,
    /// The cursor of the next page, which may be empty.
    pub next: Option<String>,
}

/// Arguments of `delete_budget`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeleteBudget {
    /// The budget.
    pub budget_id: BudgetId,
}

/// Arguments of `get_budget_status`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct GetBudgetStatus {
    /// The budget.
    pub budget_id: BudgetId,
}

/// Arguments of `read_budget_usage_and_limits`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadBudgetUsageAndLimits {
    /// The budget.
    pub budget_id: BudgetId,
}

/// Arguments of `reset_budget`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ResetBudget {
    /// The budget.
    pub budget_id: BudgetId,
}

/// Arguments of `reconcile_budget_counters`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReconcileBudgetCounters {
    /// The `next` of the page before.
    pub cursor: Option<String>,
    /// The most entries to read, from 1 to 1,000. The default is 100.
    pub limit: Option<u32>,
    /// Counts wrong counters without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// Arguments of `stop_budget`. Refused with `budget_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StopBudget {
    /// The budget.
    pub budget_id: BudgetId,
}

impl StopBudget {
    /// Returns the arguments.
    pub const fn new(budget_id: BudgetId) -> Self {
        Self { budget_id }
    }
}

/// Arguments of `resume_budget`. Refused with `budget_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ResumeBudget {
    /// The budget.
    pub budget_id: BudgetId,
}

impl ResumeBudget {
    /// Returns the arguments.
    pub const fn new(budget_id: BudgetId) -> Self {
        Self { budget_id }
    }
}
