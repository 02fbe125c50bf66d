//! Continues a wait whose worker was interrupted while it notified the senders of signals.
//!
//! A current worker continues it by its suspension id. A 0.4.0 worker knows nothing of that and starts the wait again,
//! so the engine recognises the wait and gives it the existing waitpoints.
//!
//! To *notify* is to send out a wait's tokens, for example as links in an email. Those links must stay valid when
//! another worker takes over. A suspension's *pointer* is the SDK's note of the step that it belongs to. A
//! *postponed* wait was set aside because the handler started another first. A *resume delay* must pass between the
//! end of a wait and the next run.

use crate::command::leases::fencing::Held;
use crate::command::leases::leasing;
use crate::error::EngineError;
use crate::record::{Attempt, AttemptTimeout, Execution, Pending, ResumeTrigger, Suspension, Waitpoint, Waits};
use crate::state::{DelayReason, Park};
use crate::suspension::WaitpointBinding;
use crate::time::TimestampMs;
use crate::view::View;
use serde::de::IgnoredAny;
use std::sync::Arc;

impl Held {
    /// Returns the time of the claim, for comparing with later events.
    ///
    /// A clock jump moves the lease's times, but not those of the execution or its suspension. An event may have been
    /// timed by either clock, so this is the earlier of the claim's two times.
    pub(crate) fn claimed_at(&self) -> TimestampMs {
        self.lease.acquired_at.min(self.execution.last_transition_at)
    }
}

impl Waits {
    /// Returns the suspension that was open, with its notification unfinished, when this lease began.
    fn inherited_by(&self, held: &Held) -> Option<&Suspension> {
        let current = self.current.as_ref().filter(|current| current.is_notifying())?;
        let was_open = current.is_open() || current.outcome_at().is_some_and(|at| at > held.claimed_at());
        // The suspension precedes any clock jump during this lease, so compare it with the unadjusted claim time.
        (was_open && current.created_at <= held.execution.last_transition_at).then_some(current)
    }
}

/// The pointer that the Rust SDK's `Waits` writes. Only `step` identifies the wait, because the other fields change
/// when new code adds an earlier wait.
#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct WaitsPointer {
    step: String,
    #[serde(default, rename = "kept")]
    _kept: IgnoredAny,
    #[serde(default, rename = "unread")]
    _unread: IgnoredAny,
    #[serde(default, rename = "interrupted")]
    _interrupted: IgnoredAny,
}

impl Suspension {
    /// Returns true if a pointer names the step that opened this suspension.
    pub(crate) fn is_of_step(&self, pointer: Option<&str>) -> bool {
        let (Some(own), Some(other)) = (self.note.pointer.as_deref(), pointer) else { return false };
        let step = |pointer| serde_json::from_str::<WaitsPointer>(pointer).ok().map(|pointer| pointer.step);
        own == other || step(own).is_some_and(|name| Some(name) == step(other))
    }

    /// Returns the time at which the wait ended. An abandoned suspension has no outcome, and its wait starts again.
    pub(crate) fn outcome_at(&self) -> Option<TimestampMs> {
        let closed = self.closed.as_ref()?;
        (closed.resume_trigger != Some(ResumeTrigger::AutoResume)).then_some(closed.at)
    }
}

/// Returns the only waitpoint of an interrupted or postponed wait, if it has this key.
///
/// The wait may have ended already. The worker notifies anyway, and the other service must see the same id again.
pub(crate) fn waitpoint(
    view: &mut View<'_>,
    waits: &Waits,
    held: &Held,
    key: &str,
) -> Result<Option<Arc<Waitpoint>>, EngineError> {
    let postponed = held.execution.postponed_waits()?;
    let mut candidates = waits.inherited_by(held).into_iter().chain(&postponed);
    Ok(candidates.find_map(|suspension| match &suspension.waitpoints[..] {
        [only] if &*only.waitpoint_key == key => view.waitpoint(waits.execution_id, only.waitpoint_id),
        _ => None,
    }))
}

/// Returns true if a one-call `suspend` repeats the interrupted wait or uses its waitpoint.
pub(crate) fn is_repeated(waits: &Waits, held: &Held, bindings: &[WaitpointBinding], pointer: Option<&str>) -> bool {
    let Some(suspension) = waits.current.as_ref().filter(|current| current.is_notifying()) else { return false };
    let is_same_step = waits.inherited_by(held).is_some() && suspension.is_of_step(pointer);

    if let [WaitpointBinding::UsePending { waitpoint_id }] = bindings {
        // If new code has changed the key, the worker got a new waitpoint.
        suspension.primary().is_some_and(|primary| primary.waitpoint_id == *waitpoint_id)
            || (is_same_step && !suspension.is_open())
    } else {
        let keys = bindings.iter().map(|binding| match binding {
            WaitpointBinding::Fresh { waitpoint_key, .. } => Some(waitpoint_key.as_str()),
            WaitpointBinding::UsePending { .. } => None,
        });
        is_same_step
            && bindings.len() > 1
            && keys.eq(suspension.waitpoints.iter().map(|bound| Some(&*bound.waitpoint_key)))
    }
}

/// Applies a resume delay that the interrupted worker would have applied. Returns true if the claim must wait for it.
pub(crate) fn apply_resume_delay(view: &mut View<'_>, execution: &Execution, now: TimestampMs) -> bool {
    let Some(delay_until) = resume_at(view, execution).filter(|at| *at > now) else { return false };
    let park = Park::Until(DelayReason::ResumeDelay);

    let mut next = execution.clone();
    next.delay_until = Some(delay_until);
    next.grant = None;
    if execution.vector().is_reclaimable() {
        // A reclaim would also have given it the whole timeout.
        next.attempt_timeout = leasing::policy_attempt_timeout_ms(execution).map(AttemptTimeout::Remaining);
        leasing::interrupt(view, &mut next, "resume_delay", park, now);
    } else {
        next.transition(execution.vector().parked(park), now);
    }
    view.put_execution(Arc::new(next));
    true
}

/// Returns the end of the resume delay of a wait that ended while its worker was notifying, if there is one.
fn resume_at(view: &mut View<'_>, execution: &Execution) -> Option<TimestampMs> {
    // These checks come first, so that an ordinary claim loads nothing.
    let was_interrupted =
        execution.vector().is_reclaimable() || execution.attempt.as_ref().is_some_and(Attempt::was_cut_off);
    let is_retry = matches!(execution.pending, Some(Pending::Retry { .. }));
    let waits = execution.waits.filter(|_| was_interrupted || is_retry).and_then(|_| view.find_waits(execution.id))?;

    let suspension = waits.current.as_ref().filter(|current| current.is_notifying())?;
    if is_retry && !execution.retry_keeps(suspension) {
        return None;
    }
    let delay_ms = suspension.policy.resume_delay_ms.filter(|ms| *ms > 0)?;
    Some(suspension.outcome_at()?.plus(delay_ms))
}
