//! Runs the messages of a mailbox one at a time.
//!
//! `join` queues a message as blocked, and `follow` removes it once it has settled. Both end in `Mailbox::close`, which
//! unblocks the first message, the front, and sets the timer that detects a stuck mailbox.
//!
//! This file also pauses the mailbox for a [poison message](crate::mailbox). [`Mailbox`] and [`Message`] document the
//! fields that this file updates.

use super::queue::replayed_ahead;
use super::step_results::keeps_result;
use crate::command::controls::saved_hold;
use crate::command::lost_work::losses;
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::log::Notice;
use crate::mailbox::{ActorState, Mailbox, MailboxAddress, MailboxPause, Message, OnFailure, STUCK_MS};
use crate::record::{Execution, Kinded, LossCause, Named, RecordKind, StoredCommand, Timer};
use crate::search::last_error;
use crate::state::{BlockedBy, BlockingReason, Park, PublicState};
use crate::time::TimestampMs;
use crate::view::View;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Returns a mailbox as it is staged, or an empty one.
pub(in crate::command) fn open(view: &mut View<'_>, address: &MailboxAddress) -> Mailbox {
    view.named(&address.record_key(RecordKind::Mailbox))
        .map_or_else(|| Mailbox::empty(address.clone()), Arc::unwrap_or_clone)
}

/// Returns true if the failure of an execution keeps its mailbox paused.
pub(in crate::command) fn is_poison(view: &mut View<'_>, ended: &Execution) -> Result<bool, EngineError> {
    let message = ended.message()?.filter(|_| ended.is_lost());
    Ok(message.is_some_and(|message| open(view, &message.address).poison() == Some(ended.id)))
}

/// Stages a new or replayed execution, and queues it in its mailbox if it is a message. Returns its state.
pub(in crate::command) fn join(
    view: &mut View<'_>,
    mut next: Execution,
    now: TimestampMs,
) -> Result<PublicState, EngineError> {
    let id = next.id;
    let state = next.vector().public_state();
    let Some(mut message) = next.message()? else {
        view.put_execution(Arc::new(next));
        return Ok(state);
    };

    let mut mailbox = open(view, &message.address);
    if mailbox.poison() == Some(id) {
        // The message that paused the mailbox returns to the front. A pause by an operator stays.
        match mailbox.pause.as_mut().filter(|pause| pause.is_ordered) {
            Some(pause) => pause.poison = None,
            None => mailbox.resume(view, now),
        }
        let position = replayed_ahead(view, &mailbox, &next);
        mailbox.insert(position, id);
        message.page = Some(0);
    } else if message.page.is_none() {
        // It has no page, so it is not in the queue, and joins at the end.
        let is_new = next.replay_count == 0 && next.attempt.is_none();
        if is_new {
            mailbox.number_arrival(&mut next)?;
        }
        message.page = Some(mailbox.push(view, id)?);
    } else if mailbox.front() == Some(id) {
        // It is replayed before it has settled, and keeps its place.
        mailbox.is_free = false;
    }
    next.set_extension(&message)?;

    // Every message starts blocked, and `close` unblocks it if it is the front. The state has room for only one reason
    // to wait, so an operator's hold or a delay is saved until then.
    let hold = saved_hold::current(&next);
    saved_hold::write(view, &mut next, hold)?;
    let detail = format!("behind in the mailbox {}", message.address);
    next.delay_until = None;
    next.blocked_at = Some(now);
    next.blocking_detail = Some(detail);
    next.transition(next.vector().parked(Park::Blocked(BlockedBy::Dependencies)), now);
    view.put_execution(Arc::new(next));

    mailbox.close(view, now)?;
    Ok(view.execution(id)?.vector().public_state())
}

/// Removes the staged messages that have settled from their mailboxes, and records failed tries.
///
/// An ask that has used up its retries at the front leaves the queue for each further backoff, and rejoins at the end.
pub(in crate::command) fn follow(view: &mut View<'_>, now: TimestampMs) -> Result<(), EngineError> {
    let staged = view.staged().filter_map(|change| change.new.as_ref()?.as_execution());
    let mut changed = BTreeMap::new();
    let mut returning = Vec::new();
    for execution in staged.filter(|new| new.is_message()).cloned().collect::<Vec<_>>() {
        if execution.flow_id.is_some() {
            return Err(EngineError::invalid_input(format!(
                "{} is queued in a mailbox, so it cannot join a flow",
                execution.id
            )));
        }

        let is_settled = execution.is_settled()?;
        let matters = is_settled || has_failed_a_try(view, &execution);
        let Some(mut message) = execution.message()?.filter(|_| matters) else { continue };
        // A message without a page is outside the queue. If it is eligible, its backoff is over and it rejoins.
        let Some(page) = message.page else {
            returning.extend(execution.vector().is_eligible().then_some(execution));
            continue;
        };

        let mailbox = changed.entry(message.address.clone()).or_insert_with(|| open(view, &message.address));
        if is_settled {
            mailbox.leave(view, &execution, message, now)?;
        } else if backs_off_outside(&execution)? {
            // Take the ask out of the queue, so that the next message can run during its backoff.
            mailbox.is_free = false;
            mailbox.has_failed = false;
            mailbox.stuck_since.take_if(|_| mailbox.pause.is_none());
            mailbox.remove(view, execution.id, page)?;
            message.page = None;
            let mut next = Arc::unwrap_or_clone(execution);
            next.set_extension(&message)?;
            view.put_execution(Arc::new(next));
        } else {
            mailbox.has_failed |= mailbox.front() == Some(execution.id);
        }
    }

    changed.into_values().try_for_each(|mailbox| mailbox.close(view, now))?;
    returning.into_iter().try_for_each(|ask| join(view, Arc::unwrap_or_clone(ask), now).map(drop))
}

