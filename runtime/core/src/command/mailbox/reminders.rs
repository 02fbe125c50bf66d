//! Sets, removes and fires an actor's reminders: messages that it sends to itself later, once or periodically.
//!
//! The mailbox lists the reminders by name. Each has a timer, which holds the command that creates its message.
//!
//! A reminder's *origin* identifies the message that set it. Each firing derives a *seed* from the origin, and the
//! steps of the fired message derive their idempotency keys from that seed (see `create/seeds.rs`).

use super::{Sender, open};
use crate::command::create::seeds::ReminderOrigin;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{
    CancelExecution, CommandSource, CreateExecution, ExecutionRule, FenceTriple, PartitionRule, Subject, text,
};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::mailbox::{
    ActorReminder, FinishedMessage, Mailbox, MailboxAddress, OnFailure, REMINDERS_MAX, ReminderChange, digest,
};
use crate::policy::RetryPolicy;
use crate::record::schedule::AHEAD_MS;
use crate::record::{Execution, StoredCommand, Timer};
use crate::steps::NEVER;
use crate::time::TimestampMs;
use crate::view::View;
use uuid::Uuid;

/// The shortest period of a reminder.
const EVERY_MS_MIN: u64 = 1000;

/// The command of a reminder's timer.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct FireReminder {
    /// The actor.
    pub address: MailboxAddress,
    /// The name of the reminder.
    pub name: String,
    /// Its message. Each firing derives an id from this one and from its date.
    pub create: CreateExecution,
}

/// Applies the reminder changes of one finished message. `uuid` is unique to that message and lease.
pub(super) fn change(
    view: &mut View<'_>,
    context: &Context,
    (sender, address): (&Execution, &MailboxAddress),
    finished: &FinishedMessage,
    uuid: Uuid,
) -> Result<(), Rejection> {
    if !finished.forget_all && finished.reminders.is_empty() {
        return Ok(());
    }

    let mut mailbox = open(view, address);
    if finished.forget_all {
        mailbox.forget(view, context, None)?;
    }

    for change in &finished.reminders {
        text::name("reminder", &change.name)?;
        // A change without a message removes the reminder.
        let Some(request) = &change.message else {
            if *change != (ReminderChange { name: change.name.clone(), ..ReminderChange::default() }) {
                return Err(invalid(change, "it has a time but no message; add the message to send").into());
            }
            mailbox.forget(view, context, Some(&change.name))?;
            continue;
        };

        // A periodic reminder fires again anyway, so by default its failure does not pause the mailbox.
        let default = if change.every_ms.is_some() { OnFailure::Skip } else { OnFailure::Pause };
        let create = CreateExecution::requested(request, Sender::Execution(sender), default, uuid, &view.partitions())?;
        if !create.mailbox()?.is_some_and(|to| to.actor && (&to.name, &to.key) == (&address.name, &address.key)) {
            return Err(invalid(
                change,
                "its message must go to the actor itself; \
                 to reach another actor, call `tell` from the reminder's method",
            )
            .into());
        }
        mailbox.remind(view, context, sender, change, create)?;
    }

    if mailbox.due_reminders() > REMINDERS_MAX {
        let detail = format!(
            "an actor can have at most {REMINDERS_MAX} reminders; \
             keep the dates in the actor's state, and set a reminder only for the next one"
        );
        return Err(EngineError::invalid_input(detail).into());
    }
    Ok(mailbox.close(view, context.now)?)
}

fn invalid(change: &ReminderChange, fault: &str) -> EngineError {
    EngineError::invalid_input(format!("the reminder {:?}: {fault}", change.name))
}

impl Mailbox {
    /// Counts the reminders that will still fire. One that has fired stays listed until its message has finished.
    fn due_reminders(&self) -> usize {
        self.reminders.iter().filter(|reminder| reminder.due_at.is_some()).count()
    }

    /// Returns the names of the periodic reminders that last fired at a time that is now in the future.
    ///
    /// That happens after the clock has jumped backward.
    pub fn reminders_ahead(&self, now: TimestampMs) -> Result<Vec<&str>, EngineError> {
        let mut names = Vec::new();
        for reminder in &self.reminders {
            let Some((due_at, every_ms)) = reminder.due_at.zip(reminder.every_ms) else { continue };
            let previous = due_at.minus(every_ms);
            // The first time of a reminder may lie any number of periods ahead.
            let has_fired = self.reminder_origin(&reminder.name)?.is_some_and(|origin| origin.starts_at <= previous);
            if has_fired && previous.since(now) > AHEAD_MS {
                names.push(reminder.name.as_str());
            }
        }
        Ok(names)
    }

