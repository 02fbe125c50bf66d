//! Creates or updates a budget together with two options: a cron calendar for its resets, and `finish_started`.
//!
//! `DefineBudget` and `AdjustBudget` set the `BudgetTerms`, such as the limits and the reset interval. This command
//! wraps either of them, and stores the two options beside the terms, as optional fields of the record.
//!
//! `finish_started` lets executions that have started continue while the budget is exhausted.

use super::define::{AdjustBudget, DefineBudget, LimitOutcome};
use super::records::LimitRecords;
use crate::calendar::{Calendar, names_zone};
use crate::error::EngineError;
use crate::partition::Partition;
use crate::record::limits::ResetCalendar;

/// The wrapped creation or update.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub enum BudgetChange {
    /// A creation. An existing budget keeps its resets.
    Define(DefineBudget),
    /// An update. The calendar replaces an interval.
    Adjust(AdjustBudget),
}

/// Creates or changes a budget together with its options. Returns true if it created the budget.
///
/// Despite its name, it may set only `finish_started`. With neither option, callers send the wrapped command instead.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SetResetCalendar {
    /// The partition that decides.
    pub home: Partition,
    /// The other arguments.
    pub change: BudgetChange,
    /// The cron expression. An update without one keeps the current expression.
    pub cron: Option<String>,
    /// The zone. An update that names none keeps the present zone.
    pub time_zone: Option<String>,
    /// True lets executions that have started continue while the budget is exhausted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finish_started: Option<bool>,
}

impl SetResetCalendar {
    /// Returns the calendar that it sets in place of `present`.
    ///
    /// # Errors
    ///
    /// `invalid_input`.
    pub fn calendar(&self, present: Option<&ResetCalendar>) -> Result<ResetCalendar, EngineError> {
        let interval = match &self.change {
            BudgetChange::Define(define) => define.terms.reset_interval_ms,
            BudgetChange::Adjust(adjust) => adjust.reset_interval_ms.unwrap_or(0),
        };
        let Some(text) = self.cron.as_ref().or(present.map(|present| &present.cron)) else {
            return Err(EngineError::invalid_input(
                "reset_time_zone: a time zone only applies to a cron expression; \
                 give reset_cron too, or leave the time zone out",
            ));
        };
        if interval > 0 {
            return Err(EngineError::invalid_input("reset_cron and reset_interval_ms: give only one of them"));
        }

        // A cron text can name its own zone, which then replaces the current one.
        let current_zone = present.filter(|_| !names_zone(text)).map(|present| present.time_zone.as_str());
        let calendar = Calendar::cron(text, self.time_zone.as_deref().or(current_zone)).map_err(with_field_names)?;
        let owned = |text: Option<&str>| text.unwrap_or_default().to_owned();
        Ok(ResetCalendar { cron: owned(calendar.text()), time_zone: owned(calendar.time_zone()) })
    }

    /// Returns true if the command gives a cron expression or a time zone.
    pub const fn has_calendar(&self) -> bool {
        self.cron.is_some() || self.time_zone.is_some()
    }

    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<bool, EngineError> {
        // At least one option is given, so without `finish_started` there is a calendar.
        let Some(finishes) = self.finish_started else { return self.set_calendar(records) };

        // Apply the wrapped command, with the calendar if there is one. Then set `finish_started`.
        let is_created = match &self.change {
            _ if self.has_calendar() => self.set_calendar(records)?,
            BudgetChange::Define(define) => define.rule(records)? == LimitOutcome::Created,
            BudgetChange::Adjust(adjust) => adjust.rule(records).map(|_| false)?,
        };

        match &self.change {
            BudgetChange::Define(_) if !is_created => {}
            BudgetChange::Define(DefineBudget { id, .. }) | BudgetChange::Adjust(AdjustBudget { id, .. }) => {
                records.budget(*id).finish_started(finishes)?;
            }
        }
        Ok(is_created)
    }

    /// Applies the change with its calendar. Returns true if it created the budget.
    fn set_calendar(&self, records: &mut LimitRecords<'_, '_>) -> Result<bool, EngineError> {
        let (id, calendar) = match &self.change {
            BudgetChange::Define(define) => {
                let calendar = self.calendar(None)?;
                if define.rule(records)? != LimitOutcome::Created {
                    return Ok(false);
                }
                (define.id, calendar)
            }
            BudgetChange::Adjust(adjust) => {
                let budget = AdjustBudget { reset_interval_ms: None, ..adjust.clone() }.rule(records)?;
                let present = budget.reset_calendar()?;
                let calendar = self.calendar(present.as_ref())?;
                if present.as_ref() == Some(&calendar) {
                    // A retry must not reschedule, which could skip a reset that is due.
                    return Ok(false);
                }
                (adjust.id, calendar)
            }
        };

        let now = records.now;
        let budget = records.budget(id);
        budget.terms.reset_interval_ms = 0;
        budget.extensions.set(&calendar)?;
        budget.schedule(now)?;
        Ok(matches!(self.change, BudgetChange::Define(_)))
    }
}

/// Rewrites a calendar's validation error to use the budget's field names, such as `reset_cron`.
fn with_field_names(error: EngineError) -> EngineError {
    match error {
        EngineError::Validation { kind, detail, .. } => {
            // The detail starts with the name of the invalid field, such as `cron`.
            EngineError::validation(kind, format!("reset_{}", detail.replace("every_ms", "reset_interval_ms")))
        }
        other => other,
    }
}
