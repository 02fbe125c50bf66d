//! Tracks the state of one lease, which its handler, the renewal loop and the code that reports the outcome share.
//!
//! The fleet uses this state to decide when to renew, when to cancel the handler, and whether the handler's outcome
//! can be trusted. Apart from being held, a lease can be:
//!
//! - *Presumed lost*: it has expired on this worker's clock, but the engine has not confirmed the loss.
//! - *Lost*: the engine has rejected or released it. The flag `lost` is also set for a presumed loss.
//! - *Lingering*: the engine has cancelled or timed out the attempt, but holds back undos, the retry or the mailbox's
//!   next message until the handler has stopped. The fleet *prolongs* that wait instead of renewing the lease.
//!
//! The same moment has two names: a lease expires on the engine's clock, and *lapses* on the host's [steady
//! clock](crate::Host::steady_now). `settling` means that the outcome is being reported, and is unrelated to a settled
//! execution.

use crate::Host;
use crate::pausing::Pausing;
use crate::reclaims::Suspect;
use crate::timing::{Limits, Stage, Timing};
use leasehold_contract::{ActorTask, Task, TaskSteps, TaskTerms};
use leasehold_core::command::ClaimedExecution;
use leasehold_core::error::{ContentionKind, EngineError, Entity, StateKind};
use leasehold_core::state::TerminalOutcome;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The circumstances in which a handler returned, which determine whether its outcome is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Returned {
    /// Within its time limits, and undisturbed by a stop or a presumed loss.
    InTime,
    /// After this time limit, as far as the worker's clock shows.
    Overdue(TimestampMs),
    /// After it could see that its lease had run out. It may have left half its work undone.
    Expired,
    /// After a stop of the fleet had cancelled its cancellation token, which the handler had obtained. It may also have
    /// left half its work undone.
    Interrupted,
    /// After a stop or an outage had cancelled its token, which the handler had not obtained. So a success is real, but
    /// the stop or the outage may have caused a failure.
    Unaware,
}

/// A lease while its handler runs. Its renewals count [steady time](Host::steady_now).
#[derive(Debug)]
pub(crate) struct Lease {
    /// The claimed execution.
    pub(crate) claimed: ClaimedExecution,
    pub(crate) kind: Arc<str>,
    /// Cancelled when the lease is lost or given back, or the fleet drains.
    pub(crate) token: CancellationToken,
    /// The application's code has obtained the token, or has been told that the lease is lost.
    pub(crate) is_token_shared: AtomicBool,
    /// A stop of the fleet has cancelled the token.
    is_stopped: AtomicBool,
    /// Notified when the lease is presumed lost, and when the engine confirms a loss.
    pub(crate) loss: Notify,
    /// The suspension state of the run.
    pub(crate) pausing: Pausing,
    /// Its handler has a slot.
    pub(crate) has_slot: AtomicBool,
    /// Its handler has ended, and the outcome is being reported.
    pub(crate) settling: AtomicBool,
    /// The sequence number of the last append to the attempt's output stream. Its lock keeps appends in order.
    pub(crate) appends: tokio::sync::Mutex<u64>,
    /// The trace of the submit.
    pub(crate) trace: Option<Box<leasehold_core::trace::TraceContext>>,
    /// The journal at the claim.
    pub(crate) steps: Option<TaskSteps>,
    /// The sequence number of the last write of steps. Its lock keeps writes in order.
    pub(crate) writes: tokio::sync::Mutex<u64>,
    /// The limits of the execution, unless the server is too old to send them.
    pub(crate) terms: Option<TaskTerms>,
    /// The mailbox and the actor's state, if the task is a message.
    pub(crate) actor: Option<Box<ActorTask>>,
    /// Its lane uses fair scheduling.
    pub(crate) is_fair: bool,
    /// The task may wait in an adaptive prefetch. Unlike [`Self::may_wait`], this allows a long attempt timeout, but
    /// excludes others, such as tasks with a budget, actor messages and tasks from fair lanes.
    pub(crate) may_be_prefetched: bool,
    /// The size of its payload.
    pub(crate) bytes: usize,
    /// The monotonic time at which it got its slot.
    pub(crate) started_at: OnceLock<Duration>,
    /// The steady time at which the task reached the fleet.
    pub(crate) arrived_at: TimestampMs,
    /// Set if the task keeps losing its workers.
    pub(crate) suspect: Option<Suspect>,
    /// One of the handler's calls failed because an outage lasted longer than the lease.
    pub(crate) is_cut_off: AtomicBool,
    /// The execution was cancelled or has expired.
    ended: AtomicBool,
    /// The attempt of an [exclusive](Self::is_exclusive) lease has timed out, and a retry follows.
    timed_out: AtomicBool,
    /// The steady time at which the lease was first prolonged after its end.
    lingering_since: OnceLock<TimestampMs>,
    /// The expiry on the engine's clock.
    expires_at_ms: AtomicI64,
    /// The expiry in steady time.
    lapses_at_ms: AtomicI64,
    /// The steady time at which the next renewal is due.
    renew_at_ms: AtomicI64,
    /// True while a renewal is in flight, so that only one is sent at a time.
    renewing: AtomicBool,
    /// The number of renewals that have failed in a row.
    failures: AtomicU32,
    /// True once the lease is lost or presumed lost.
    lost: AtomicBool,
    /// It has expired only by the worker's clock. The engine may still accept its finished work.
    presumed_lost: AtomicBool,
    /// The task's timeout and deadlines, in steady time.
    pub(crate) limits: Limits,
    /// The task's stage on the way to its handler, and the time that the handler has used.
    pub(crate) timing: Mutex<Timing>,
    /// Set when the handler returns from its current run.
    returned: Mutex<Option<Returned>>,
}

