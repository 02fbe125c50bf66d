//! Tracks the node's own lease, which is its registration in the store and lets it own partitions.
//!
//! Once the lease has expired, another node may take those partitions. So the node must know, without asking the store,
//! whether it may still answer from memory. The lease is measured in uptime, a clock that keeps running while the
//! machine sleeps.
//!
//! Two cases change that rule:
//!
//! * On a store that no other node can open, the lease has no rival, so it does not expire while the store works.
//! * Uptime may stand still while a virtual machine is paused, but the wall clock then leaps ahead. In a cluster, the
//!   lease counts as invalid from such a leap until the next heartbeat succeeds.

use leasehold_backend::Clock;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// If the wall clock gains more than this on uptime, the machine may have been paused.
const LEAP_MS: i64 = 1000;

/// The least remaining time that an unrivalled lease reports.
const UNRIVALLED_MS: u64 = 1000;

/// A check of the lease stays true until the coarse clock's next step only if the lease has this much time left. A step
/// is far shorter, even if the kernel is late with it.
const STEP_MARGIN: Duration = Duration::from_millis(500);

/// The time until which this node may respond without a commit.
///
/// It counts from before the last successful heartbeat was sent, so it ends no later than the lease in the store.
pub struct NodeLease {
    clock: Arc<dyn Clock>,
    /// The uptime at which the lease expires.
    valid_until_ms: AtomicU64,
    is_unrivalled: AtomicBool,
    /// The number of times that the lease has ended.
    losses: AtomicU64,
    /// In a cluster, the lead of the wall clock over uptime when the last answered heartbeat was sent.
    trusted_lead_ms: Option<AtomicI64>,
    /// The lead of the wall clock over uptime when the latest heartbeat was sent.
    sent_lead_ms: AtomicI64,
    /// The last [`Clock::coarse`] time, in nanoseconds, at which the lease was found to hold with a margin.
    held_at_ns: AtomicU64,
    /// Notified to request an early heartbeat.
    pub(crate) doubted: Notify,
    /// Wakes the tasks that wait for the lease to hold.
    renewed: Notify,
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl NodeLease {
    /// Creates a lease that is not valid yet.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            valid_until_ms: AtomicU64::new(0),
            is_unrivalled: AtomicBool::new(false),
            losses: AtomicU64::new(0),
            trusted_lead_ms: None,
            sent_lead_ms: AtomicI64::new(0),
            held_at_ns: AtomicU64::new(u64::MAX),
            doubted: Notify::new(),
            renewed: Notify::new(),
        }
    }

    /// Returns a lease that does not hold between a leap of the wall clock and the next heartbeat.
    pub(crate) fn wary(clock: Arc<dyn Clock>) -> Self {
        Self { trusted_lead_ms: Some(AtomicI64::new(0)), ..Self::new(clock) }
    }

    /// Returns how far the wall clock is ahead of uptime. Only changes of this value mean anything.
    fn lead_ms(&self) -> i64 {
        self.clock.now().0.saturating_sub_unsigned(ms(self.clock.uptime()))
    }

    /// Notes that a heartbeat or a registration is about to be sent. Returns the uptime.
    pub(crate) fn sending(&self) -> Duration {
        self.sent_lead_ms.store(self.lead_ms(), Ordering::Release);
        self.clock.uptime()
    }

    /// Extends the lease after a successful heartbeat that was sent at `sent` ([`Clock::uptime`]).
    pub fn extend(&self, sent: Duration, ttl: Duration) {
        self.valid_until_ms.fetch_max(ms(sent + ttl), Ordering::AcqRel);
        if let Some(trusted) = &self.trusted_lead_ms {
            trusted.store(self.sent_lead_ms.load(Ordering::Acquire), Ordering::Release);
        }
        self.renewed.notify_waiters();
    }

    /// While this is set, the lease does not expire, however late a heartbeat is.
    ///
    /// It is meant for a working store that no other node can open.
    pub(crate) fn set_unrivalled(&self, is_unrivalled: bool) {
        self.is_unrivalled.store(is_unrivalled, Ordering::Release);
        if is_unrivalled {
            self.renewed.notify_waiters();
        }
    }

    /// Records that the lease is lost.
    pub fn end(&self) {
        self.set_unrivalled(false);
        self.valid_until_ms.store(0, Ordering::Release);
        self.losses.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns how often the node has lost its lease.
    pub(crate) fn losses(&self) -> u64 {
        self.losses.load(Ordering::Acquire)
    }

    /// Like [`Self::holds`], for a caller that has just read [`Clock::coarse`].
    ///
    /// Every message to a live actor asks this, so a real clock is read again only after its coarse time has moved.
    #[inline]
    pub(crate) fn holds_at(&self, coarse: Duration) -> bool {
        let now_ns = coarse.as_nanos() as u64;
        if now_ns == self.held_at_ns.load(Ordering::Relaxed) {
            return self.valid_until_ms.load(Ordering::Acquire) > 0;
        }

        let holds = self.holds();
        if holds && self.clock.is_real() && self.left() > STEP_MARGIN {
            self.held_at_ns.store(now_ns, Ordering::Relaxed);
        }
        holds
    }

    /// Returns true if the lease is valid.
    pub fn holds(&self) -> bool {
        // The machine may have been paused since the last heartbeat, so request another one now.
        if self
            .trusted_lead_ms
            .as_ref()
            .is_some_and(|trusted| self.lead_ms() - trusted.load(Ordering::Acquire) > LEAP_MS)
        {
            self.doubted.notify_waiters();
            return false;
        }
        !self.left().is_zero()
    }

    /// Waits until the lease is valid.
    pub async fn until_holds(&self) {
        loop {
            // Subscribe first, so that a renewal right after the check is not missed.
            let renewed = self.renewed.notified();
            if self.holds() {
                return;
            }
            renewed.await;
        }
    }

    /// Returns the remaining time of the lease.
    pub fn left(&self) -> Duration {
        let until = self.valid_until_ms.load(Ordering::Acquire);
        let least = if self.is_unrivalled.load(Ordering::Acquire) { UNRIVALLED_MS } else { 0 };
        Duration::from_millis(until.saturating_sub(ms(self.clock.uptime())).max(least))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use leasehold_backend::ManualClock;
    use leasehold_core::time::TimestampMs;

    /// A manual clock that poses as a real one, whose coarse time moves in steps of 400 ms.
    struct Ticking(ManualClock);

    impl Clock for Ticking {
        fn now(&self) -> TimestampMs {
            self.0.now()
        }

        fn monotonic(&self) -> Duration {
            self.0.monotonic()
        }

        fn coarse(&self) -> Duration {
            Duration::from_millis(ms(self.monotonic()) / 400 * 400)
        }

        fn is_real(&self) -> bool {
            true
        }

        fn sleep_until(&self, until: Duration) -> leasehold_backend::Sleep {
            self.0.sleep_until(until)
        }
    }

    #[test]
    fn a_remembered_check_outlasts_neither_the_lease_nor_its_loss() {
        let clock = Arc::new(Ticking(ManualClock::new(TimestampMs(0))));
        let lease = NodeLease::new(clock.clone());
        lease.extend(lease.sending(), Duration::from_secs(1));
        for elapsed_ms in (0..1300).step_by(10) {
            assert_eq!(lease.holds_at(clock.coarse()), elapsed_ms < 1000, "{elapsed_ms}");
            clock.0.advance(10);
        }

        lease.extend(lease.sending(), Duration::from_secs(6));
        assert!(lease.holds_at(clock.coarse()));
        lease.end();
        assert!(!lease.holds_at(clock.coarse()));
    }

    #[test]
    fn a_wait_for_the_lease_ends_only_with_a_renewal_that_is_still_valid() {
        let clock = Arc::new(ManualClock::new(TimestampMs(0)));
        let lease = NodeLease::new(clock.clone());
        let mut waiting = Box::pin(lease.until_holds());
        assert!((&mut waiting).now_or_never().is_none());

        let sent = lease.sending();
        clock.advance(2000);
        lease.extend(sent, Duration::from_secs(1));
        assert!((&mut waiting).now_or_never().is_none());
        lease.extend(sent, Duration::from_secs(3));
        assert!(waiting.now_or_never().is_some());
    }
}
