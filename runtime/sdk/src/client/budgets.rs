//! Defines the [`Budget`] builder and `Client::put_budget`, which creates a budget or replaces its settings. The engine
//! has separate operations for those two, so `put_budget` calls both.

use super::Client;
use leasehold_contract::{BudgetStatus, CreateBudget, EngineResult, GetBudgetStatus, StopWork, UpdateBudget};
use leasehold_core::ids::BudgetId;
use std::time::Duration;

/// Limits how much executions spend, for example in tokens or cents. Each counter is called a dimension.
///
/// Store it with [`Client::put_budget`], and attach it to a submission. Handlers spend through [`Spend`](crate::Spend).
///
/// ```
/// # use leasehold_sdk::{Budget, Client, StopWork, TaskDef};
/// const ANSWER: TaskDef<String, String> = TaskDef::new("answer");
///
/// # async fn example(client: Client) -> anyhow::Result<()> {
/// let budget = Budget::named("models").limit("tokens", 1_000_000).reset_cron("@monthly").stop_work(StopWork::Suspend);
/// let id = client.put_budget(budget).await?.budget_id;
/// client.submit_task(ANSWER, &"Why?".into()).budget(id).await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "a budget does nothing until it is given to `put_budget`"]
#[derive(Clone, Debug)]
pub struct Budget(CreateBudget);

impl Budget {
    /// Defines a budget with a name, from which [its id](BudgetId::named) is derived.
    pub fn named(name: impl AsRef<str>) -> Self {
        Self(CreateBudget::named(name.as_ref()))
    }

    /// Defines a budget that has only an id.
    pub const fn new(id: BudgetId) -> Self {
        Self(CreateBudget::new(id))
    }

    /// Sets the most that may be spent in a dimension. A limit of 0 allows nothing.
    pub fn limit(mut self, dimension: impl Into<String>, amount: u64) -> Self {
        self.0.hard_limits.insert(dimension.into(), amount);
        self
    }

    /// Sets the usage in a dimension above which spending gets a warning. It stops no work, and 0 is no limit.
    pub fn soft_limit(mut self, dimension: impl Into<String>, amount: u64) -> Self {
        self.0.soft_limits.insert(dimension.into(), amount);
        self
    }

    /// Resets the usage at the times of a cron expression, such as `@monthly`. Use this for a billing period.
    pub fn reset_cron(mut self, expression: impl Into<String>) -> Self {
        self.0.reset_cron = Some(expression.into());
        self
    }

    /// Sets the time zone of [`Self::reset_cron`], such as `Europe/Berlin`. The default is UTC.
    pub fn reset_time_zone(mut self, time_zone: impl Into<String>) -> Self {
        self.0.reset_time_zone = Some(time_zone.into());
        self
    }

    /// Resets the usage this long after the last reset, instead of by a cron expression. At least one second.
    pub fn reset_every(mut self, interval: Duration) -> Self {
        self.0.reset_interval_ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX).max(1);
        self
    }

    /// Sets what happens to the execution that exceeds a limit. By default its handler only gets an error.
    pub const fn stop_work(mut self, stop_work: StopWork) -> Self {
        self.0.stop_work = stop_work;
        self
    }

    /// Lets executions that have already started continue while the budget is used up, for example after a sleep.
    ///
    /// They can then overspend, unless they reserve first.
    pub const fn finish_started(mut self) -> Self {
        self.0.finish_started = Some(true);
        self
    }

    /// Returns its id.
    pub const fn id(&self) -> BudgetId {
        self.0.budget_id
    }

    /// Returns the update that turns the stored budget into this one.
    fn into_update(self, stored: BudgetStatus) -> UpdateBudget {
        let Self(wanted) = self;
        let mut update = UpdateBudget::new(wanted.budget_id);
        update.stop_work = Some(wanted.stop_work);
        update.finish_started = Some(wanted.finish_started.unwrap_or(false));

        // A hard limit is removed by its name, and a soft limit by setting it to 0.
        update.remove_hard_limits =
            stored.hard_limits.into_keys().filter(|dimension| !wanted.hard_limits.contains_key(dimension)).collect();
        update.hard_limits = wanted.hard_limits;
        update.soft_limits = stored.soft_limits.into_keys().map(|dimension| (dimension, 0)).collect();
        update.soft_limits.extend(wanted.soft_limits);

        // An update keeps the stored time zone unless it names one, so name UTC to reset it. That is not needed if the
        // cron expression names its own zone with a `TZ=` prefix.
        let needs_zone = wanted.reset_cron.as_ref().is_some_and(|expression| !expression.contains('='));
        update.reset_time_zone = wanted.reset_time_zone.or_else(|| needs_zone.then(|| "UTC".to_owned()));
        update.reset_cron = wanted.reset_cron;
        update.reset_interval_ms = Some(wanted.reset_interval_ms);
        update
    }
}

impl Client {
    /// Creates a budget, or gives an existing one exactly these limits and options, so what you leave out is removed.
    /// The usage so far stays, and so does the time of the next reset, unless you change the resets. [`Budget`] has an
    /// example.
    ///
    /// If you call this at startup, every restart overwrites the limits that an operator has changed. To keep those,
    /// call `create_budget` on [`Self::engine`]. To change only some limits, call its `update_budget`.
    ///
    /// ```
    /// # use leasehold_sdk::{Budget, Client};
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// client.put_budget(Budget::named("models").limit("tokens", 1_000_000).reset_cron("@monthly")).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `invalid_input`, as for an invalid cron expression, or for both `reset_cron` and `reset_every`.
    pub async fn put_budget(&self, budget: Budget) -> EngineResult<BudgetStatus> {
        let engine = self.engine();
        engine.create_budget(budget.0.clone()).await?;
        let stored = engine.get_budget_status(GetBudgetStatus { budget_id: budget.id() }).await?;
        engine.update_budget(budget.into_update(stored)).await
    }
}
