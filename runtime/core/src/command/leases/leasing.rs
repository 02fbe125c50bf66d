//! Issues and ends leases, and starts, pauses and ends their attempts.
//!
//! Every transition into or out of the active phase uses these functions, so that a lease, its attempt, its events
//! and its timers change together.
//!
//! A `Park` is the reason why an execution waits after its lease, not a workflow's park. An attempt's timeout is either
//! running (`At`) or paused (`Remaining`). It is triggered by a timer, or "on call" by the worker's own calls (see
//! `worker_calls.rs`).

use crate::error::EngineError;
use crate::event::{Fact, LeaseFact};
use crate::handle::{BackendTag, Handle, HandleKind, HandlePayload};
use crate::ids::{
    AttemptId, AttemptIndex, ExecutionId, LaneId, LeaseEpoch, LeaseFence, LeaseId, RequestId, SuspensionId, WorkerId,
    WorkerInstanceId,
};
use crate::mailbox::keep_time;
use crate::record::{
    Attempt, AttemptTimeout, ExcusedLapse, Execution, Extension, Holder, Lease, Lineage, Pending, Record, Tag,
    TimeoutOnCall,
};
use crate::state::{AttemptLifecycle, AttemptType, Park, SuspendedFor, TerminalOutcome};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Marks a lease that reruns an attempt after `cut_off`, as opposed to starting or resuming it.
#[derive(PartialEq, bincode::Encode, bincode::Decode)]
pub(crate) struct Rerun(pub LeaseEpoch);

impl Extension for Rerun {
    const TAG: u16 = Tag::Rerun as u16;
}

/// The details of a new lease that its worker needs.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ClaimedExecution {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The lease.
    pub lease_id: LeaseId,
    /// Its epoch.
    pub lease_epoch: LeaseEpoch,
    /// The attempt it drives.
    pub attempt_index: AttemptIndex,
    /// The same attempt's id.
    pub attempt_id: AttemptId,
    /// Why the attempt exists.
    pub attempt_type: AttemptType,
    /// When the lease expires unless it is renewed.
    pub lease_expires_at: TimestampMs,
    /// The duration of the lease after each renewal.
    pub lease_ttl_ms: u64,
    /// The lane it was claimed from.
    pub lane_id: LaneId,
    /// The process it was issued to.
    pub worker_instance_id: WorkerInstanceId,
    /// The way in which the lease was obtained.
    pub kind: HandleKind,
}

impl ClaimedExecution {
    /// Returns true if the suspension of an earlier run can apply to this one.
    #[doc(hidden)]
    pub fn may_have_suspension(&self) -> bool {
        self.kind != HandleKind::Fresh || self.attempt_type == AttemptType::Retry
    }

    /// The triple that proves the lease.
    pub const fn fence(&self) -> LeaseFence {
        LeaseFence { lease_id: self.lease_id, lease_epoch: self.lease_epoch, attempt_id: self.attempt_id }
    }

    /// The handle a worker carries.
    pub fn handle(&self, backend: BackendTag) -> Handle {
        Handle::encode(
            backend,
            self.kind,
            &HandlePayload {
                execution_id: self.execution_id,
                attempt_index: self.attempt_index,
                attempt_id: self.attempt_id,
                lease_id: self.lease_id,
                lease_epoch: self.lease_epoch,
                lease_ttl_ms: self.lease_ttl_ms,
                lane_id: self.lane_id.clone(),
                worker_instance_id: self.worker_instance_id.clone(),
            },
        )
    }
}

/// To whom a lease is issued, and for how long.
#[derive(Clone, Debug)]
pub(crate) struct Grantee {
    pub worker_id: WorkerId,
    pub worker_instance_id: WorkerInstanceId,
    /// The location of the worker: inside a node, or remote.
    pub holder: Holder,
    /// The id of the poll, by which a retry of that poll finds this lease.
    pub request_id: Option<RequestId>,
    pub lease_id: LeaseId,
    pub lease_ttl_ms: u64,
}

