//! Keeps a run from parking while one of its branches can still go on.
//!
//! A park drops the handler's future with all its branches. A [`Hold`] delays the park in three cases:
//!
//! * The handler is inside `Steps::busy`.
//! * A step waits for a short backoff.
//! * The handler awaits a step that an earlier run has dropped, and its own timer may be about to drop it again.
//!
//! Timed holds end at `half_time`, when half of the attempt's timeout is used, so that they cannot make the attempt
//! time out.

use super::api::Steps;
use super::holds::Hold;
use super::order::{OutcomePosition, TurnKind};
use super::poller::OtherAwaits;
use super::site::{BODY, Shared};
use std::time::Duration;

/// The longest time for which a run keeps its lease and waits, although it could park.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

/// Ends its hold when it is dropped.
pub(super) struct Holding<'a>(&'a Shared, u64);

impl Drop for Holding<'_> {
    fn drop(&mut self) {
        self.0.state().holds.release(self.1);
    }
}

impl Steps {
    /// Awaits a future that is not a step, and keeps the workflow from parking meanwhile. Every run repeats the future.
    ///
    /// Without `busy`, the workflow parks when another branch waits, which drops both branches. The worker logs once
    /// which source line made it park, unless that line runs inside `FuturesUnordered` or a large `join_all`.
    ///
    /// Like a step, it does not return while a parallel step with an undo is running.
    ///
    /// Calls on the handler's context, such as progress and frames, do not need it. Do not use `busy` or such calls in
    /// a race, because the order in which they finish is not stored.
    ///
    /// ```
    /// # use leasehold_sdk::Steps;
    /// # use std::time::Duration;
    /// # async fn warm_cache() {}
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// let (slept, ()) = tokio::join!(steps.sleep("pause", Duration::from_mins(1)), steps.busy(warm_cache()));
    /// slept?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn busy<T>(&self, future: impl Future<Output = T>) -> T {
        let _holding = self.run.hold(Hold::Busy);
        let output = future.await;

        // If a parallel step with an undo or a transaction is running, wait for it. The handler could otherwise react
        // to this output by dropping that step before its result is stored. The position puts this return after all
        // stored outcomes, and before the start of any new body.
        if BODY.try_with(Option::is_none).unwrap_or(false) && self.run.state().bodies.has_shielded() {
            // The only error is a misuse, which has already ended the run.
            drop(self.unnamed("busy").turn(OutcomePosition::of(u64::MAX - 1), TurnKind::Normal).await);
        }
        output
    }
}

impl Shared {
    /// Delays the park until the returned guard is dropped, or the hold's time has passed.
    pub(super) fn hold(&self, hold: Hold) -> Holding<'_> {
        let number = self.state().holds.add(hold);
        Holding(self, number)
    }

    /// Returns the time on the worker's monotonic clock.
    pub(super) fn now(&self) -> Duration {
        self.context.engine().clock().monotonic()
    }

    /// Returns the time until which a run may wait without parking, if the wait begins now. Zero means not at all.
    pub(super) fn patience(&self) -> Duration {
        // A test's clock skips time only while no handler runs, so it needs the park.
        if self.context.engine().clock().skips() {
            return Duration::ZERO;
        }
        (self.now() + PATIENCE).min(self.half_time)
    }

    /// Delays the park during a short backoff, if another try that lasts as long as the last one (`took`) would end
    /// before `half_time`.
    pub(super) fn wait_out(&self, backoff: Duration, took: Duration) -> Option<Holding<'_>> {
        // With a backoff of zero, a park is quicker than asking for the engine's time.
        let fits = !backoff.is_zero() && backoff < PATIENCE && self.now() + backoff + took < self.half_time;
        fits.then(|| self.hold(Hold::Until(self.patience())))
    }

    /// Returns true if a timer of the handler could still give a pending step up again.
    pub(super) fn expects_timer(&self) -> bool {
        self.state().holds.all().any(|hold| matches!(*hold, Hold::Timer(until) if self.now() < until))
    }

    /// Returns true if the run must not park now. `further` is one more hold, which the caller keeps itself.
    /// `other_awaits` says whether the handler awaits something that is not a step, such as a timer.
    pub(super) fn is_held(&self, further: Option<Hold>, other_awaits: OtherAwaits) -> bool {
        let lasts = |until| self.now() < until && self.context.may_begin_step();
        // `is_calling` means that a call on the handler's context, such as a report of progress, is in flight.
        self.context.is_calling()
            || self.state().holds.all().chain(&further).any(|hold| match *hold {
                Hold::Busy => true,
                Hold::Until(until) => lasts(until),
                Hold::Timer(until) => other_awaits != OtherAwaits::No && lasts(until.min(self.half_time)),
            })
    }
}
