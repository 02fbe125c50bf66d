//! Limits the size of one commit or load to what the store has recently handled in about a second.
//! See `docs/design/storage.md#slow-stores`.
//!
//! On a slow store, a call of a fixed size could time out every time, and the node would make no progress.
//!
//! That limit is the *allowance*. It is in bytes, and a row counts as [`ROW`] bytes. It shrinks after a slow call or a
//! timeout, and grows again after quick calls. Small calls measure the round trip to the store, so that a distant store
//! is not mistaken for a slow one.

use super::store_error::is_transient;
use leasehold_backend::StoreError;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The size of a row without its payload.
pub(crate) const ROW: usize = 512;

/// The size of a usual change of one execution.
pub(crate) const CHANGE: usize = 3 * ROW;

/// The allowance while the store keeps up.
const FULL: usize = 16 << 20;

/// The duration of a call up to this size counts as the round-trip time.
const SMALL: usize = 16 * ROW;

/// A call that takes less than this never counts as slow.
const SLOW_MIN: Duration = Duration::from_secs(1);

/// The most time that a call may take beyond the round trip. More would come close to the stores' timeouts.
const SPARE_MAX: Duration = Duration::from_millis(1500);

/// A reduced allowance is reset after this many heartbeats in which it has limited nothing.
const UNUSED_BEATS_MAX: usize = 12;

/// The size limit of one call. A single change that is larger is sent alone.
pub(crate) struct Allowance {
    size: AtomicUsize,
    /// The number of heartbeats since the reduction was last needed.
    unused_beats: AtomicUsize,
    /// The round-trip time, as recent small calls have measured it.
    trip: Mutex<Duration>,
}

impl Default for Allowance {
    fn default() -> Self {
        Self { size: FULL.into(), unused_beats: 0.into(), trip: Mutex::default() }
    }
}

/// Returns true for a call that has reached the store and run out of time.
pub(crate) fn is_timeout(error: &StoreError, took: Duration) -> bool {
    is_transient(error) && !error.is_unsent() && took >= SLOW_MIN
}

/// Returns the duration from which a call counts as slow: twice the round trip, within the two bounds above.
fn slow_after(trip: Duration) -> Duration {
    (trip + trip.min(SPARE_MAX)).max(SLOW_MIN)
}

impl Allowance {
    pub fn size(&self) -> usize {
        self.size.load(Ordering::Relaxed)
    }

    /// Returns true from a slow call until the store has shown its full speed, or has kept up for a while.
    pub fn is_reduced(&self) -> bool {
        self.size() < FULL
    }

    /// Returns the size that one connection handles in a second.
    pub fn per_second(&self) -> f64 {
        self.size() as f64 / slow_after(*self.trip.lock()).as_secs_f64()
    }

    /// Notes that the reduction is still needed.
    pub fn confirm(&self) {
        self.unused_beats.store(0, Ordering::Relaxed);
    }

    /// Counts a heartbeat, and restores the full allowance if the reduction has not been needed for a while.
    ///
    /// Under a light load, no call is large enough to show that the store is fast again.
    pub fn beat(&self) {
        if self.unused_beats.fetch_add(1, Ordering::Relaxed) >= UNUSED_BEATS_MAX {
            self.size.store(FULL, Ordering::Relaxed);
        }
    }

    /// Adjusts the allowance after a call of `size` bytes that has taken `took`.
    pub fn note(&self, size: usize, took: Duration, failure: Option<&StoreError>) {
        let mut trip = self.trip.lock();
        let before = self.size();
        let slow = slow_after(*trip);
        let after = match failure {
            // Divide by four, because a timeout does not show how long the call needed, and each try costs another
            // timeout.
            Some(error) if size > SMALL && is_timeout(error, took) => before.min(size / 4),
            Some(_) => before,
            None if size <= SMALL => {
                // A small call measures the round trip. The estimate falls at once but rises only halfway, because this
                // call may have queued behind large ones, and a high estimate would hide that those are slow.
                *trip = took.min((*trip + took) / 2);
                // Grow by at least a sixteenth, and at most double.
                scaled(size, slow, took).max(2 * SMALL).clamp(before + before / 16, 2 * before)
            }
            // The call was slow, so halve its size.
            None if took > slow => before.min(size / 2),
            None if before == FULL => FULL,
            None => {
                // Aim at three quarters of the time that a call may take, but change gradually.
                let fitting = scaled(size, slow.saturating_sub(*trip) * 3 / 4, took.saturating_sub(*trip));
                fitting.clamp(before * 3 / 4, 2 * before)
            }
        };

        // A call that uses a good part of the allowance shows that the reduction still matters.
        if size >= after / 4 {
            self.confirm();
        }
        self.size.store(after.min(FULL), Ordering::Relaxed);
    }
}

/// Returns the size that fits into `time`, if `size` took `took`.
fn scaled(size: usize, time: Duration, took: Duration) -> usize {
    (size as u128 * time.as_micros() / took.as_micros().max(1)).try_into().unwrap_or(FULL)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes calls that are as large as they may be, and returns the number of timeouts.
    fn saturate(allowance: &Allowance, trip_ms: u64, row_us: u64) -> usize {
        let call = |size: usize| {
            let took = Duration::from_micros(1000 * trip_ms + row_us * (size / ROW) as u64);
            let failure = (took.as_secs() >= 5).then(|| StoreError::busy("timeout"));
            allowance.note(size, took, failure.as_ref());
            failure.is_some()
        };
        (0..60).filter(|number| call(if *number < 4 { ROW } else { allowance.size() })).count()
    }

    #[test]
    fn it_follows_the_store_down_and_up() {
        let allowance = Allowance::default();
        assert_eq!(saturate(&allowance, 1, 5000), 3);
        assert!((100..200).contains(&(allowance.size() / ROW)), "{}", allowance.size() / ROW);
        assert_eq!(saturate(&allowance, 1, 1), 0);
        assert!(!allowance.is_reduced());
    }

    #[test]
    fn a_reduction_lasts_only_while_it_is_used() {
        let allowance = Allowance::default();
        for _ in 0..2 {
            saturate(&allowance, 1, 5000);
            (0..UNUSED_BEATS_MAX).for_each(|_| allowance.beat());
            assert!(allowance.is_reduced());
        }
        allowance.beat();
        assert!(!allowance.is_reduced());
    }

    #[test]
    fn neither_distance_nor_an_outage_shrinks_it() {
        let allowance = Allowance::default();
        assert_eq!(saturate(&allowance, 2500, 1), 0);
        let down = StoreError::busy("down");
        allowance.note(FULL, Duration::from_millis(1), Some(&down));
        allowance.note(ROW, Duration::from_secs(7), Some(&down));
        allowance.note(FULL, Duration::from_secs(3), Some(&down.unsent()));
        assert!(!allowance.is_reduced());
    }
}