impl Lease {
    /// A lease that was just claimed. It takes the steps and the trace out of the task.
    pub(crate) fn new(task: &mut Task, host: &dyn Host) -> Self {
        let claimed = task.claimed.clone();
        let expires_at = claimed.lease_expires_at;
        let ttl_ms = claimed.lease_ttl_ms;
        // The steady time of the claim. If the engine's clock cannot be converted, the arrival stands in for it.
        let begun = host.steady(expires_at.minus(ttl_ms)).unwrap_or_else(|| host.steady_now());

        Self {
            may_be_prefetched: task.may_be_prefetched(),
            bytes: task.payload.len(),
            started_at: OnceLock::new(),
            kind: task.execution_kind.clone(),
            token: CancellationToken::new(),
            is_token_shared: AtomicBool::new(false),
            is_stopped: AtomicBool::new(false),
            loss: Notify::new(),
            limits: Limits::new(task, expires_at.minus(ttl_ms), begun),
            pausing: Pausing::default(),
            has_slot: AtomicBool::new(false),
            settling: AtomicBool::new(false),
            trace: task.trace.take(),
            steps: task.steps.take(),
            arrived_at: host.steady_now(),
            suspect: Suspect::of(task),
            terms: task.terms.take(),
            actor: task.actor.take(),
            is_fair: task.fair,
            is_cut_off: AtomicBool::new(false),
            ended: AtomicBool::new(false),
            timed_out: AtomicBool::new(false),
            lingering_since: OnceLock::new(),
            writes: tokio::sync::Mutex::default(),
            appends: tokio::sync::Mutex::default(),
            expires_at_ms: AtomicI64::new(expires_at.0),
            lapses_at_ms: AtomicI64::new(begun.plus(ttl_ms).0),
            renew_at_ms: AtomicI64::new(begun.plus(ttl_ms / 3).0),
            renewing: AtomicBool::new(false),
            failures: AtomicU32::new(0),
            lost: AtomicBool::new(false),
            presumed_lost: AtomicBool::new(false),
            timing: Mutex::default(),
            returned: Mutex::default(),
            claimed,
        }
    }

    /// Returns true if the task may wait in a configured prefetch: it has no quota and no time limit.
    pub(crate) fn may_wait(&self) -> bool {
        self.terms.as_ref().is_none_or(TaskTerms::may_wait)
    }

    /// Returns true if other work waits for its handler: in its mailbox, or for its slot of a quota.
    fn is_exclusive(&self) -> bool {
        self.actor.is_some() || self.terms.as_ref().is_some_and(|terms| terms.quota_policy_id.is_some())
    }

    /// Returns a time limit, on the engine's clock, that the handler has exceeded at this steady time.
    fn passed_limit(&self, now: TimestampMs) -> Option<TimestampMs> {
        let terms = self.terms.as_ref()?;
        let timeout = terms.attempt_timeout_at.filter(|_| self.timing.lock().has_overrun(&self.limits, now));
        let deadline = terms.deadline_at.filter(|_| self.limits.deadline.is_some_and(|at| now > at));
        timeout.into_iter().chain(deadline).min()
    }

    /// Returns the expiry time that the engine last promised, on the engine's clock.
    pub(crate) fn expires_at(&self) -> TimestampMs {
        TimestampMs(self.expires_at_ms.load(Ordering::Acquire))
    }

    /// Returns the expiry time in steady time.
    pub(crate) fn lapses_at(&self) -> TimestampMs {
        TimestampMs(self.lapses_at_ms.load(Ordering::Acquire))
    }