impl Grantee {
    /// Returns a remote worker that claims without a poll.
    pub fn remote(worker: &WorkerId, instance: &WorkerInstanceId, lease_id: LeaseId, lease_ttl_ms: u64) -> Self {
        let worker_id = worker.clone();
        let worker_instance_id = instance.clone();
        Self { worker_id, worker_instance_id, holder: Holder::Remote, request_id: None, lease_id, lease_ttl_ms }
    }
}

/// The initial values of a new attempt.
#[derive(Clone, Debug)]
pub(crate) struct FreshAttempt {
    pub attempt_id: AttemptId,
    pub policy_json: Option<String>,
    /// Overrides the policy's attempt timeout, unless it is 0.
    pub attempt_timeout_ms: Option<u64>,
    /// Replaces the execution's deadline, unless it is 0.
    pub execution_deadline_at: Option<TimestampMs>,
}

/// Refuses a lease that would expire immediately.
pub(crate) fn check_ttl(lease_ttl_ms: u64) -> Result<(), EngineError> {
    if lease_ttl_ms == 0 {
        return Err(EngineError::invalid_input("lease_ttl_ms: must be at least 1, but is 0"));
    }
    Ok(())
}

/// Starts a new attempt under a new lease: the first one, a retry, a replay
/// or a reclaim.
pub(crate) fn start_attempt(
    view: &mut View<'_>,
    execution: &Execution,
    grantee: &Grantee,
    fresh: FreshAttempt,
    kind: HandleKind,
    reason: Option<&str>,
    now: TimestampMs,
) -> ClaimedExecution {
    let mut next = execution.clone();
    // An actor's method may have to see the same `now` in its next attempt, which `keep_time` arranges.
    // A corrupt extension must not fail the claim here. It is reported when the task is read.
    if keep_time(&mut next).is_err() {
        next.clone_from(execution);
    }

    // Move the previous attempt out of the execution, into a record of its own.
    let index = AttemptIndex(execution.total_attempt_count);
    if let Some(mut previous) = next.attempt.take().map(Arc::unwrap_or_clone) {
        if !previous.lifecycle.is_terminal() {
            previous.end(AttemptLifecycle::InterruptedReclaimed, now);
        }
        // The current attempt is stored inside the execution, so no separate record of it can exist yet.
        view.put_new(Record::Attempt(Arc::new(previous)));
    }

    let lineage = lineage(execution, kind);
    let lease = lease(execution, grantee, fresh.attempt_id, now);
    next.attempt = Some(Arc::new(Attempt {
        attempt_id: fresh.attempt_id,
        execution: execution.id.uuid().as_u128(),
        index,
        lineage,
        lifecycle: AttemptLifecycle::Started,
        created_at: now,
        started_at: now,
        ended_at: None,
        resumed_at: None,
        suspended_at: None,
        suspension_id: None,
        lease_id: lease.lease_id,
        lease_epoch: lease.lease_epoch,
        worker_id: lease.worker_id.clone(),
        worker_instance_id: lease.worker_instance_id.clone(),
        failure_reason: None,
        failure_category: None,
        policy_json: fresh.policy_json,
    }));
    next.total_attempt_count += 1;
    next.pending = None;
    if next.started_at.is_none() {
        next.started_at = Some(now);
    }

    // Start the attempt's timeout.
    let timeout_ms = fresh.attempt_timeout_ms.filter(|ms| *ms != 0).or_else(|| policy_attempt_timeout_ms(execution));
    next.attempt_timeout = timeout_ms.map(|ms| AttemptTimeout::At(now.plus(ms)));
    if let Some(deadline) = fresh.execution_deadline_at.filter(|at| at.0 != 0) {
        next.deadline_at = Some(deadline);
    }

    // `fact` goes into the lease's event. An execution that still has a lease at this point has lost it.
    let fact = match &execution.lease {
        Some(lost) => LeaseFact::Reclaimed { old_lease_epoch: lost.lease_epoch },
        None => LeaseFact::Acquired { reason: reason.map(str::to_owned) },
    };
    activate(view, next, lease, kind, fact, now)
}

