//! `replay_execution`: runs a finished execution again, whatever its outcome. A hold that it had when it finished
//! applies again.
//!
//! A replay has five stages. A refusal in any of them discards all that is staged.
//!
//! 1. Check the execution's mailbox and parent, end any waits for its outcome, and check the replay limit. The limit
//!    comes last, because the other errors tell the caller what to do.
//! 2. For a failed undo that was created by a post, forward the request to its parent and stop. Only the parent's
//!    partition can order it against a replay of the parent, so the undo stays finished until the parent responds.
//! 3. Restore a singleton's idempotency key. This may make it wait for another holder, so its record is read again.
//! 4. Reopen the execution, and forget the steps that must run again. By default that is all steps after a success.
//! 5. Refuse stored steps that were based on an earlier state of an actor. This depends on the message's position in
//!    the mailbox, which stage 4 assigns.
//!
//! A replay also resets the reclaim count, and is rejected until the execution's undos have finished.
//!
//! A *singleton* has its idempotency key only until it finishes. A replay gives it that key back. The same goes for the
//! key of a replace or a debounce, unless its `dedup_window_ms` is above 1. The replay is rejected while another
//! execution with that key is open or is running its undos.

use super::replay_choice::{Selection, StepChoice};
use super::saved_hold;
use crate::command::create::duplicates;
use crate::command::execution_rule::{HasOutcome, InFlow};
use crate::command::finish::groups;
use crate::command::{ExecutionRule, mailbox, steps, text};
use crate::decision::{Context, Rejection};
use crate::error::{ConflictKind, EngineError, StateKind};
use crate::event::Fact;
use crate::ids::ExecutionId;
use crate::mailbox::ReplayKeepingSteps;
use crate::record::flow::Beneath;
use crate::record::{BlobKey, BlobKind, Execution, Pending, Progress, Replay, ResultRef, StartDeadline};
use crate::state::{PublicState, TerminalOutcome};
use crate::steps::{NEVER, ReplaySteps};
use crate::view::View;

/// Arguments of `replay_execution`.
///
/// Refused, in this order, with `invalid_input` (strings),
/// `execution_not_found`, `execution_not_terminal` and
/// `max_replays_exhausted`. A member of a flow is refused with
/// `invalid_dependency` while its dependencies cannot be met. A child whose parent has not ended is refused with
/// `invalid_input`, and so is a singleton whose key another execution holds, and an erased execution.
/// One that unwinds is refused with `execution_not_terminal`.
///
/// The engine reads the journal before it sends this command, and refuses with `unsafe_replay` unless `force` is set.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ReplayExecution {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// The requester; at most [`text::KIND_BYTES_MAX`] bytes.
    pub requested_by: Option<String>,
    /// Why; at most [`text::REASON_BYTES_MAX`] bytes.
    pub reason: Option<String>,
    /// Replays even if that could build on reversed work, such as shipping an order that was refunded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// The `replays` that you last saw. Refused with `replayed_since` if the execution has been replayed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_replays: Option<u32>,
}

/// Answer of `replay_execution`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct Replayed {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The state of the execution after the command.
    pub public_state: PublicState,
}

impl ExecutionRule for ReplayExecution {
    const IN_FLOW: Option<InFlow<Self>> = Some(InFlow::Replay(|outcome: &mut Replayed| &mut outcome.public_state));

    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Replayed, Rejection> {
        self.replay(view, context, Selection::Named, StepChoice::Unchosen)
    }
}

impl Execution {
    /// Refuses an action that was decided on an earlier run, when the replay count was `seen`.
    pub fn check_replays(&self, seen: Option<u32>) -> Result<(), EngineError> {
        if seen.is_some_and(|seen| seen != self.replay_count) {
            return Err(ConflictKind::ReplayedSince.into());
        }
        Ok(())
    }
}

/// A replay by a flow or a bulk job. Unlike a replay by id, it keeps the execution's start date.
pub(crate) struct ReplayAmongMany(pub ReplayExecution);

impl HasOutcome for ReplayAmongMany {
    type Outcome = Replayed;
}

impl ExecutionRule for ReplayAmongMany {
    const IN_FLOW: Option<InFlow<Self>> = Some(InFlow::Replay(|outcome: &mut Replayed| &mut outcome.public_state));

    fn execution_id(&self) -> ExecutionId {
        self.0.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Replayed, Rejection> {
        self.0.replay(view, context, Selection::Included, StepChoice::Unchosen)
    }
}

impl ExecutionRule for ReplaySteps {
    const IN_FLOW: Option<InFlow<Self>> = Some(InFlow::Replay(|outcome: &mut Replayed| &mut outcome.public_state));

    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Replayed, Rejection> {
        let Self { execution_id, from, requested_by, reason, if_replays, .. } = self.clone();
        let length = view.execution(execution_id)?.journal()?.map_or(0, |journal| journal.length);
        if !(1..=length).contains(&from) {
            let detail = format!(
                "from: {from} is out of range, because the journal has {length} entries; give the `seq` of a step"
            );
            return Err(EngineError::invalid_input(detail).into());
        }
        ReplayExecution { requested_by, reason, if_replays, ..ReplayExecution::new(execution_id) }.replay(
            view,
            context,
            Selection::Named,
            StepChoice::From(from),
        )
    }
}

impl ExecutionRule for ReplayKeepingSteps {
    const IN_FLOW: Option<InFlow<Self>> = Some(InFlow::Replay(|outcome: &mut Replayed| &mut outcome.public_state));

    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Replayed, Rejection> {
        let Self { execution_id, requested_by, reason, if_replays, .. } = self.clone();
        ReplayExecution { requested_by, reason, if_replays, ..ReplayExecution::new(execution_id) }.replay(
            view,
            context,
            Selection::Named,
            StepChoice::Keep,
        )
    }
}

impl ReplayExecution {
    /// Returns the arguments of a plain replay, without a requester or a condition.
    pub const fn new(execution_id: ExecutionId) -> Self {
        Self { execution_id, requested_by: None, reason: None, force: false, if_replays: None }
    }

