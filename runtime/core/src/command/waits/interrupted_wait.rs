//! Recognises a wait whose worker was interrupted while it sent out the wait's tokens, and applies its resume delay.
//!
//! The tokens may be in emails already, so they must stay valid when another worker takes over. That worker repeats
//! both calls of `suspend/notification.rs` with the same suspension id. If it starts another wait first, the engine
//! tells the two apart by their *pointers*: a text that the SDK stores with a wait, and that names the wait's step.
//!
//! Three questions arise after such a takeover:
//!
//! - Did something happen before this worker's claim, or after it? See [`Held::claimed_at`].
//! - Is the new worker's wait the interrupted one? See [`Suspension::is_of_step`].
//! - Has the wait ended meanwhile, with a delay before the next run? See [`apply_resume_delay`].

use crate::command::leases::fencing::Held;
use crate::command::leases::leasing;
use crate::error::EngineError;
use crate::record::{Attempt, AttemptTimeout, Execution, Pending, ResumeTrigger, Suspension};
use crate::state::{DelayReason, Park};
use crate::time::TimestampMs;
use crate::view::View;
use serde::de::IgnoredAny;
use std::sync::Arc;

impl Held {
    /// Returns the time of the claim, for comparing with later events.
    ///
    /// Both the lease and the execution record that time. After a clock jump, only the lease's time is adjusted. An
    /// event may have been timed before or after the jump, so this returns the earlier of the two.
    pub(crate) fn claimed_at(&self) -> TimestampMs {
        self.lease.acquired_at.min(self.execution.last_transition_at)
    }
}

/// The pointer that `Waits` of the Rust SDK 0.6.0 writes. Only `step` identifies the wait, because the other fields
/// change when new code adds an earlier wait.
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
        // `abandon_suspension` stores this trigger. Despite the name, a timeout that resumes the wait does not.
        let is_abandoned = closed.resume_trigger == Some(ResumeTrigger::AutoResume);
        (!is_abandoned).then_some(closed.at)
    }
}

/// Applies a resume delay that the interrupted worker would have applied. Returns true if the claim must wait for it.
pub(crate) fn apply_resume_delay(
    view: &mut View<'_>,
    execution: &Execution,
    now: TimestampMs,
) -> Result<bool, EngineError> {
    let Some(delay_until) = resume_delay_end(view, execution)?.filter(|at| *at > now) else { return Ok(false) };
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
    Ok(true)
}

/// Returns the end of the resume delay of a wait that ended while its worker was notifying, if there is one.
fn resume_delay_end(view: &mut View<'_>, execution: &Execution) -> Result<Option<TimestampMs>, EngineError> {
    // These checks come first, so that an ordinary claim loads nothing.
    let was_interrupted =
        execution.vector().is_reclaimable() || execution.attempt.as_deref().is_some_and(Attempt::was_cut_off);
    let is_retry = matches!(execution.pending, Some(Pending::Retry { .. }));
    let may_have_left_wait = execution.waits.is_some() && (was_interrupted || is_retry);
    if !may_have_left_wait {
        return Ok(None);
    }

    let waits = view.find_waits(execution.id);
    let current = waits.as_ref().and_then(|waits| waits.current.as_ref());
    let Some(suspension) = current.filter(|current| current.is_notifying()) else { return Ok(None) };
    if is_retry && !execution.retry_keeps(suspension)? {
        return Ok(None);
    }

    let delay_ms = suspension.policy.resume_delay_ms.filter(|ms| *ms > 0);
    Ok(suspension.outcome_at().zip(delay_ms).map(|(ended_at, ms)| ended_at.plus(ms)))
}