/// Continues an interrupted attempt under a new lease.
///
/// A run stopped by [`cut_off`] is repeated with the same [`HandleKind`]. If the execution has streamed output, it gets
/// a new attempt instead, so that the repeated output goes to a new stream.
pub(crate) fn resume_attempt(
    view: &mut View<'_>,
    execution: &Execution,
    grantee: &Grantee,
    remaining_attempt_timeout_ms: Option<u64>,
    reason: &str,
    now: TimestampMs,
) -> Result<ClaimedExecution, EngineError> {
    let mut next = execution.clone();
    let missing = || EngineError::corruption("execution", "attempt", "missing on an interrupted execution");
    let attempt = next.attempt_mut().ok_or_else(missing)?;
    let stored_remaining_ms = match execution.attempt_timeout {
        Some(AttemptTimeout::Remaining(ms)) => Some(ms),
        _ => None,
    };
    let attempt_timeout_ms = remaining_attempt_timeout_ms.filter(|ms| *ms > 0).or(stored_remaining_ms);

    let is_rerun = attempt.was_cut_off();
    if is_rerun && execution.has_stream() {
        // Not every kind of claim generates an attempt id, so derive it from the new lease id.
        let attempt_id = AttemptId::from_uuid(grantee.lease_id.as_uuid());
        let policy_json = attempt.policy_json.take();
        let fresh = FreshAttempt { attempt_id, policy_json, attempt_timeout_ms, execution_deadline_at: None };
        return Ok(start_attempt(view, execution, grantee, fresh, HandleKind::Reclaimed, None, now));
    }

    let lease = lease(execution, grantee, attempt.attempt_id, now);
    attempt.lifecycle = AttemptLifecycle::Started;
    attempt.resumed_at = if is_rerun { attempt.resumed_at } else { Some(now) };
    attempt.suspended_at = None;
    attempt.suspension_id = None;
    attempt.lease_id = lease.lease_id;
    attempt.lease_epoch = lease.lease_epoch;
    attempt.worker_id = lease.worker_id.clone();
    attempt.worker_instance_id = lease.worker_instance_id.clone();
    let kind = attempt.task_kind();
    if is_rerun {
        next.set_extension(&Rerun(lease.lease_epoch))?;
    }

    next.attempt_timeout = attempt_timeout_ms.map(|ms| AttemptTimeout::At(now.plus(ms)));
    let fact = LeaseFact::Acquired { reason: Some(reason.to_owned()) };
    Ok(activate(view, next, lease, kind, fact, now))
}

/// Returns the attempt timeout that the policy sets. A value of 0 means none.
pub(crate) fn policy_attempt_timeout_ms(execution: &Execution) -> Option<u64> {
    execution
        .spec
        .policy
        .as_ref()
        .and_then(|policy| policy.timeout_policy.as_ref())
        .and_then(|timeout| timeout.attempt_timeout_ms)
        .filter(|ms| *ms != 0)
}

/// Returns why the next attempt exists: as the first one, a reclaim, a retry or a replay.
fn lineage(execution: &Execution, kind: HandleKind) -> Lineage {
    if kind == HandleKind::Reclaimed {
        // If the previous attempt was interrupted, its `suspension_id` holds the cause.
        let cause = execution.attempt.as_ref().and_then(|attempt| attempt.suspension_id.as_deref());
        return Lineage::Reclaim {
            reclaim_reason: cause.unwrap_or(execution.vector().ownership_state().as_str()).to_owned(),
            previous_attempt_index: execution.current_attempt_index(),
        };
    }

    match &execution.pending {
        None => Lineage::Initial,
        Some(Pending::Retry { reason, previous_attempt_index, .. }) => {
            Lineage::Retry { retry_reason: reason.clone(), previous_attempt_index: *previous_attempt_index }
        }
        Some(Pending::Replay { reason, requested_by, previous_attempt_index }) => Lineage::Replay {
            replay_reason: reason.clone(),
            replay_requested_by: requested_by.clone(),
            replayed_from_attempt_index: *previous_attempt_index,
        },
    }
}

/// Builds a lease with the execution's next lease epoch.
fn lease(execution: &Execution, grantee: &Grantee, attempt_id: AttemptId, now: TimestampMs) -> Lease {
    let mut lease = Lease {
        lease_id: grantee.lease_id,
        lease_epoch: execution.lease_epoch.next(),
        attempt_id,
        worker_id: grantee.worker_id.clone(),
        worker_instance_id: grantee.worker_instance_id.clone(),
        holder: grantee.holder,
        request_id: grantee.request_id,
        acquired_at: now,
        expires_at: now,
        last_renewed_at: now,
        renewal_deadline: now,
        ttl_ms: grantee.lease_ttl_ms,
    };
    lease.renew(now, grantee.lease_ttl_ms);
    lease
}

