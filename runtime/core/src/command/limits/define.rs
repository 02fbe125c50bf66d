//! Creates, changes, resets and deletes [budgets and quota policies](crate::record::limits).
//!
//! A budget has three kinds of dependent records: receipts that deduplicate usage reports, reservations, and ledgers
//! from which an execution's spending can be refunded.
//!
//! A limit's `terms` are its definition. Its record can exist without one, for example if usage was reported first, and
//! `head.created_at` is set only once it is defined. A quota's `cap` is its maximum concurrency.

use super::records::{LimitRecords, ledger_expiry};
use super::reset_calendar::CalendarChange;
use crate::error::{EngineError, Entity, ValidationKind};
use crate::ids::{BudgetId, QuotaPolicyId};
use crate::log::Notice;
use crate::partition::Partition;
use crate::record::limits::{
    Amounts, Budget, BudgetTerms, DIMENSIONS_MAX, LimitId, OwnTerms, Period, Quota, QuotaTerms, ResetCalendar,
    SLOTS_MAX, StopOrder, StopWork,
};
use crate::text;
use std::collections::BTreeSet;

/// The longest window of a rate limit: one year.
const WINDOW_SECONDS_MAX: u64 = 366 * 86_400;

/// Outcome of creating, deleting or releasing.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum LimitOutcome {
    /// This call created it.
    Created,
    /// It existed already, or was gone already. Nothing changed.
    AlreadySatisfied,
    /// This call deleted it.
    Deleted,
    /// Nothing is held any more.
    Released,
}

/// Refuses malformed dimension names, or too many of them, in the budget and `more` together.
pub(super) fn check_dimensions(budget: &Budget, more: &Amounts) -> Result<(), EngineError> {
    let all = [&budget.terms.hard_limits, &budget.terms.soft_limits, &budget.usage, &budget.reserved, more];
    let names: BTreeSet<_> = all.into_iter().flat_map(Amounts::keys).collect();
    if names.len() > DIMENSIONS_MAX {
        let detail = format!("dimensions: the budget would have {}, but the limit is {DIMENSIONS_MAX}", names.len());
        return Err(EngineError::invalid_input(detail));
    }
    names.into_iter().try_for_each(|name| text::name("dimension", name))
}

/// Drops soft limits of 0 and refuses a malformed definition.
fn normalise(budget: &mut Budget) -> Result<(), EngineError> {
    let terms = &mut budget.terms;
    terms.soft_limits.retain(|_, limit| *limit > 0);
    text::label("scope_type", &terms.scope_type)?;
    text::label("scope_id", &terms.scope_id)?;
    text::label("enforcement_mode", &terms.enforcement_mode)?;
    text::label("on_hard_limit", &terms.on_hard_limit)?;
    text::label("on_soft_limit", &terms.on_soft_limit)?;
    if (1..1000).contains(&terms.reset_interval_ms) {
        return Err(EngineError::invalid_input("reset_interval_ms: must be at least 1000, or 0 for no reset interval"));
    }
    check_dimensions(budget, &Amounts::new())
}

/// Returns the terms if their window and concurrency are in range.
pub(super) fn checked(terms: QuotaTerms) -> Result<QuotaTerms, EngineError> {
    let detail = if !(1..=WINDOW_SECONDS_MAX).contains(&terms.window_seconds) {
        format!("window_seconds: must be from 1 to {WINDOW_SECONDS_MAX}, but is {}", terms.window_seconds)
    } else if terms.cap > SLOTS_MAX {
        format!("max_concurrent: must be at most {SLOTS_MAX}, but is {}", terms.cap)
    } else {
        return Ok(terms);
    };
    Err(EngineError::validation(ValidationKind::InvalidQuotaSpec, detail))
}

/// Opens a budget, or fails with "not found" if it has no definition.
fn defined_budget<'a>(records: &'a mut LimitRecords<'_, '_>, id: BudgetId) -> Result<&'a mut Budget, EngineError> {
    let budget = records.budget(id);
    budget.head.created_at.map(|_| budget).ok_or(EngineError::not_found(Entity::Budget))
}

/// Opens a quota policy, or fails with "not found" if it has no definition.
fn defined_quota<'a>(records: &'a mut LimitRecords<'_, '_>, id: QuotaPolicyId) -> Result<&'a mut Quota, EngineError> {
    let quota = records.quota(id);
    quota.head.created_at.map(|_| quota).ok_or(EngineError::not_found(Entity::QuotaPolicy))
}

/// Creates a budget. Earlier usage under its id counts.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct DefineBudget {
    /// The partition that decides.
    pub home: Partition,
    /// The budget.
    pub id: BudgetId,
    /// The definition.
    pub terms: BudgetTerms,
    /// The name from which the id is derived. It is also given to an existing limit that lacks it.
    pub name: Option<String>,
    /// The calendar of its resets, in place of an interval.
    pub calendar: Option<CalendarChange>,
    /// True lets executions that have started continue while the budget is exhausted.
    pub finish_started: Option<bool>,
}