    /// Marks a renewal as started if one is due by `by`. On true, the caller must renew or prolong the lease.
    pub(crate) fn begin_renewal(&self, by: TimestampMs) -> bool {
        let is_time = by.0 >= self.renew_at_ms.load(Ordering::Acquire);
        let is_due = if self.is_lost() {
            // A lost lease is prolonged only while other work waits for its handler, and that handler still runs.
            is_time && self.is_lingering() && self.is_exclusive() && !self.settling.load(Ordering::Relaxed)
        } else {
            is_time && self.may_renew(by)
        };
        is_due && !self.renewing.swap(true, Ordering::AcqRel)
    }

    /// Returns false if a renewal could time out a task that has never run. The engine times an attempt out at the
    /// first renewal after its limit.
    fn may_renew(&self, by: TimestampMs) -> bool {
        let stage = self.timing.lock().stage;
        match stage {
            Stage::Started => true,
            // The task is being given back unstarted. Whatever delays that may also delay a renewal until after the
            // timeout, so renew only during the first half of the timeout.
            Stage::Withdrawn => self.limits.halfway().is_none_or(|at| by < at),
            Stage::Waiting | Stage::Scheduled { .. } => !self.limits.has_reached_timeout(by),
        }
    }

    /// Marks a renewal as started if the handler still runs after its time limit. On true, the caller must renew. The
    /// purpose of that renewal is to end the attempt: the engine times it out at the first renewal after its limit.
    pub(crate) fn begin_enforcement(&self, now: TimestampMs) -> bool {
        let is_due = self.timing.lock().take_enforcement(now);
        is_due && !self.has_returned() && !self.renewing.swap(true, Ordering::AcqRel)
    }

    /// Ends a started renewal and returns true, if sending it could time out a healthy handler.
    ///
    /// The engine times an attempt out at the first renewal after its limit. That would be wrong if the handler has
    /// returned in time and is still reporting. It would also be wrong if the handler lost time in the prefetch or an
    /// outage: the fleet gives that time back by sending no renewal for as long.
    pub(crate) fn skip_harmful_renewal(&self, now: TimestampMs) -> bool {
        let has_returned = self.returned.lock().is_some_and(|returned| !matches!(returned, Returned::Overdue(_)));
        let is_harmful = self.timing.lock().must_skip_renewal(&self.limits, has_returned, now);
        if is_harmful {
            // It counts as failed, so that the handler is cancelled if the lease runs out meanwhile.
            self.failures.fetch_max(1, Ordering::AcqRel);
            self.renewing.store(false, Ordering::Release);
        }
        is_harmful
    }

    /// Ends a call that extends a lingering lease, and sets the steady time of the next one, if any.
    pub(crate) fn prolong_at(&self, next: Option<TimestampMs>) {
        self.renew_at_ms.store(next.map_or(i64::MAX, |next| next.0), Ordering::Release);
        self.renewing.store(false, Ordering::Release);
    }

    /// Returns the steady time from which `cancel_grace`, the time that a cancelled handler gets to stop, counts. The
    /// first call sets it.
    pub(crate) fn lingering_since(&self, now: TimestampMs) -> TimestampMs {
        *self.lingering_since.get_or_init(|| now)
    }

    /// Records a renewal that was sent at the steady time `sent`, with the new expiry on the engine's clock.
    pub(crate) fn renewed(&self, until: TimestampMs, sent: TimestampMs, host: &dyn Host) {
        let ttl_ms = self.claimed.lease_ttl_ms;
        self.lapses_at_ms.store(host.steady(until.minus(ttl_ms)).unwrap_or(sent).plus(ttl_ms).0, Ordering::Release);
        self.expires_at_ms.store(until.0, Ordering::Release);
        self.renew_at_ms.store(sent.plus(ttl_ms / 3).0, Ordering::Release);
        self.failures.store(0, Ordering::Release);
        self.renewing.store(false, Ordering::Release);
    }

    /// Records a failed renewal. The next round retries it.
    pub(crate) fn renewal_failed(&self) {
        self.failures.fetch_add(1, Ordering::AcqRel);
        self.renewing.store(false, Ordering::Release);
    }

    /// Returns true if the lease has expired and a renewal is in flight or has failed. After a pause of this
    /// process, the fleet renews before giving up: the owner may still accept it.
    pub(crate) fn has_lapsed(&self, now: TimestampMs) -> bool {
        now >= self.lapses_at() && (self.renewing.load(Ordering::Acquire) || self.failures.load(Ordering::Acquire) > 0)
    }

