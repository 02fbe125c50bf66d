//! Defines [`Spend`], the argument through which a handler reports and reserves what it spends from a budget.
//!
//! A budget has one counter for each *dimension*, such as `tokens` or `cents`.

use super::extract::{Call, FromCall, Rejection};
use super::outcome::HandlerError;
use super::{Coded, category};
use leasehold_contract::{
    Engine, EngineError, EngineResult, RecordSpend, ReportUsage, ReserveBudget, SettleBudget, UsageAnswer, UsageOutcome,
};
use leasehold_core::ids::BudgetId;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::time::Duration;

/// Draws on budgets for the running execution, in a local or a remote worker.
///
/// You can use any budget, including one that was not named in the submit. During a server outage, a call is retried
/// for as long as the lease lasts, and is counted only once. Exceeding a hard limit is an error. Exceeding a soft limit
/// is reported in the outcome.
///
/// ```
/// # use leasehold_sdk::{Spend, ids::BudgetId};
/// # use std::time::Duration;
/// # async fn ask_model(_: &str) -> (String, u64) { (String::new(), 0) }
/// async fn answer(question: String, spend: Spend) -> anyhow::Result<String> {
///     let reserved = spend.reserve(BudgetId::named("models"), &[("tokens", 4000)], Duration::from_mins(10)).await?;
///     let (text, tokens) = ask_model(&question).await;
///     spend.settle(reserved, &[("tokens", tokens)]).await?;
///     Ok(text)
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Spend(Coded);

/// The reason why a call of [`Spend`] has failed. `?` turns it into a [`HandlerError`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SpendError {
    /// A hard limit was breached. As a handler's error it is never retried.
    Exceeded {
        /// The budget.
        budget_id: BudgetId,
        /// The dimension.
        dimension: String,
    },
    /// The reservation cannot be made yet, because other handlers have reserved the rest, or the budget is stopped or
    /// does not exist. As a handler's error it delays the execution, and costs no attempt.
    #[non_exhaustive]
    Busy {
        /// The budget.
        budget_id: BudgetId,
        /// The time for another try.
        retry_at: TimestampMs,
    },
    /// The engine refused the call or could not be reached.
    Engine(EngineError),
}

impl Display for SpendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HandlerError::from(self.clone()).fmt(f)
    }
}

impl From<SpendError> for HandlerError {
    fn from(error: SpendError) -> Self {
        match error {
            SpendError::Exceeded { budget_id, dimension } => {
                Self::permanent(format!("budget {budget_id} is out of {dimension}"))
                    .with_category(category::BUDGET_EXCEEDED)
            }
            SpendError::Busy { budget_id, retry_at } => {
                Self::transient(format!("budget {budget_id} has too little available right now"))
                    .with_category(category::BUDGET_EXCEEDED)
                    .delayed(retry_at)
            }
            SpendError::Engine(error) => error.into(),
        }
    }
}

/// Amounts that are set aside. They go back to the budget when the reservation or the lease expires, unless
/// [`Spend::settle`] comes first.
#[derive(Debug)]
#[must_use = "the amounts stay reserved until they are settled or the lease ends"]
pub struct Reserved {
    budget_id: BudgetId,
    key: String,
}

/// Adds up the amounts of each dimension.
fn sums(amounts: &[(&str, u64)]) -> BTreeMap<String, u64> {
    let mut sums = BTreeMap::<String, u64>::new();
    for &(dimension, amount) in amounts {
        let sum = sums.entry(dimension.to_owned()).or_default();
        *sum = sum.saturating_add(amount);
    }
    sums
}

/// Logs a warning once, because a handler that counts a dimension without a limit gets it with every call.
fn warn_once(budget_id: BudgetId, warning: &str) {
    // The set is cleared when it is full, so that it cannot grow without bound.
    const REMEMBERED_MAX: usize = 1000;
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut logged = LOGGED.lock();
    if logged.len() >= REMEMBERED_MAX {
        logged.clear();
    }
    if logged.insert(format!("{budget_id} {warning}")) {
        tracing::warn!(budget = %budget_id, warning, "the engine returned a warning");
    }
}