impl DefineBudget {
    /// Returns the validated calendar, if one is given.
    pub fn reset_calendar(&self) -> Result<Option<ResetCalendar>, EngineError> {
        self.calendar.as_ref().map(|change| change.applied_to(None, self.terms.reset_interval_ms)).transpose()
    }

    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<LimitOutcome, EngineError> {
        let calendar = self.reset_calendar()?;
        let now = records.now;
        let budget = records.budget(self.id);
        budget.extensions.name_limit(self.name.as_deref())?;
        if budget.head.created_at.is_some() {
            return Ok(LimitOutcome::AlreadySatisfied);
        }

        budget.head.created_at = Some(now);
        budget.terms.clone_from(&self.terms);
        if let Some(calendar) = calendar {
            budget.extensions.set(&calendar)?;
        }
        if let Some(finishes) = self.finish_started {
            budget.finish_started(finishes)?;
        }
        budget.schedule(now)?;
        normalise(budget).map(|()| LimitOutcome::Created)
    }
}

/// Changes the definition of a budget.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AdjustBudget {
    /// The partition that decides.
    pub home: Partition,
    /// The budget.
    pub id: BudgetId,
    /// The hard limits to change.
    pub hard_limits: Amounts,
    /// The dimensions whose hard limits to remove.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remove_hard_limits: Vec<String>,
    /// The soft limits to change.
    pub soft_limits: Amounts,
    /// A new interval. It replaces a calendar.
    pub reset_interval_ms: Option<u64>,
    /// A new action for executions that breach the budget.
    pub stop_work: Option<StopWork>,
    /// A new calendar. It replaces an interval.
    pub calendar: Option<CalendarChange>,
    /// True lets executions that have started continue while the budget is exhausted.
    pub finish_started: Option<bool>,
}

impl AdjustBudget {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Box<Budget>, EngineError> {
        let now = records.now;
        let budget = defined_budget(records, self.id)?;
        budget.terms.hard_limits.retain(|dimension, _| !self.remove_hard_limits.contains(dimension));
        budget.terms.hard_limits.extend(self.hard_limits.clone());
        budget.terms.soft_limits.extend(self.soft_limits.clone());
        budget.terms.stop_work = self.stop_work.unwrap_or(budget.terms.stop_work);
        if let Some(finishes) = self.finish_started {
            budget.finish_started(finishes)?;
        }

        let has_calendar = budget.extensions.contains::<ResetCalendar>();
        if let Some(change) = &self.calendar {
            let present = budget.reset_calendar()?;
            let calendar = change.applied_to(present.as_ref(), self.reset_interval_ms.unwrap_or(0))?;
            // A retry must not reschedule, which could skip a reset that is due.
            if present.as_ref() != Some(&calendar) {
                budget.terms.reset_interval_ms = 0;
                budget.extensions.set(&calendar)?;
                budget.schedule(now)?;
            }
        } else if let Some(interval) =
            self.reset_interval_ms.filter(|ms| has_calendar || *ms != budget.terms.reset_interval_ms)
        {
            budget.extensions.remove::<ResetCalendar>();
            budget.terms.reset_interval_ms = interval;
            budget.schedule(now)?;
        }

        // New terms may leave room. `open` stops earlier refusals from blocking starts. `drop_queue` removes only the
        // state that paces wake-ups: the waiters stay, and may all wake.
        budget.open();
        budget.drop_queue();
        normalise(budget)?;
        Ok(Box::new(budget.clone()))
    }
}

/// Sets a budget's usage to zero. Reservations and receipts stay. Spending before the reset is no longer refundable.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ResetUsage {
    /// The partition that decides.
    pub home: Partition,
    /// The budget.
    pub id: BudgetId,
}

impl ResetUsage {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Box<Budget>, EngineError> {
        records.view.notify(records.now, Notice::BudgetReset { budget_id: self.id });
        let now = records.now;
        let budget = defined_budget(records, self.id)?;

        // `take` zeroes every dimension. Those that were already zero and have no hard limit are dropped, so that they
        // stop counting toward `DIMENSIONS_MAX`.
        budget.usage.retain(|name, used| std::mem::take(used) > 0 || budget.terms.hard_limits.contains_key(name));
        budget.last_breach = None;
        // Reopen the budget, let all waiters wake, and clear the sum of refused spending.
        budget.forget_refusals();

        budget.reset_count += 1;
        // Only ledgers of the current period can be refunded.
        budget.extensions.set(&Period(budget.reset_count))?;
        budget.schedule(now)?;
        Ok(Box::new(budget.clone()))
    }
}

/// Creates a quota policy.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct DefineQuota {
    /// The partition that decides.
    pub home: Partition,
    /// The quota policy.
    pub id: QuotaPolicyId,
    /// The definition.
    pub terms: QuotaTerms,
    /// The name from which the id is derived. It is also given to an existing limit that lacks it.
    pub name: Option<String>,
    /// The limits across all of its keys.
    pub total: Option<OwnTerms>,
}