    /// Returns a warning once the actor has half of the maximum number of reminders.
    pub(super) fn reminder_warning(&self) -> Option<String> {
        (2 * self.due_reminders() >= REMINDERS_MAX).then(|| {
            format!(
                "an actor {} has {} or more reminders, and a method that exceeds {REMINDERS_MAX} will fail; \
                 keep the dates in the actor's state, and set a reminder only for the next one",
                self.address.name,
                REMINDERS_MAX / 2
            )
        })
    }

    /// Removes one reminder or all, with their timers and their waiting messages.
    pub(super) fn forget(
        &mut self,
        view: &mut View<'_>,
        context: &Context,
        name: Option<&str>,
    ) -> Result<(), Rejection> {
        let gone: Vec<_> =
            self.reminders.extract_if(.., |reminder| name.is_none_or(|name| reminder.name == name)).collect();
        for reminder in gone {
            self.set_reminder_origin(&reminder.name, None)?;
            if let Some(at) = reminder.due_at {
                view.cancel_timer(at, &self.timer_name(&reminder.name));
            }
            if let Some(execution_id) = waiting(view, &reminder) {
                cancel(view, context, execution_id, &reminder.name)?;
            }
        }
        Ok(())
    }

    /// Sets a reminder, replacing any with the same name.
    fn remind(
        &mut self,
        view: &mut View<'_>,
        context: &Context,
        sender: &Execution,
        change: &ReminderChange,
        create: CreateExecution,
    ) -> Result<(), Rejection> {
        // Compute when the reminder first fires.
        let mut due_at = match (change.at, change.after_ms, change.within_ms, change.every_ms) {
            (Some(at), None, None, None) => at.max(context.now),
            (None, Some(ms), None, None)
            | (None, None, Some(ms), None)
            | (None, None, None, Some(ms @ EVERY_MS_MIN..)) => context.now.plus(ms),
            (Some(at), None, None, Some(EVERY_MS_MIN..)) if at > context.now => at,
            (Some(at), None, None, Some(every @ EVERY_MS_MIN..)) => next_period(at, every, context.now),
            _ => {
                let fault = "set exactly one of `after`, `at`, `within` and `every`, or combine `at` with `every`; \
                             `every` must be at least 1 s";
                return Err(invalid(change, fault).into());
            }
        };

        // An existing reminder with this name may make the change needless, or pass its timing on.
        let mut message = None;
        let mut keeps_schedule = false;
        if let Some(old) = self.reminders.iter_mut().find(|old| old.name == change.name) {
            // `within` never postpones a reminder.
            if change.within_ms.is_some() && (old.due_at.is_some_and(|at| at <= due_at) || waiting(view, old).is_some())
            {
                return Ok(());
            }
            if change.every_ms.is_some() && change.every_ms == old.every_ms {
                // The period is unchanged, so keep the reminder's rhythm and its waiting message. A time that is
                // due but has not fired yet must not be skipped.
                due_at = old.due_at.filter(|old| change.at.is_none() || *old <= context.now).unwrap_or(due_at);
                message = old.message.take();
                keeps_schedule = old.due_at == Some(due_at);
            }
        }

        // Keep the origin if this change only sets the same schedule again. A restore of the store may lose such a
        // message, and the idempotency keys of the firings must be the same with and without it.
        let origin = match self.reminder_origin(&change.name)? {
            Some(origin) if keeps_schedule => origin,
            _ => ReminderOrigin::new(sender, change.at.map_or(due_at, |at| at.min(due_at)))?,
        };
        self.forget(view, context, Some(&change.name))?;
        self.set_reminder_origin(&change.name, Some(origin))?;

        let name = change.name.clone();
        let kind = create.execution_kind.to_string();
        let due_at = due_at.min(NEVER);
        FireReminder { address: self.address.clone(), name: name.clone(), create }.set(view, self, due_at)?;
        self.reminders.push(ActorReminder { name, kind, due_at: Some(due_at), every_ms: change.every_ms, message });
        Ok(())
    }
}