/// Returns true for an ask that waits for a retry outside its mailbox, once its last handler has returned.
fn backs_off_outside(ask: &Execution) -> Result<bool, EngineError> {
    let backs_off = ask.vector().blocking_reason() == BlockingReason::WaitingForRetryBackoff;
    Ok(backs_off && ask.retries_outside() && ask.lingers_until()?.is_none())
}

/// Returns true if a finished message counts as failed for its `on_failure` policy.
fn has_failed(ended: &Execution) -> bool {
    match ended.vector().public_state() {
        PublicState::Failed => !ended.is_rejected() || ended.is_stopped_by_cycle(),
        // Missing a deadline is a failure only if the message ran, because it may then have had partial effects.
        PublicState::Expired => ended.attempt.is_some() && !is_untried(ended),
        _ => false,
    }
}

/// Returns true if every worker that claimed the message declined it for lack of its method.
fn is_untried(message: &Execution) -> bool {
    // Each claim raises the lease epoch by one, so the epoch is the number of claims.
    matches!(message.last_decline(), Ok(Some(wait)) if u64::from(wait.count) == message.lease_epoch.0)
}

/// Returns true if the execution has been retried, has lost its lease, or has a step that failed in this decision.
fn has_failed_a_try(view: &View<'_>, execution: &Execution) -> bool {
    let own = view.staged_set().events.iter().filter(|entry| entry.execution_id == execution.id);
    let mut notices = own.flat_map(|entry| &entry.notices);
    execution.retry_count > 0
        || execution.vector().is_reclaimable()
        || (execution.has_journal() && notices.any(|notice| matches!(notice, Notice::StepFailed { .. })))
}

impl Mailbox {
    /// Removes a settled message, and pauses the mailbox if its failure calls for that.
    fn leave(
        &mut self,
        view: &mut View<'_>,
        ended: &Execution,
        mut message: Message,
        now: TimestampMs,
    ) -> Result<(), EngineError> {
        let is_first = self.front() == Some(ended.id);
        if is_first {
            self.has_failed = false;
            self.stuck_since = self.stuck_since.filter(|_| self.pause.is_some());
        }

        // `is_free` means that the front was unblocked. A message that ended while still blocked cannot pause the
        // mailbox.
        if is_first && std::mem::take(&mut self.is_free) {
            // `batch` lets the next task carry further messages. Keep it only if this message has set it.
            self.batch = self.batch.filter(|(front, _)| *front == ended.id);
            if has_failed(ended) && message.on_failure == OnFailure::Pause {
                let is_ordered = self.pause.is_some();
                let reason = self.pause.take().and_then(|pause| pause.reason);
                self.stop(view, MailboxPause { since: now, is_ordered, reason, poison: Some(ended.id) });
            } else if has_failed(ended) && self.is_periodic_reminder(ended.id) {
                // Nobody waits for a periodic reminder, so report its failure to operators as lost work.
                let reason = format!("{}: {}", self.address, last_error(ended).unwrap_or_default());
                losses::note(view, LossCause::Period, ended, &reason, now)?;
            }
        }

        self.remove(view, ended.id, message.page.take().unwrap_or_default())?;
        // A reminder is removed once it has neither a message nor a next time.
        self.reminders.retain_mut(|reminder| {
            reminder.message.take_if(|id| *id == ended.id);
            reminder.message.is_some() || reminder.due_at.is_some()
        });

        // Remember which state its finished steps saw, so that a replay can detect a change.
        if message.is_actor && ended.is_lost() && ended.has_journal() && message.version.is_none() {
            // An ask that failed in a deadlock runs again after its sender has given way (see `yields.rs`). It needs
            // the same state then only if it has a step result that no undo reverses.
            let is_bound = !ended.is_deadlocked() || keeps_result(view, ended, 0)?;
            message.version = is_bound.then(|| self.version(view));
        }

        let mut next = ended.clone();
        next.set_extension(&message)?;
        view.put_execution(Arc::new(next));
        Ok(())
    }

