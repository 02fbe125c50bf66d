//! Writes the warnings about a schedule that is valid, but probably does not do what its author wants: it has a
//! mistakable name or cron expression, or an unfinished run keeps it from starting new ones.

use super::{Definition, Times};
use crate::calendar;
use crate::error::EngineError;
use crate::record::schedule::{RunId, Schedule, Timing};
use crate::text::quoted;
use crate::time::{Rfc3339, TimestampMs};

/// The number of dropped or waiting times from which a schedule is reported. One slow run causes fewer.
const TIMES_MIN: u64 = 3;

/// Returns the warnings that follow from the name and the timing alone.
fn of_definition(name: &str, timing: &Timing) -> Vec<String> {
    let mut warnings = Vec::new();
    if name.split(':').any(|part| part != part.trim()) {
        warnings.push(format!(
            "{} has leading or trailing white space in its name or owner, so it runs in addition to any schedule \
             with the trimmed name; delete it, or remove it from this owner's declared schedules",
            quoted(name)
        ));
    }
    if let Some(text) = timing.cron.as_deref().filter(|text| calendar::differs_from_vixie(text)) {
        warnings.push(format!(
            "{} runs when either the day or the weekday of `{text}` matches, whereas Vixie cron needs both to \
             match; write a weekday like SUN#1 for the first Sunday, or replace the * before the step with a range \
             to keep the current behaviour",
            quoted(name)
        ));
    }
    warnings
}

impl Definition {
    /// Returns the warnings about a schedule with this definition and this full name.
    pub fn warnings(&self, name: &str) -> Vec<String> {
        of_definition(name, &self.timing)
    }
}

impl Schedule {
    /// Returns true if it has skipped several runs in a row because the previous one had not finished.
    pub fn keeps_skipping(&self) -> bool {
        self.dropped_in_a_row().is_ok_and(|count| count >= TIMES_MIN)
    }

    /// Returns the schedule's warnings, each of which starts with its name. There are none while it has no next run.
    pub fn warnings(&self, now: TimestampMs) -> Vec<String> {
        if self.timer_at.is_none() {
            return Vec::new();
        }
        let mut warnings = of_definition(&self.address.name, &self.timing);
        warnings.extend(self.hold_up(now).map(|text| format!("{} {text}", quoted(&self.address.name))));
        warnings
    }

    /// Describes how an unfinished run is holding the schedule up. An error becomes the description, so that one
    /// damaged schedule does not fail a whole list.
    pub fn hold_up(&self, now: TimestampMs) -> Option<String> {
        self.delay(now).unwrap_or_else(|error| Some(format!("cannot be read: {error}")))
    }

    /// Describes the runs that were skipped, or that are waiting, because the last run has not finished.
    fn delay(&self, now: TimestampMs) -> Result<Option<String>, EngineError> {
        let command = match self.last_run {
            Some(RunId::Execution(id)) => format!("leasehold explain {}", id.plain()),
            Some(RunId::Flow(id)) => format!("leasehold flow show {id}"),
            None => return Ok(None),
        };
        if let count @ TIMES_MIN.. = self.dropped_in_a_row()? {
            return Ok(Some(format!(
                "has skipped {count} runs in a row, because its previous run had not finished; see `{command}`"
            )));
        }
        // `queued_ms` is 0 unless a due run is waiting for the previous one.
        if self.queued_ms == 0 {
            return Ok(None);
        }
        let times = Times::of(self)?;
        let is_behind = times.after(self.cursor).nth(TIMES_MIN as usize - 1).is_some_and(|time| time <= now);
        Ok(times.next_after(self.cursor).filter(|_| is_behind).map(|oldest| {
            format!(
                "is behind: the runs due since {} are waiting for its previous run to finish; see `{command}`",
                Rfc3339(oldest)
            )
        }))
    }
}
