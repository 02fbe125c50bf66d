//! Validates the cron calendar by which a budget resets.

use crate::calendar::{Calendar, names_zone};
use crate::error::EngineError;
use crate::record::limits::ResetCalendar;

/// A calendar as the caller gave it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CalendarChange {
    /// The cron expression. An update without one keeps the current expression.
    pub cron: Option<String>,
    /// The zone. An update that names none keeps the present zone.
    pub time_zone: Option<String>,
}

impl CalendarChange {
    /// Returns `None` if neither part is given.
    pub fn of(cron: Option<String>, time_zone: Option<String>) -> Option<Self> {
        (cron.is_some() || time_zone.is_some()).then_some(Self { cron, time_zone })
    }

    /// Returns the budget's new calendar, given its current one, `present`. `interval_ms` is the request's
    /// `reset_interval_ms`, which cannot be combined with a calendar.
    ///
    /// # Errors
    ///
    /// `invalid_input`.
    pub fn applied_to(&self, present: Option<&ResetCalendar>, interval_ms: u64) -> Result<ResetCalendar, EngineError> {
        let Some(text) = self.cron.as_ref().or(present.map(|present| &present.cron)) else {
            return Err(EngineError::invalid_input(
                "reset_time_zone: a time zone only applies to a cron expression; \
                 give reset_cron too, or leave the time zone out",
            ));
        };
        if interval_ms > 0 {
            return Err(EngineError::invalid_input("reset_cron and reset_interval_ms: give only one of them"));
        }

        // A cron text can name its own zone, which then replaces the current one.
        let current_zone = present.filter(|_| !names_zone(text)).map(|present| present.time_zone.as_str());
        let calendar = Calendar::cron(text, self.time_zone.as_deref().or(current_zone)).map_err(with_field_names)?;
        let owned = |text: Option<&str>| text.unwrap_or_default().to_owned();
        Ok(ResetCalendar { cron: owned(calendar.text()), time_zone: owned(calendar.time_zone()) })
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
