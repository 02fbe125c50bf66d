//! Keeps the durations of the store's recent calls. Their median shows whether the store is lastingly slow, and is not
//! raised by one call that hung.

use std::collections::VecDeque;
use std::time::Duration;

/// The time for which a sample counts.
const WINDOW: Duration = Duration::from_mins(1);

/// The fewest samples that have a median.
const SAMPLES_MIN: usize = 3;

/// Samples of one kind of call, as pairs of a monotonic time and a duration. There is at most one for each heartbeat.
#[derive(Clone, Default)]
pub(crate) struct StoreTimes(VecDeque<(Duration, Duration)>);

impl StoreTimes {
    pub fn note(&mut self, now: Duration, took: Duration) {
        self.0.retain(|(at, _)| now < *at + WINDOW);
        self.0.push_back((now, took));
    }

    /// Returns the latest duration, or 0 if there is none.
    pub fn last(&self) -> Duration {
        self.0.back().map_or(Duration::ZERO, |(_, took)| *took)
    }

    /// Returns the median of the last minute, or 0 if that had too few samples.
    pub fn median_ms(&self, now: Duration) -> u64 {
        let mut times: Vec<_> = self.0.iter().filter(|(at, _)| now < *at + WINDOW).map(|(_, took)| *took).collect();
        times.sort_unstable();
        if times.len() < SAMPLES_MIN { 0 } else { times[(times.len() - 1) / 2].as_millis() as u64 }
    }
}