impl DefineQuota {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<LimitOutcome, EngineError> {
        let total = self.total.map(|given| total_terms(given, QuotaTerms::default())).transpose()?;
        let terms = checked(self.terms)?;
        let now = records.now;
        let quota = records.quota(self.id);
        quota.extensions.name_limit(self.name.as_deref())?;
        if quota.head.created_at.is_some() {
            return Ok(LimitOutcome::AlreadySatisfied);
        }

        quota.head.created_at = Some(now);
        quota.terms = terms;
        if let Some(total) = total {
            records.set_total(self.id, total)?;
        }
        Ok(LimitOutcome::Created)
    }
}

/// Changes the definition of a quota policy.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AdjustQuota {
    /// The partition that decides.
    pub home: Partition,
    /// The quota policy.
    pub id: QuotaPolicyId,
    /// A new length of the window.
    pub window_seconds: Option<u64>,
    /// A new rate limit.
    pub rate: Option<u64>,
    /// A new concurrency limit.
    pub cap: Option<u64>,
    /// A new jitter.
    pub jitter_ms: Option<u64>,
    /// The limits of the total to change. The reply does not show this change.
    pub total: Option<OwnTerms>,
}

impl AdjustQuota {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Box<Quota>, EngineError> {
        let quota = defined_quota(records, self.id)?;
        quota.terms = checked(QuotaTerms {
            window_seconds: self.window_seconds.unwrap_or(quota.terms.window_seconds),
            rate: self.rate.unwrap_or(quota.terms.rate),
            cap: self.cap.unwrap_or(quota.terms.cap),
            jitter_ms: self.jitter_ms.unwrap_or(quota.terms.jitter_ms),
        })?;
        let adjusted = Box::new(quota.clone());

        if let Some(given) = self.total {
            let total = total_terms(given, records.total(self.id)?.terms)?;
            records.set_total(self.id, total)?;
        }
        Ok(adjusted)
    }
}

/// Stops a limit, so that it admits nothing, or resumes it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StopLimit {
    /// The partition that decides.
    pub home: Partition,
    /// The limit.
    pub limit: LimitId,
    /// False to resume it.
    pub stops: bool,
}

impl StopLimit {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<(), EngineError> {
        let extensions = match self.limit {
            LimitId::Budget(id) => &mut defined_budget(records, id)?.extensions,
            LimitId::Quota(id) => &mut defined_quota(records, id)?.extensions,
        };
        extensions.keep(self.stops.then_some(&StopOrder))
    }
}

/// Deletes the definition and the usage of a limit. Slots stay until their leases end.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct DeleteLimit {
    /// The partition that decides.
    pub home: Partition,
    /// The limit.
    pub limit: LimitId,
}

impl DeleteLimit {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<LimitOutcome, EngineError> {
        let mut existed = records.head(self.limit).created_at.take().is_some();
        match self.limit {
            LimitId::Budget(id) => {
                let now = records.now;
                let budget = records.budget(id);
                existed |= !(budget.usage.is_empty() && budget.reserved.is_empty());
                // A new generation invalidates the budget's receipts, reservations and ledgers without a scan.
                let generation = budget.generation + u64::from(existed);

                budget.forget_refusals();
                budget.extensions.remove::<Period>();
                budget.extensions.remove::<ResetCalendar>();
                budget.extensions.remove::<StopOrder>();
                // The emptied record stays until `kept_until`, so that its generation outlives all dependent records.
                // It also lets the executions that were using the budget keep making reservations.
                if existed {
                    budget.kept_until = budget.kept_until.max(ledger_expiry(now));
                }
                let Budget { head, kept_until, extensions, .. } = budget.clone();
                *budget = Budget { head, generation, kept_until, extensions, ..Budget::unused(id) };
            }
            LimitId::Quota(id) => {
                let quota = records.quota(id);
                quota.terms = QuotaTerms::default();
                quota.window = Vec::new();
                quota.extensions.remove::<StopOrder>();
                records.set_total(id, QuotaTerms::default())?;
            }
        }
        Ok(if existed { LimitOutcome::Deleted } else { LimitOutcome::AlreadySatisfied })
    }
}

/// Merges the given limits into a total's current ones, and validates the result.
fn total_terms(given: OwnTerms, present: QuotaTerms) -> Result<QuotaTerms, EngineError> {
    let cap = given.cap.unwrap_or(present.cap);
    let rate = given.rate.unwrap_or(present.rate);
    let window_seconds = given.window_seconds.unwrap_or(if rate == 0 { 0 } else { present.window_seconds });

    let detail = if cap > SLOTS_MAX {
        format!("total_max_concurrent: must be at most {SLOTS_MAX}, but is {cap}")
    } else if window_seconds > WINDOW_SECONDS_MAX {
        format!("total_window_seconds: must be at most {WINDOW_SECONDS_MAX}, but is {window_seconds}")
    } else if window_seconds > 0 && rate == 0 {
        "total_window_seconds: a window only applies to a rate limit; give total_max_requests_per_window too".to_owned()
    } else {
        return Ok(QuotaTerms { window_seconds, rate, cap, jitter_ms: 0 });
    };
    Err(EngineError::validation(ValidationKind::InvalidQuotaSpec, detail))
}
