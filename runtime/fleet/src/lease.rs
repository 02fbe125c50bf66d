//! Tracks the state of one lease, shared by its handler, the renewal loop and the settlement.

use crate::Host;
use crate::pausing::Pausing;
use leasehold_contract::{ActorTask, Assignment, TaskSteps, TaskTerms};
use leasehold_core::command::ClaimedExecution;
use leasehold_core::error::{ContentionKind, EngineError, Entity, StateKind};
use leasehold_core::state::TerminalOutcome;
use leasehold_core::time::TimestampMs;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio_util::sync::CancellationToken;

/// Renewals that may fail in a row before a lease counts as unhealthy.
const FAILURES_BORNE: u32 = 3;

/// The most reclaims of a task whose server names none.
const RECLAIMS_DEFAULT: u32 = 10;

fn is_suspect(assignment: &Assignment) -> bool {
    let most = assignment.terms.as_ref().map_or(RECLAIMS_DEFAULT, |terms| terms.max_reclaim_count);
    assignment.lease_reclaim_count >= most.div_ceil(2).max(1)
}

/// The moment at which a handler has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Returned {
    InTime,
    /// After this time limit, as far as the worker's clock shows.
    Overdue(TimestampMs),
    /// After its lease had run out. It may have obeyed its token, and left half its work undone.
    Lapsed,
}

/// A lease while its handler runs. Its renewals count [steady time](Host::steady_now).
#[derive(Debug)]
pub(crate) struct Lease {
    /// The claimed execution.
    pub(crate) claimed: ClaimedExecution,
    /// Cancelled when the lease is lost or given back, or the fleet drains.
    pub(crate) token: CancellationToken,
    /// The suspension state of the run.
    pub(crate) pausing: Pausing,
    /// Its handler has a slot.
    pub(crate) has_slot: AtomicBool,
    /// Its handler has ended for good.
    pub(crate) settling: AtomicBool,
    /// The sequence number of the last append. Its lock keeps appends in order.
    pub(crate) appends: tokio::sync::Mutex<u64>,
    /// The trace of the submit.
    pub(crate) trace: Option<Box<leasehold_core::trace::TraceContext>>,
    /// The journal at the claim.
    pub(crate) steps: Option<TaskSteps>,
    /// The sequence number of the last write of steps. Its lock keeps writes in order.
    pub(crate) writes: tokio::sync::Mutex<u64>,
    /// The limits of the execution, unless the server is too old to name them.
    pub(crate) terms: Option<TaskTerms>,
    /// The mailbox and the actor's state, if the task is a message.
    pub(crate) actor: Option<Box<ActorTask>>,
    /// Its lane takes fair turns.
    pub(crate) is_fair: bool,
    /// The steady time at which the task reached the fleet.
    pub(crate) arrived_at: TimestampMs,
    /// It has used half its reclaims.
    pub(crate) is_suspect: bool,
    /// The number of the handler's calls to the engine that are in flight.
    pub(crate) calls: AtomicU32,
    /// An outage has outlasted it, and a call of the handler has failed for that.
    pub(crate) is_cut_off: AtomicBool,
    /// The execution was cancelled or has expired.
    ended: AtomicBool,
    expires_at_ms: AtomicI64,
    lapses_at_ms: AtomicI64,
    renew_at_ms: AtomicI64,
    renewing: AtomicBool,
    failures: AtomicU32,
    lost: AtomicBool,
    /// Only the worker's clock has ended it. The engine may still accept its finished work.
    presumed_lost: AtomicBool,
    /// The steady time of the claim.
    begun: TimestampMs,
    returned: Mutex<Option<Returned>>,
}

impl Lease {
    /// A lease that was just claimed. It takes the steps and the trace out of the assignment.
    pub(crate) fn new(assignment: &mut Assignment, host: &dyn Host) -> Self {
        let claimed = assignment.claimed.clone();
        let expires_at = claimed.lease_expires_at;
        let ttl_ms = claimed.lease_ttl_ms;
        let begun = host.steady(expires_at.minus(ttl_ms)).unwrap_or_else(|| host.steady_now());
        Self {
            token: CancellationToken::new(),
            pausing: Pausing::default(),
            has_slot: AtomicBool::new(false),
            settling: AtomicBool::new(false),
            trace: assignment.trace.take(),
            steps: assignment.steps.take(),
            arrived_at: host.steady_now(),
            is_suspect: is_suspect(assignment),
            terms: assignment.terms.take(),
            actor: assignment.actor.take(),
            is_fair: assignment.fair,
            calls: AtomicU32::new(0),
            is_cut_off: AtomicBool::new(false),
            ended: AtomicBool::new(false),
            writes: tokio::sync::Mutex::default(),
            appends: tokio::sync::Mutex::default(),
            expires_at_ms: AtomicI64::new(expires_at.0),
            lapses_at_ms: AtomicI64::new(begun.plus(ttl_ms).0),
            renew_at_ms: AtomicI64::new(begun.plus(ttl_ms / 3).0),
            renewing: AtomicBool::new(false),
            failures: AtomicU32::new(0),
            lost: AtomicBool::new(false),
            presumed_lost: AtomicBool::new(false),
            begun,
            returned: Mutex::default(),
            claimed,
        }
    }