    fn replay(
        &self,
        view: &mut View<'_>,
        context: &Context,
        selection: Selection,
        choice: StepChoice,
    ) -> Result<Replayed, Rejection> {
        text::optional(text::label, "requested_by", self.requested_by.as_deref())?;
        text::optional(text::reason, "reason", self.reason.as_deref())?;
        let execution = view.execution(self.execution_id)?;
        if !execution.vector().is_terminal() {
            return Err(StateKind::ExecutionNotTerminal.into());
        }
        execution.check_replays(self.if_replays)?;
        execution.check_not_erased()?;

        // Stage 1: check the mailbox, the parent and the replay limit.
        mailbox::check_replay(view, &execution, selection)?;
        steps::before_replay(view, context, &execution, selection)?;
        // The limit does not apply to a *poison* message, whose failure has paused its mailbox.
        if execution.counted_replays() >= execution.replay_cap() && !mailbox::is_poison(view, &execution)? {
            return Err(StateKind::MaxReplaysExhausted.into());
        }

        // Stage 2: `ask_replay` returns true if it has forwarded the request to the parent.
        let request = Replay::new(self.requested_by.clone(), self.reason.clone(), choice);
        if steps::ask_replay(view, &execution, request, context.now)? {
            return Ok(Replayed { execution_id: self.execution_id, public_state: execution.vector().public_state() });
        }

        // Stage 3: restore a singleton's idempotency key.
        duplicates::take_key_back(view, &execution, selection)?;
        let mut prepared = (*view.execution(self.execution_id)?).clone();
        // The old start deadline does not apply to the replay, and neither does an earlier cancel of its group.
        prepared.remove_extension::<StartDeadline>();
        groups::exempt(view, &mut prepared)?;

        // Stage 4: reopen the execution, and forget the steps that must run again.
        let public_state = self.reopen(view, context, &prepared, selection)?;
        match choice {
            StepChoice::From(from) => steps::forget_from(view, self.execution_id, from, context.now)?,
            // `is_lost` means that it did not succeed. After a success, all steps from entry 1 on run again.
            StepChoice::Unchosen if !execution.is_lost() => {
                steps::forget_from(view, self.execution_id, 1, context.now)?;
            }
            StepChoice::Unchosen | StepChoice::Keep => {}
        }

        // Stage 5: refuse stored steps that were based on an earlier state of an actor.
        mailbox::after_replay(view, self.execution_id, choice)?;
        Ok(Replayed { execution_id: self.execution_id, public_state })
    }

    /// Makes an ended execution runnable, and returns its state.
    pub(crate) fn reopen(
        &self,
        view: &mut View<'_>,
        context: &Context,
        execution: &Execution,
        selection: Selection,
    ) -> Result<PublicState, Rejection> {
        // Checked again, because a parent that resumes its child calls this function directly.
        execution.check_not_erased()?;

        let now = context.now;
        let mut next = execution.clone();
        next.replay_count += 1;
        next.retry_count = 0;
        next.lease_reclaim_count = 0;
        next.progress = Progress::default();
        next.completed_at = None;
        next.failure_reason = None;
        next.cancellation_reason = None;
        next.cancelled_by = None;
        next.result_encoding = None;
        if let Some(ResultRef::Stored(_)) = next.result.take() {
            view.put_blob(BlobKey { execution: self.execution_id.uuid(), kind: BlobKind::Result }, None);
        }

        // A deadline that has passed would end the replay before it begins.
        next.deadline_at = next.deadline_at.filter(|at| *at > now);
        next.pending = Some(Pending::Replay {
            reason: self.reason.clone().unwrap_or_default(),
            requested_by: self.requested_by.clone().unwrap_or_default(),
            previous_attempt_index: next.attempt.as_ref().map(|attempt| attempt.index),
        });

        // Restore the hold or start date that was saved when the execution finished.
        let skipped = execution.vector().terminal_outcome() == TerminalOutcome::Skipped;
        let kept = saved_hold::read(view, &next, now)?;
        saved_hold::write(view, &mut next, None)?;
        // A replay by id drops the start date, unless the execution was only skipped.
        let starts_now = selection == Selection::Named && !skipped;
        // Also drop a date that the user did not request: the wake time of a parked workflow, or the `NEVER` of an
        // execution that was waiting for its key's previous holder.
        let is_a_wait = (execution.has_journal() && execution.attempt.is_some())
            || kept.as_ref().and_then(Beneath::wake_at) == Some(NEVER);
        let kept = if starts_now || is_a_wait { kept.and_then(Beneath::without_date) } else { kept };
        let park = saved_hold::apply(&mut next, kept, now);
        let vector = next.vector().replayed(park);
        next.transition(vector, now);

        let replay_type = if skipped && next.flow_id.is_some() { "skipped_flow_member" } else { "normal" };
        let replay_type = replay_type.to_owned();
        view.emit(next.id, now, Fact::Replayed { replay_count: next.replay_count, replay_type });
        // Only an adopted child still has a start deadline here.
        next.count_start_from(next.delay_until, now)?;
        // `join` stores the execution, and also queues it in its mailbox if it is a message.
        Ok(mailbox::join(view, next, now)?)
    }
}