/// Stores the execution as active under a new lease, and emits the lease event.
fn activate(
    view: &mut View<'_>,
    mut next: Execution,
    lease: Lease,
    kind: HandleKind,
    fact: LeaseFact,
    now: TimestampMs,
) -> ClaimedExecution {
    next.grant = None;
    next.lease_epoch = lease.lease_epoch;
    next.lease_expired_at = None;
    next.lease_revoked_at = None;
    next.lease_revoke_reason = None;
    next.blocking_detail = None;
    next.clear_codec_fault();

    // Only consecutive reclaims count. Any other claim means that the previous lease ended normally.
    let is_reclaim = matches!(fact, LeaseFact::Reclaimed { .. });
    next.lease_reclaim_count = if is_reclaim { next.lease_reclaim_count + u32::from(next.costs_reclaim()) } else { 0 };

    let attempt_type = next.attempt.as_ref().map_or(AttemptType::Initial, |attempt| attempt.lineage.attempt_type());
    let claimed = ClaimedExecution {
        execution_id: next.id,
        lease_id: lease.lease_id,
        lease_epoch: lease.lease_epoch,
        attempt_index: next.current_attempt_index(),
        attempt_id: lease.attempt_id,
        attempt_type,
        lease_expires_at: lease.expires_at,
        lease_ttl_ms: lease.ttl_ms,
        lane_id: next.lane_id.clone(),
        worker_instance_id: lease.worker_instance_id.clone(),
        kind,
    };

    next.lease = Some(Arc::new(lease));
    let vector = next.vector().leased();
    next.transition(vector, now);
    emit_lease_event(view, &next, fact, now);
    view.put_execution(Arc::new(next));
    claimed
}

/// Emits an event about the execution's lease, if it has one.
pub(crate) fn emit_lease_event(view: &mut View<'_>, execution: &Execution, fact: LeaseFact, now: TimestampMs) {
    if let Some(lease) = &execution.lease {
        view.emit(
            execution.id,
            now,
            Fact::Lease {
                what: fact,
                lease_id: lease.lease_id,
                lease_epoch: lease.lease_epoch,
                attempt_index: execution.current_attempt_index(),
                attempt_id: lease.attempt_id,
                worker_instance_id: lease.worker_instance_id.clone(),
            },
        );
    }
}

/// Marks a lease as expired. The execution stays active and can be reclaimed.
pub(crate) fn mark_expired(view: &mut View<'_>, execution: &Execution, now: TimestampMs) -> Result<(), EngineError> {
    let mut next = execution.clone();
    if let Some(lease) = execution.lease.as_ref().filter(|lease| execution.is_lost_to_outage(lease)) {
        // The engine's outage is to blame for this expiry, so it does not count toward the reclaim limit.
        next.set_extension(&ExcusedLapse(lease.lease_epoch))?;
        // The worker cancelled its handler when the lease ended, so a later timeout no longer applies.
        next.attempt_timeout.take_if(|_| execution.attempt_timeout_at() > Some(lease.expires_at));
    }
    if execution.timeout_on_call().is_some() {
        // A live worker would have called at the time limit, so nothing shows that the handler was too slow.
        next.attempt_timeout = None;
    }

    let vector = next.vector().lease_expired();
    next.transition_of_lease(vector, now);
    next.lease_expired_at = Some(now);
    emit_lease_event(view, &next, LeaseFact::Expired, now);
    view.put_execution(Arc::new(next));
    Ok(())
}

/// Removes the lease from an execution that leaves the active phase, and emits the reason. The lease epoch is kept.
pub(crate) fn release(view: &mut View<'_>, next: &mut Execution, reason: &str, now: TimestampMs) {
    emit_lease_event(view, next, LeaseFact::Released { reason: reason.to_owned() }, now);
    next.lease = None;
    if next.has_extension::<TimeoutOnCall>() {
        next.remove_extension::<TimeoutOnCall>();
    }
    next.lease_expired_at = None;
    next.lease_revoked_at = None;
    next.lease_revoke_reason = None;
}