    /// Returns true unless a rate or a time limit counts from its claim.
    pub(crate) fn may_wait(&self) -> bool {
        self.terms.as_ref().is_none_or(TaskTerms::may_wait)
    }

    /// When it lapses, as last promised.
    pub(crate) fn expires_at(&self) -> TimestampMs {
        TimestampMs(self.expires_at_ms.load(Ordering::Acquire))
    }

    /// Returns the same in steady time.
    pub(crate) fn lapses_at(&self) -> TimestampMs {
        TimestampMs(self.lapses_at_ms.load(Ordering::Acquire))
    }

    /// Marks a renewal as started if one is due at `now`. On true, the caller must renew the lease.
    pub(crate) fn begin_renewal(&self, now: TimestampMs) -> bool {
        now.0 >= self.renew_at_ms.load(Ordering::Acquire)
            && !self.is_lost()
            && !self.renewing.swap(true, Ordering::AcqRel)
    }

    /// Records a renewal that was sent at the steady time `sent` and promised until a date.
    pub(crate) fn renewed(&self, until: TimestampMs, sent: TimestampMs, host: &dyn Host) {
        let ttl_ms = self.claimed.lease_ttl_ms;
        self.lapses_at_ms.store(host.steady(until.minus(ttl_ms)).unwrap_or(sent).plus(ttl_ms).0, Ordering::Release);
        self.expires_at_ms.store(until.0, Ordering::Release);
        self.renew_at_ms.store(sent.plus(ttl_ms / 3).0, Ordering::Release);
        self.failures.store(0, Ordering::Release);
        self.renewing.store(false, Ordering::Release);
    }

    /// The renewal was not answered, or not now; the next round tries again.
    pub(crate) fn renewal_failed(&self) {
        self.failures.fetch_add(1, Ordering::AcqRel);
        self.renewing.store(false, Ordering::Release);
    }

    /// Returns true if the lease has expired and a renewal is in flight or has failed. After a pause of this
    /// process, the fleet renews before giving up: the owner may still accept it.
    pub(crate) fn has_lapsed(&self, now: TimestampMs) -> bool {
        now >= self.lapses_at() && (self.renewing.load(Ordering::Acquire) || self.renewal_failures() > 0)
    }

    /// Renewals that failed in a row.
    pub(crate) fn renewal_failures(&self) -> u32 {
        self.failures.load(Ordering::Acquire)
    }

    /// Returns true unless the lease is lost or too many renewals in a row have failed.
    pub(crate) fn is_healthy(&self) -> bool {
        self.renewal_failures() < FAILURES_BORNE && !self.is_lost()
    }

    /// It is lost; the handler is told.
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
        }
    }

    /// Returns true if it is lost, but the engine has not confirmed that.
    pub(crate) fn is_presumed_lost(&self) -> bool {
        self.presumed_lost.load(Ordering::Acquire)
    }

    /// Notes that the handler has returned. The first call of a run counts.
    pub(crate) fn note_return(&self, host: &dyn Host) -> Returned {
        *self.returned().get_or_insert_with(|| {
            if self.is_presumed_lost() {
                return Returned::Lapsed;
            }
            let claimed_at = self.claimed.lease_expires_at.minus(self.claimed.lease_ttl_ms);
            let limit =
                self.terms.iter().flat_map(|terms| [terms.attempt_timeout_at, terms.deadline_at]).flatten().min();
            let passed = limit.filter(|limit| claimed_at.plus(host.steady_now().since(self.begun)) > *limit);
            passed.map_or(Returned::InTime, Returned::Overdue)
        })
    }

    /// Begins another run under this lease. Returns false if the lease has run out.
    pub(crate) fn run_again(&self) -> bool {
        *self.returned() = None;
        !self.is_presumed_lost()
    }

    fn returned(&self) -> MutexGuard<'_, Option<Returned>> {
        self.returned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes what an error of the engine says of it.
    pub(crate) fn learn(&self, error: &EngineError) {
        if let EngineError::Contention { kind: ContentionKind::ExecutionNotActive(state) } = error.root()
            && matches!(state.terminal_outcome, TerminalOutcome::Cancelled | TerminalOutcome::Expired)
        {
            self.ended.store(true, Ordering::Release);
        }
        if means_lost(error) && (!self.is_lost() || self.is_presumed_lost()) {
            tracing::debug!(execution = %self.claimed.execution_id, %error, "a lease is lost");
            self.lose();
        }
    }

    /// Returns true after a cancel or an expiry. The engine may then wait for this lease before it unwinds the execution.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    /// Records that the engine waits for an ended lease until this steady time.
    pub(crate) fn lingers(&self, until: TimestampMs) {
        self.lapses_at_ms.store(until.0, Ordering::Release);
    }

    /// Returns true if the lease is known to be lost.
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
