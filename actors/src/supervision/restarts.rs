//! The restart policy of all supervisors: the first restart is immediate, and later ones back off exponentially.

use leasehold_backend::Backoff;
use std::collections::VecDeque;
use std::time::Duration;

/// The restart limit: the number of failures allowed within [`WINDOW`].
const RESTARTS_MAX: usize = 10;
const WINDOW: Duration = Duration::from_mins(1);

/// The pauses from the second restart on. The restart limit keeps them below the longest.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(10), WINDOW);

/// The recent failures of one child.
#[derive(Debug, Default)]
pub(crate) struct Restarts {
    failures: VecDeque<Duration>,
}

impl Restarts {
    /// Records a failure at a monotonic time. Returns the delay before the restart, which is at most about 5 s.
    pub fn fail(&mut self, now: Duration) -> Duration {
        self.failures.retain(|at| now.saturating_sub(*at) <= WINDOW);
        // Bound the list, which also caps the backoff.
        if self.is_over_limit() {
            self.failures.pop_front();
        }

        let earlier = self.failures.len();
        self.failures.push_back(now);
        earlier.checked_sub(1).map_or(Duration::ZERO, |pauses| PAUSES.pause(pauses as u32))
    }

    /// Returns true if the last failure exceeded the restart limit.
    pub fn is_over_limit(&self) -> bool {
        self.failures.len() > RESTARTS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_bound_and_a_quiet_minute_resets_them() {
        let mut restarts = Restarts::default();
        let mut fail = |second| (restarts.fail(Duration::from_secs(second)).as_millis(), restarts.is_over_limit());
        for pause in [0, 10, 20, 40, 80, 160, 320, 640, 1280, 2560] {
            assert_eq!(fail(0), (pause, false));
        }
        assert_eq!([fail(1), fail(2), fail(63)], [(5120, true), (5120, true), (0, false)]);
    }
}