    /// Returns the version of its state, or 0 for none.
    pub(super) fn version(&self, view: &mut View<'_>) -> u128 {
        view.named::<ActorState>(&self.address.record_key(RecordKind::ActorState)).map_or(0, |state| state.version)
    }

    /// Pauses the mailbox, and logs that. A paused mailbox also counts as stuck.
    pub(super) fn stop(&mut self, view: &mut View<'_>, pause: MailboxPause) {
        let MailboxAddress { namespace, name, key } = self.address.clone();
        let poison = pause.poison;
        let reason = pause.reason.clone();
        view.notify(pause.since, Notice::MailboxPaused { namespace, name, key, poison, reason });
        self.mark_stuck(view, pause.since, pause.since);
        self.pause = Some(pause);
    }

    /// Ends the pause, if there is one.
    pub(super) fn resume(&mut self, view: &mut View<'_>, now: TimestampMs) {
        if self.pause.take().is_some() {
            let MailboxAddress { namespace, name, key } = self.address.clone();
            view.notify(now, Notice::MailboxResumed { namespace, name, key });
            self.stuck_since = None;
        }
    }

    /// Records that the mailbox has stood still from `since` on, unless it is already stuck.
    pub(super) fn mark_stuck(&mut self, view: &mut View<'_>, since: TimestampMs, now: TimestampMs) {
        if self.stuck_since.is_none() {
            let MailboxAddress { namespace, name, key } = self.address.clone();
            view.notify(now, Notice::MailboxStuck { namespace, name, key, front: self.front() });
            self.stuck_since = Some(since);
        }
    }

    /// Stages the mailbox, after unblocking its front unless paused and updating the timer that detects a stuck front.
    pub(super) fn close(mut self, view: &mut View<'_>, now: TimestampMs) -> Result<(), EngineError> {
        if let Some(id) = self.front().filter(|_| !self.is_free && self.pause.is_none()) {
            self.is_free = unblock_front(view, &self, id, now)?;
        }

        // `look` is the pending check for being stuck. Cancel it if the mailbox is empty or already stuck. Set it if
        // other messages wait behind the front, or the front has failed a try.
        match (self.look, self.front().filter(|_| self.stuck_since.is_none())) {
            (Some((at, _)), None) => {
                view.cancel_timer(at, &self.timer_name(""));
                self.look = None;
            }
            (None, Some(front)) if self.count > 1 || self.has_failed => {
                let look = StoredCommand::of(&LookAtMailbox { address: self.address.clone() })?;
                view.set_timer(Timer::new(now.plus(STUCK_MS), &self.timer_name(""), look));
                self.look = Some((now.plus(STUCK_MS), front));
            }
            _ => {}
        }

        let key = self.key();
        let old = view.named::<Self>(&key);
        let new = (!self.is_empty()).then(|| Arc::new(self));
        // A stuck mailbox has a further record, so that such mailboxes can be listed without a scan of all.
        let stuck_record = |mailbox: &Self| mailbox.stuck().map(|stuck| Arc::new(stuck).into_record());
        let was_stuck = old.as_deref().and_then(stuck_record);
        let is_stuck = new.as_deref().and_then(stuck_record);
        if was_stuck != is_stuck {
            view.set_derived(was_stuck, is_stuck);
        }
        if old != new {
            view.set(key, new.map(Kinded::into_record));
        }
        Ok(())
    }
}

/// Makes the first message claimable, or restores its saved hold. Returns false if it has finished or must not run.
fn unblock_front(
    view: &mut View<'_>,
    mailbox: &Mailbox,
    id: ExecutionId,
    now: TimestampMs,
) -> Result<bool, EngineError> {
    let missing = || EngineError::corruption("mailbox", "front", &format!("{id} is missing"));
    let mut next = Arc::unwrap_or_clone(view.find_execution(id).ok_or_else(missing)?);
    if next.vector().is_terminal() {
        return Ok(false);
    }

    // A duplicate, or a message whose steps saw an older state, is finished by a timer instead (see `unrun.rs`).
    if next.may_end_unrun() {
        if mailbox.ends_unrun(view, &next)? {
            return Ok(false);
        }
        if let Some(message) = next.message()? {
            next.set_extension(&Message { version: None, ..message })?;
        }
    }

    // Make it eligible, or apply the hold or delay that `join` has saved.
    let hold = saved_hold::read(view, &next, now)?;
    saved_hold::write(view, &mut next, None)?;
    let park = saved_hold::apply(&mut next, hold, now);
    next.transition(next.vector().parked(park), now);
    if now != next.spec.created_at {
        // A message that had to wait is ranked in its lane from now on, and not from its creation.
        next.rank_from(now)?;
    }
    view.put_execution(Arc::new(next));
    Ok(true)
}

/// The timer command that marks a mailbox as stuck if its first message is still the same. It also removes the
/// expired claim of a live actor.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct LookAtMailbox {
    /// The mailbox.
    pub address: MailboxAddress,
}
