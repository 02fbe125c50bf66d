//! Computes when something recurs, from a cron expression in a time zone or from a fixed interval. Schedules and the
//! resets of budgets both use it.
//!
//! Cron expressions need the Cargo feature `calendar`, which links the rules of all time zones into the program.
//! Without that feature they fail with `unavailable`.

#[cfg(feature = "calendar")]
mod cron;
#[cfg(not(feature = "calendar"))]
#[path = "unavailable.rs"]
mod cron;
#[cfg(feature = "calendar")]
mod text;

use crate::error::EngineError;
use crate::time::TimestampMs;
use cron::Cron;

/// The shortest interval.
pub const EVERY_MS_MIN: u64 = 1000;

/// The most times of a cron text that [`Calendar::count_between`] counts.
pub const COUNT_MAX: usize = 10_000;

/// Returns true if a valid cron expression names its time zone, as in `CRON_TZ=UTC`.
pub(crate) fn names_zone(text: &str) -> bool {
    text.lines().any(|line| line.split('#').next().is_some_and(|fields| fields.contains('=')))
}

/// Returns true if a normalised expression restricts both the day and the weekday, and one of them starts with `*`.
/// Vixie cron then needs both to match, while we need only one.
pub(crate) fn differs_from_vixie(text: &str) -> bool {
    let [.., day, _, weekday] = text.split(' ').collect::<Vec<_>>()[..] else { return false };
    let days = [day, weekday];
    days.iter().all(|field| !matches!(*field, "*" | "*/1" | "?")) && days.iter().any(|field| field.starts_with('*'))
}

/// An ascending series of times. Each search takes bounded time, whatever the distance.
#[derive(Clone, Debug)]
pub struct Calendar(Series);

/// The two ways to define the times. An interval starts at `anchor`, and repeats every `every_ms`.
#[derive(Clone, Debug)]
enum Series {
    Cron(Box<Cron>),
    Every { every_ms: u64, anchor: TimestampMs },
}

impl Calendar {
    /// Checks a timing that has either a cron text or an interval. Only an interval counts from `starts_at`.
    ///
    /// # Errors
    ///
    /// `invalid_input` for both or neither, and the errors of [`Self::cron`] and [`Self::every`].
    pub fn new(
        cron: Option<&str>,
        time_zone: Option<&str>,
        every_ms: Option<u64>,
        starts_at: Option<TimestampMs>,
    ) -> Result<Self, EngineError> {
        match (cron, every_ms) {
            (Some(text), None) => Self::cron(text, time_zone),
            (None, Some(every_ms)) => {
                time_zone.map_or(Ok(()), Cron::check_zone)?;
                Self::every(every_ms, starts_at)
            }
            (Some(_), Some(_)) => Err(EngineError::invalid_input("cron and every_ms: give only one of them")),
            (None, None) => {
                Err(EngineError::invalid_input("no timing is set; set either cron, such as `30 2 * * *`, or every_ms"))
            }
        }
    }

    /// Reads a cron text. The zone is UTC unless the argument or a leading `CRON_TZ=` names one.
    ///
    /// # Errors
    ///
    /// `invalid_input` with the cause and the remedy. `unavailable` without the feature `calendar`.
    pub fn cron(text: &str, time_zone: Option<&str>) -> Result<Self, EngineError> {
        Ok(Self(Series::Cron(Box::new(Cron::new(text, time_zone)?))))
    }

    /// Returns the series that begins at `anchor`, or else in 1970.
    ///
    /// # Errors
    ///
    /// `invalid_input` for an interval below [`EVERY_MS_MIN`].
    pub fn every(every_ms: u64, anchor: Option<TimestampMs>) -> Result<Self, EngineError> {
        if every_ms < EVERY_MS_MIN {
            let detail = format!("every_ms: {every_ms} is less than a second; give at least {EVERY_MS_MIN}");
            return Err(EngineError::invalid_input(detail));
        }
        Ok(Self(Series::Every { every_ms, anchor: anchor.unwrap_or_default() }))
    }

    /// Returns the cron text in its clean spelling, without a zone.
    pub fn text(&self) -> Option<&str> {
        match &self.0 {
            Series::Cron(cron) => Some(cron.text()),
            Series::Every { .. } => None,
        }
    }

    /// Returns the proper name of a cron text's zone.
    pub fn time_zone(&self) -> Option<&str> {
        match &self.0 {
            Series::Cron(cron) => Some(cron.time_zone()),
            Series::Every { .. } => None,
        }
    }

    /// Returns the first time that is later than `at`.
    pub fn next_after(&self, at: TimestampMs) -> Option<TimestampMs> {
        match self.0 {
            Series::Cron(ref cron) => cron.next_after(at),
            Series::Every { every_ms, anchor } => match self.latest_at_or_before(at) {
                Some(latest) => latest.0.checked_add_unsigned(every_ms).map(TimestampMs),
                None => Some(anchor),
            },
        }
    }

    /// Returns the last time that is not later than `at`.
    pub fn latest_at_or_before(&self, at: TimestampMs) -> Option<TimestampMs> {
        match self.0 {
            Series::Cron(ref cron) => cron.latest_at_or_before(at),
            Series::Every { every_ms, anchor } => (at >= anchor).then(|| at.minus(at.since(anchor) % every_ms)),
        }
    }

    /// Returns the times that are later than `at`.
    pub fn times_after(&self, mut at: TimestampMs) -> impl Iterator<Item = TimestampMs> {
        std::iter::from_fn(move || self.next_after(at).inspect(|next| at = *next))
    }

    /// Counts the times later than `after`, up to and with `until`. For a cron text it stops at [`COUNT_MAX`].
    pub fn count_between(&self, after: TimestampMs, until: TimestampMs) -> u64 {
        let times = self.times_after(after).take_while(|time| *time <= until);
        match self.0 {
            Series::Cron(_) => times.take(COUNT_MAX).count() as u64,
            // Intervals need no iteration: the count follows from the first time in the range.
            Series::Every { every_ms, .. } => times.take(1).map(|first| until.since(first) / every_ms + 1).sum(),
        }
    }
}
