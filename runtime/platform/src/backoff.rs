//! Computes the pauses between the tries of a retry loop.

use std::time::Duration;

/// Pauses that double from a first one up to a longest one. The caller sleeps, on its own [`Clock`](crate::Clock).
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    /// The number of pauses that [`Self::next_pause`] has returned.
    taken: u32,
}

impl Backoff {
    /// Starts at `first`, and never exceeds `longest`.
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, taken: 0 }
    }

    /// Returns the next pause, and doubles the one after it.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.pause(self.taken);
        self.taken = self.taken.saturating_add(1);
        pause
    }

    /// Starts again at the first pause.
    pub const fn reset(&mut self) {
        self.taken = 0;
    }

    /// Returns the pause that follows `earlier` others, for a caller that counts its tries itself.
    pub fn pause(&self, earlier: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(earlier)).min(self.longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest_and_start_again_after_a_reset() {
        let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(50));
        assert_eq!([(); 5].map(|()| backoff.next_pause().as_millis()), [10, 20, 40, 50, 50]);
        assert_eq!(backoff.pause(u32::MAX).as_millis(), 50);

        backoff.reset();
        assert_eq!(backoff.next_pause().as_millis(), 10);
    }
}