    /// Cancels the token because the fleet stops.
    pub(crate) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Release);
        self.token.cancel();
    }

    /// Returns true if the application's code may have obeyed a cancellation that does not end the attempt.
    pub(crate) fn may_have_stopped_early(&self) -> bool {
        self.is_token_shared.load(Ordering::Acquire)
            && (self.is_stopped.load(Ordering::Acquire) || self.is_presumed_lost())
            && !self.is_lingering()
    }

    /// Marks the lease as definitely lost, and cancels the handler's token.
    pub(crate) fn lose(&self) {
        self.presumed_lost.store(false, Ordering::Release);
        self.lost.store(true, Ordering::Release);
        self.token.cancel();
    }

    /// Cancels the handler of a lease that has run out without an answer of the engine.
    pub(crate) fn presume_lost(&self) {
        if !self.is_lost() {
            self.presumed_lost.store(true, Ordering::Release);
            self.lost.store(true, Ordering::Release);
            self.token.cancel();
            self.loss.notify_one();
        }
    }

    /// Returns true if it is lost, but the engine has not confirmed that.
    pub(crate) fn is_presumed_lost(&self) -> bool {
        self.presumed_lost.load(Ordering::Acquire)
    }

    /// Notes that the handler has returned. The first call of a run counts.
    pub(crate) fn note_return(&self, host: &dyn Host) -> Returned {
        *self.returned.lock().get_or_insert_with(|| {
            // First come the cases in which the handler may have cut its work short, because its outcome cannot be
            // trusted then, whether or not it was in time.
            if self.is_presumed_lost() && (self.may_have_stopped_early() || self.is_cut_off.load(Ordering::Acquire)) {
                return Returned::Expired;
            }
            if self.may_have_stopped_early() {
                return Returned::Interrupted;
            }

            match self.passed_limit(host.steady_now()) {
                Some(_) if self.is_presumed_lost() => Returned::Expired,
                Some(limit) => Returned::Overdue(limit),
                None if self.is_stopped.load(Ordering::Acquire) || self.is_presumed_lost() => Returned::Unaware,
                None => Returned::InTime,
            }
        })
    }

    /// Returns true once the application's code has returned from this run.
    pub(crate) fn has_returned(&self) -> bool {
        self.returned.lock().is_some()
    }

    /// Begins another run under this lease. Returns false if the lease has run out.
    pub(crate) fn run_again(&self) -> bool {
        *self.returned.lock() = None;
        !self.is_presumed_lost()
    }

    /// Updates the lease's state from an engine error, which may show that it is lost or that its execution has ended.
    pub(crate) fn learn(&self, error: &EngineError) {
        if let EngineError::Contention { kind: ContentionKind::ExecutionNotActive(state) } = error.root() {
            let can_time_out = self.terms.as_ref().is_some_and(|terms| terms.attempt_timeout_at.is_some());
            match state.terminal_outcome {
                TerminalOutcome::Cancelled | TerminalOutcome::Expired => self.ended.store(true, Ordering::Release),
                // The execution is unfinished but no longer runs under this lease, as after a timeout with a retry.
                TerminalOutcome::None if can_time_out && self.is_exclusive() => {
                    self.timed_out.store(true, Ordering::Release);
                }
                _ => {}
            }
        }

        if means_lost(error) && (!self.is_lost() || self.is_presumed_lost()) {
            tracing::debug!(execution = %self.claimed.execution_id, %error, "lost a lease");
            self.lose();
            self.loss.notify_one();
        }
    }

    /// Returns true after a cancel or an expiry. The engine may then wait for this lease before it starts the undos.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    /// Returns true if the engine has ended it, and may [wait](crate::linger) until it is given back.
    pub(crate) fn is_lingering(&self) -> bool {
        self.has_ended() || self.timed_out.load(Ordering::Acquire)
    }

    /// Records that the engine waits for an ended lease until this steady time.
    pub(crate) fn lingers(&self, until: TimestampMs) {
        self.lapses_at_ms.store(until.0, Ordering::Release);
    }

    /// Returns true if the lease is lost or presumed lost. [`Self::is_presumed_lost`] tells the two apart.
    pub(crate) fn is_lost(&self) -> bool {
        self.lost.load(Ordering::Acquire)
    }
}

/// Returns true if the error means that the lease is permanently lost.
pub(crate) fn means_lost(error: &EngineError) -> bool {
    match error.root() {
        EngineError::State { kind } => {
            matches!(
                kind,
                StateKind::StaleLease
                    | StateKind::LeaseExpired
                    | StateKind::LeaseRevoked
                    | StateKind::StaleOwnerCannotAppend
                    | StateKind::StreamClosed
            )
        }
        EngineError::Contention { kind } => matches!(kind, ContentionKind::ExecutionNotActive(_)),
        EngineError::NotFound { entity } => matches!(entity, Entity::Execution),
        _ => false,
    }
}
