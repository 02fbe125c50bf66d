//! Computes the times at which a schedule runs.
//!
//! A *nominal* time is a time of its calendar between its start and end, and outside its *holes*, the ranges that it
//! skips because it was paused or had another timing. A nominal time becomes due after its jitter.

use super::digest;
use crate::calendar::Calendar;
use crate::error::EngineError;
use crate::record::schedule::{Holes, Schedule};
use crate::time::TimestampMs;

/// The times of one schedule. Each call takes bounded time, whatever the distance.
#[derive(Clone, Debug)]
pub struct Times {
    calendar: Calendar,
    /// The last instant before the schedule's start.
    opens: TimestampMs,
    /// The schedule's end, which is included.
    closes: TimestampMs,
    /// The skipped ranges, oldest first. Each excludes its start and includes its end.
    holes: Vec<(TimestampMs, TimestampMs)>,
    /// The schedule's name, which makes the jitter differ between schedules.
    name: String,
    jitter_ms: u64,
}

impl Times {
    /// Reads the timing of a schedule.
    ///
    /// # Errors
    ///
    /// `unavailable` in a build without the calendar. `corruption` otherwise, because the timing was checked.
    pub fn of(schedule: &Schedule) -> Result<Self, EngineError> {
        let timing = &schedule.timing;
        let name = schedule.address.name.clone();
        let calendar =
            Calendar::new(timing.cron.as_deref(), timing.time_zone.as_deref(), timing.every_ms, timing.starts_at);
        // The timing was validated before it was stored, so any error but `unavailable` means a damaged record.
        let calendar = calendar.map_err(|error| match error.root() {
            EngineError::Unavailable { .. } => error,
            _ => EngineError::corruption("Schedule", "timing", &format!("{name}: {error}")),
        })?;
        let opens = timing.starts_at.map_or(TimestampMs(i64::MIN), |start| start.minus(1));
        let closes = timing.ends_at.unwrap_or(TimestampMs(i64::MAX));
        let Holes(holes) = schedule.extensions.get()?.unwrap_or_default();
        Ok(Self { calendar, opens, closes, holes, name, jitter_ms: schedule.conduct.jitter_ms })
    }

    /// Returns the times without the holes, so that they include those that the schedule has skipped.
    pub(crate) fn without_holes(self) -> Self {
        Self { holes: Vec::new(), ..self }
    }

    /// Returns the first nominal time after an instant.
    pub fn next_after(&self, at: TimestampMs) -> Option<TimestampMs> {
        let mut time = self.calendar.next_after(at.max(self.opens))?;
        for &(after, until) in &self.holes {
            if after < time && time <= until {
                time = self.calendar.next_after(until)?;
            }
        }
        (time <= self.closes).then_some(time)
    }

    /// Iterates over the nominal times after an instant.
    pub fn after(&self, at: TimestampMs) -> impl Iterator<Item = TimestampMs> {
        std::iter::successors(self.next_after(at), |time| self.next_after(*time))
    }

    /// Returns the nominal time plus its jitter, which is always before the next time. The jitter is a hash, so every
    /// node gets the same result.
    pub fn due_at(&self, time: TimestampMs) -> TimestampMs {
        if self.jitter_ms == 0 {
            return time;
        }
        let gap_ms = self.calendar.next_after(time).map_or(u64::MAX, |next| next.since(time));
        time.plus(digest(&[self.name.as_bytes(), &time.0.to_be_bytes()]) as u64 % self.jitter_ms.min(gap_ms))
    }

    /// Returns the last nominal time up to and including an instant.
    pub(crate) fn latest(&self, at: TimestampMs) -> Option<TimestampMs> {
        let mut time = self.calendar.latest_at_or_before(at.min(self.closes))?;
        for &(after, until) in self.holes.iter().rev() {
            if after < time && time <= until {
                time = self.calendar.latest_at_or_before(after)?;
            }
        }
        (time > self.opens).then_some(time)
    }

    /// Returns the newest nominal time that is due at an instant.
    pub(crate) fn newest_due(&self, at: TimestampMs) -> Option<TimestampMs> {
        let time = self.latest(at)?;
        if self.due_at(time) <= at { Some(time) } else { self.latest(time.minus(1)) }
    }

    /// Counts the nominal times after an instant, up to and including another.
    pub(crate) fn count(&self, after: TimestampMs, until: TimestampMs) -> u64 {
        let mut after = after.max(self.opens);
        let until = until.min(self.closes);
        let mut count = 0;
        // Count the stretch before each hole. An empty hole at the end adds the stretch after the last one.
        for (start, end) in self.holes.iter().copied().chain([(until, until)]) {
            if after < start.min(until) {
                count += self.calendar.count_between(after, start.min(until));
            }
            after = after.max(end);
        }
        count
    }
}