/// Ends the current attempt, if it has not ended yet.
pub(crate) fn end_attempt(
    next: &mut Execution,
    lifecycle: AttemptLifecycle,
    reason: Option<&str>,
    category: Option<&str>,
    now: TimestampMs,
) {
    if let Some(attempt) = next.attempt_mut().filter(|attempt| !attempt.lifecycle.is_terminal()) {
        attempt.end(lifecycle, now);
        attempt.failure_reason = reason.map(str::to_owned);
        attempt.failure_category = category.map(str::to_owned);
    }
}

/// Releases the lease and parks the current attempt, which continues later with its remaining timeout.
///
/// `suspension_id` is stored as the cause of the interruption, and is also the reason in the lease's event.
pub(crate) fn interrupt(view: &mut View<'_>, next: &mut Execution, suspension_id: &str, park: Park, now: TimestampMs) {
    pause(view, next, suspension_id, suspension_id, now);
    let vector = next.vector().interrupted(park);
    next.transition(vector, now);
}

/// Interrupts a run that will be repeated, and does not count its time toward the timeout. `cause` must be one that
/// [`Attempt::was_cut_off`] recognizes.
pub(crate) fn cut_off(view: &mut View<'_>, next: &mut Execution, cause: &str, park: Park, now: TimestampMs) {
    restore_time(next);
    interrupt(view, next, cause, park, now);
}

/// Pauses the attempt timeout, and resets it to the time that remained when the current lease was issued.
pub(crate) fn restore_time(next: &mut Execution) {
    if let (Some(at), Some(lease)) = (next.attempt_timeout_at(), &next.lease) {
        // A redelivery restarts a `TimeoutOnCall`, so use its stored length instead of the lease's start.
        let limit_ms = next.timeout_on_call().map_or(at.since(lease.acquired_at), |mark| mark.limit_ms);
        next.attempt_timeout = Some(AttemptTimeout::Remaining(limit_ms.max(1)));
    }
}

/// Releases the lease and suspends the current attempt, which continues later with its remaining timeout.
pub(crate) fn suspend(
    view: &mut View<'_>,
    next: &mut Execution,
    suspension_id: SuspensionId,
    by: SuspendedFor,
    now: TimestampMs,
) {
    pause(view, next, &suspension_id.to_string(), "suspend", now);
    let vector = next.vector().suspended(by);
    next.transition(vector, now);
}

/// Releases the lease, and pauses the attempt and its timeout. `released` is the reason in the lease's event.
fn pause(view: &mut View<'_>, next: &mut Execution, suspension_id: &str, released: &str, now: TimestampMs) {
    if let Some(attempt) = next.attempt_mut() {
        attempt.lifecycle = AttemptLifecycle::Suspended;
        attempt.suspended_at = Some(now);
        attempt.suspension_id = Some(suspension_id.to_owned());
    }

    // An outage may have delayed the worker's call, and that must not shorten the next run.
    if next.timeout_on_call().is_some() && next.grace().is_some() {
        restore_time(next);
    }
    release(view, next, released, now);

    if let Some(AttemptTimeout::At(at)) = next.attempt_timeout {
        // Keep at least 1 ms, so that an attempt with no time left still gets the timer that ends it.
        next.attempt_timeout = Some(AttemptTimeout::Remaining(at.since(now).max(1)));
    }
}

/// Puts an execution into its terminal state, and emits the completion event.
///
/// `cascade` goes into that event, and is true if the execution's flow has caused the outcome.
pub(crate) fn terminate(
    view: &mut View<'_>,
    next: &mut Execution,
    outcome: TerminalOutcome,
    cascade: bool,
    now: TimestampMs,
) {
    next.completed_at = Some(now);
    next.delay_until = None;
    next.blocked_at = None;
    next.blocking_detail = None;
    next.attempt_timeout = None;
    next.grant = None;
    next.pending = None;
    let vector = next.vector().ended(outcome, next.attempt.is_some());
    next.transition(vector, now);
    view.emit(next.id, now, Fact::Completed { outcome, flow_id: next.flow_id, cascade });
}
