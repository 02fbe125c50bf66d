//! Limits a repeated warning to one log line a minute.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// The time after a logged warning during which its repeats are only counted.
const QUIET: Duration = Duration::from_secs(60);

/// Stores for each kind of warning the time from which it may be logged again, and the repeats suppressed so far.
#[derive(Debug, Default)]
pub(crate) struct Throttle(Mutex<HashMap<String, (Instant, u64)>>);

impl Throttle {
    /// Returns `None` if the caller must not log this warning yet. Otherwise returns the number of repeats that were
    /// suppressed since it was last logged.
    pub fn admit(&self, kind: &str) -> Option<u64> {
        self.admit_at(kind, Instant::now())
    }

    fn admit_at(&self, kind: &str, now: Instant) -> Option<u64> {
        let mut kinds = self.0.lock();
        let (due, repeats) = kinds.entry(kind.to_owned()).or_insert((now, 0));
        if now < *due {
            *repeats += 1;
            return None;
        }
        *due = now + QUIET;
        Some(std::mem::take(repeats))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_within_a_minute_are_counted_for_each_kind() {
        let (throttle, start) = (Throttle::default(), Instant::now());
        let admitted = [("a", 0), ("a", 1), ("b", 2), ("a", 59), ("a", 60), ("a", 61)]
            .map(|(kind, seconds)| throttle.admit_at(kind, start + Duration::from_secs(seconds)));
        assert_eq!(admitted, [Some(0), None, Some(0), None, Some(2), None]);
    }
}