fn cancel(view: &mut View<'_>, context: &Context, execution_id: ExecutionId, reminder: &str) -> Result<(), Rejection> {
    let reason = format!("the reminder {reminder:?} was replaced or forgotten");
    let source = CommandSource::Custom("reminder".to_owned());
    CancelExecution { execution_id, reason, source, fence: FenceTriple::NONE, if_replays: None }
        .decide(view, context)
        .map(drop)
}

/// Returns the first `from + n * every_ms` after `now`.
fn next_period(from: TimestampMs, every_ms: u64, now: TimestampMs) -> TimestampMs {
    from.plus((now.since(from) / every_ms + 1).saturating_mul(every_ms))
}

/// Returns the reminder's message if it is still waiting in the queue.
fn waiting(view: &mut View<'_>, reminder: &ActorReminder) -> Option<ExecutionId> {
    reminder.message.filter(|id| view.find_execution(*id).is_some_and(|message| message.is_behind_in_mailbox()))
}

impl FireReminder {
    /// Sets the timer that runs this command.
    fn set(&self, view: &mut View<'_>, mailbox: &Mailbox, at: TimestampMs) -> Result<(), EngineError> {
        view.set_timer(Timer::new(at, &mailbox.timer_name(&self.name), StoredCommand::of(self)?));
        Ok(())
    }
}

impl PartitionRule for FireReminder {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let mut mailbox = open(view, &self.address);
        let stored_id = self.create.execution_id;
        let origin = mailbox.reminder_origin(&self.name)?.unwrap_or_else(|| ReminderOrigin::of_timer(stored_id));
        let Some(reminder) = mailbox.reminders.iter_mut().find(|reminder| reminder.name == self.name) else {
            return Ok(());
        };
        let Some(at) = reminder.due_at.filter(|at| *at <= now) else { return Ok(()) };

        // Derive the message's id and seed from this firing's time.
        let seed = origin.seed(&self.name, at, reminder.every_ms, &self.create)?;
        let uuid = digest(&[stored_id.uuid().as_bytes(), self.name.as_bytes(), &at.0.to_be_bytes()]);
        let execution_id = ExecutionId::from_parts(stored_id.partition(), uuid);
        let is_open = reminder.message.is_some();
        reminder.message.get_or_insert(execution_id);

        // Only a periodic reminder gets a next timer.
        reminder.due_at = reminder.every_ms.map(|every| next_period(at, every, now));
        let mut create = CreateExecution { execution_id, ..self.create.clone() };
        if let Some(next) = reminder.due_at {
            create.retry_by_default(&RetryPolicy::default())?;
            self.set(view, &mailbox, next)?;
        } else {
            mailbox.set_reminder_origin(&self.name, None)?;
        }
        mailbox.close(view, now)?;

        // Skip this firing if the previous message has not finished, so periodic messages do not pile up.
        if !is_open {
            // The message was validated when the reminder was set, so report a failure as corruption. An ordinary
            // rejection would delete the timer and lose the reminder.
            create
                .create_seeded(view, on.context, Some(seed))
                .map_err(|refused| EngineError::corruption("mailbox", "reminder", &refused.error.to_string()))?;
        }
        Ok(())
    }
}

/// Removes one reminder for an operator, and cancels its message unless that has started. Returns true if it existed.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RemoveReminder {
    /// The actor.
    pub address: MailboxAddress,
    /// The name of the reminder.
    pub name: String,
}

impl PartitionRule for RemoveReminder {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<bool, Halt> {
        let view = &mut view.view;
        let mut mailbox = open(view, &self.address);
        let Some(reminder) = mailbox.reminders.iter().find(|reminder| reminder.name == self.name) else {
            return Ok(false);
        };

        // Also cancel a first message that no worker has run: if its method is gone, it would block the actor.
        let front = reminder.message.and_then(|id| view.find_execution(id)).filter(|open| !open.is_behind_in_mailbox());
        if let Some(front) = front.filter(|front| front.attempt.is_none() || matches!(front.unhandled(), Ok(Some(_)))) {
            cancel(view, on.context, front.id, &self.name)?;
        }

        mailbox.forget(view, on.context, Some(&self.name))?;
        mailbox.close(view, on.context.now)?;
        Ok(true)
    }
}