/// Logs the warnings of a response, and turns the breach of a hard limit into an error.
fn into_result(budget_id: BudgetId, answer: EngineResult<UsageAnswer>) -> Result<UsageOutcome, SpendError> {
    let answer = answer.map_err(SpendError::Engine)?;
    for warning in &answer.warnings {
        warn_once(budget_id, warning);
    }
    if let Some(at) = answer.retry_at {
        return Err(SpendError::Busy { budget_id, retry_at: at.0 });
    }
    match answer.outcome {
        UsageOutcome::HardBreach { dimension, .. } => Err(SpendError::Exceeded { budget_id, dimension }),
        outcome => Ok(outcome),
    }
}

impl Spend {
    fn engine(&self) -> &dyn Engine {
        self.0.engine().engine()
    }

    /// Generates the idempotency key of one call, so that its retries are counted once.
    fn new_key(&self) -> String {
        self.0.engine().entropy().uuid().simple().to_string()
    }

    /// Counts amounts, such as `&[("tokens", 350)]`.
    pub async fn report(&self, budget_id: BudgetId, amounts: &[(&str, u64)]) -> Result<UsageOutcome, SpendError> {
        self.report_once(budget_id, &self.new_key(), amounts).await
    }

    /// Counts amounts, unless the budget has counted this key within a day. Pass the step's idempotency key if running
    /// the step again does not cost you again.
    ///
    /// If you build the key yourself, include the execution id. Otherwise two executions could use the same key, and
    /// the budget would ignore the second amount. Without a key, a step that runs again after a crash is counted again,
    /// which matches your bill if the step calls a paid API again.
    pub async fn report_once(
        &self,
        budget_id: BudgetId,
        key: &str,
        amounts: &[(&str, u64)],
    ) -> Result<UsageOutcome, SpendError> {
        let mut args = ReportUsage::new(budget_id, self.0.execution_id(), self.0.fence().lease_epoch, sums(amounts));
        args.dedup_key = Some(key.to_owned());
        into_result(budget_id, self.0.repeat(|| self.engine().report_usage(args.clone())).await)
    }

    /// Adds amounts to the usage and records which execution spent them (the operation `record_spend`), so that
    /// `release_budget` can refund them before the next reset.
    pub async fn record(&self, budget_id: BudgetId, amounts: &[(&str, u64)]) -> Result<UsageOutcome, SpendError> {
        let mut args = RecordSpend::new(budget_id, self.0.execution_id(), sums(amounts));
        args.idempotency_key = Some(self.new_key());
        args.lease_epoch = Some(self.0.fence().lease_epoch);
        into_result(budget_id, self.0.repeat(|| self.engine().record_spend(args.clone())).await)
    }

    /// Reserves the most that a step may spend. The reservation lasts for `ttl`, and at most a day.
    pub async fn reserve(
        &self,
        budget_id: BudgetId,
        amounts: &[(&str, u64)],
        ttl: Duration,
    ) -> Result<Reserved, SpendError> {
        let mut args = ReserveBudget::new(budget_id, self.new_key(), sums(amounts));
        args.execution_id = Some(self.0.execution_id());
        args.lease_epoch = Some(self.0.fence().lease_epoch);
        args.ttl_ms = Some(u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));

        let answer = self.0.repeat(|| self.engine().reserve_budget(args.clone())).await;
        into_result(budget_id, answer)?;
        Ok(Reserved { budget_id, key: args.key })
    }

    /// Replaces a reservation with the amounts that were spent. An empty list releases the whole reservation.
    ///
    /// If the reservation has expired, the amounts are still added to the usage.
    pub async fn settle(&self, reserved: Reserved, amounts: &[(&str, u64)]) -> Result<UsageOutcome, SpendError> {
        let mut args = SettleBudget::new(reserved.budget_id, reserved.key, sums(amounts));
        args.execution_id = Some(self.0.execution_id());
        args.lease_epoch = Some(self.0.fence().lease_epoch);
        into_result(args.budget_id, self.0.repeat(|| self.engine().settle_budget(args.clone())).await)
    }
}

impl FromCall for Spend {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        Ok(Self(call.erased()))
    }
}
