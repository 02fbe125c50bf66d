//! Detects too many failures within a time window. A fleet counts its handlers' panics and its own loops' failures.

use std::collections::VecDeque;
use std::time::Duration;

/// Counts failures in a sliding window.
#[derive(Debug)]
pub(crate) struct FailureWindow {
    max_failures: usize,
    window: Duration,
    failures: VecDeque<Duration>,
}

impl FailureWindow {
    /// Tolerates `max_failures` within `window`.
    pub(crate) fn new(max_failures: usize, window: Duration) -> Self {
        Self { max_failures, window, failures: VecDeque::new() }
    }

    /// Records a failure at a monotonic time. Returns false, without recording it, if it exceeds the limit.
    pub(crate) fn record(&mut self, now: Duration) -> bool {
        while self.failures.front().is_some_and(|at| now.saturating_sub(*at) > self.window) {
            self.failures.pop_front();
        }
        if self.failures.len() >= self.max_failures {
            return false;
        }
        self.failures.push_back(now);
        true
    }

    /// Clears the recorded failures.
    pub(crate) fn reset(&mut self) {
        self.failures.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_borne_until_too_many_fall_into_one_window() {
        let mut failure_window = FailureWindow::new(2, Duration::from_secs(10));
        assert!(failure_window.record(Duration::from_secs(0)));
        assert!(failure_window.record(Duration::from_secs(1)));
        assert!(!failure_window.record(Duration::from_secs(2)));
        assert!(failure_window.record(Duration::from_secs(12)));
        failure_window.reset();
        assert!(failure_window.record(Duration::from_secs(12)));
    }
}
