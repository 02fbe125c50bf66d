//! Limits the number of reads that run at once, so that the many partitions of a starting node do not occupy all
//! connections to the store.

use leasehold_backend::{Clock, StoreResult};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;

/// The number of reads that one limiter runs at once: half the readers of a default store.
const PERMITS: usize = 2;

/// The number of additional permits for reads that a caller waits for.
const PRIORITY_PERMITS: usize = 8;

/// The bounds on the time after which a read without a response returns its permit.
const SILENCE_MIN: Duration = Duration::from_millis(250);
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// A semaphore for reads of the store.
///
/// A read that gets no response continues without its permit, so that one dead server does not block the reads of the
/// others. The threshold is twice the time of the last successful read, so a store that is merely slow gets no more
/// concurrent reads than a fast one.
pub(crate) struct ReadLimiter {
    clock: Arc<dyn Clock>,
    permits: Semaphore,
    priority_permits: Semaphore,
    /// The duration of the last successful read.
    last_read_ms: AtomicU64,
}

impl ReadLimiter {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            permits: Semaphore::new(PERMITS),
            priority_permits: Semaphore::new(PRIORITY_PERMITS),
            last_read_ms: AtomicU64::new(0),
        }
    }

    /// Runs a read once a permit is free.
    pub(crate) async fn run<T>(&self, read: impl Future<Output = StoreResult<T>>) -> StoreResult<T> {
        self.run_with_priority(std::future::pending(), read).await
    }

    /// Runs a read once a permit is free. After `prioritised` has completed, the read may also take a priority permit.
    pub(crate) async fn run_with_priority<T>(
        &self,
        prioritised: impl Future<Output = ()>,
        read: impl Future<Output = StoreResult<T>>,
    ) -> StoreResult<T> {
        let mut read = pin!(read);
        let priority_permit = async {
            prioritised.await;
            self.priority_permits.acquire().await
        };
        let permit = tokio::select! {
            biased;
            permit = priority_permit => permit.ok(),
            permit = self.permits.acquire() => permit.ok(),
        };

        let began = self.clock.monotonic();
        let silence = Duration::from_millis(2 * self.last_read_ms.load(Ordering::Relaxed));
        let result = tokio::select! {
            biased;
            result = &mut read => result,
            () = self.clock.sleep(silence.clamp(SILENCE_MIN, SILENCE_MAX)) => {
                drop(permit);
                read.await
            }
        };

        if result.is_ok() {
            self.last_read_ms.store(self.clock.monotonic().saturating_sub(began).as_millis() as u64, Ordering::Relaxed);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::join_all;
    use leasehold_backend::ManualClock;
    use leasehold_core::time::TimestampMs;
    use std::sync::atomic::AtomicUsize;

    fn limiter() -> (Arc<ManualClock>, ReadLimiter) {
        let clock = Arc::new(ManualClock::new(TimestampMs(0)));
        (clock.clone(), ReadLimiter::new(clock))
    }

    fn hang() -> impl Future<Output = StoreResult<()>> {
        std::future::pending()
    }

    fn has_permit(limiter: &ReadLimiter) -> bool {
        limiter.run(async { Ok(()) }).now_or_never().is_some()
    }

    #[test]
    fn reads_that_hang_give_up_their_permits_later_on_a_slow_store() {
        for (last_read_ms, silence_ms) in [(0, 250), (700, 1400)] {
            let (clock, limiter) = limiter();
            let mut last = pin!(limiter.run(clock.sleep(Duration::from_millis(last_read_ms)).map(Ok)));
            if (&mut last).now_or_never().is_none() {
                clock.advance(last_read_ms);
                assert!(last.now_or_never().is_some());
            }
            let mut hung = pin!(join_all((0..PERMITS).map(|_| limiter.run(hang()))));
            for (ms, is_free) in [(0, false), (silence_ms - 1, false), (1, true)] {
                clock.advance(ms);
                assert!((&mut hung).now_or_never().is_none());
                assert_eq!(has_permit(&limiter), is_free, "{ms} of {silence_ms}");
            }
        }
    }

    #[test]
    fn reads_that_callers_wait_for_are_bounded_too() {
        let (_, limiter) = limiter();
        let begun = AtomicUsize::new(0);
        let read = || async {
            begun.fetch_add(1, Ordering::Relaxed);
            hang().await
        };
        let mut reads: Vec<_> = (0..20).map(|_| Box::pin(limiter.run_with_priority(async {}, read()))).collect();
        assert!(reads.iter_mut().all(|read| read.now_or_never().is_none()));
        assert_eq!(begun.load(Ordering::Relaxed), PERMITS + PRIORITY_PERMITS);
    }
}
