//! Defines what an execution stores, as extensions (optional fields), if it is a message in a
//! [mailbox](crate::mailbox).
//!
//! Actors that ask each other can deadlock, which the engine detects by sending a probe along the waits. The running
//! message can then yield: it runs its undos, lets the blocked asks go first, and runs again.
//!
//! A message is *brief* if it calls an actor and has no journal. Such messages can be very numerous, so they log fewer
//! events and are deleted sooner.
//!
//! An [ask](crate::mailbox) is *patient* if it has the long retry policy `patient_retries`. It then gets a few retries
//! as the first message of the mailbox, and afterwards leaves the mailbox between retries, so that it does not block
//! the actor.

use super::{DEADLOCK, FRONT_RETRIES, MailboxAddress, OnFailure, REJECTED, STATE_CHANGED};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::policy::{Backoff, RetryPolicy};
use crate::record::{Execution, Extension, Pending, Tag};
use crate::state::{PublicState, TerminalOutcome};
use crate::steps::NEVER;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};

/// The time for which a completed brief message is kept.
const BRIEF_MS: u64 = 3_600_000;

/// The reason that is stored with the replay by which a message runs again after a yield.
pub(crate) const YIELDED: &str = "it has yielded in a deadlock";

/// The link from a message to its mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Message {
    /// The mailbox.
    pub address: MailboxAddress,
    /// True if it calls a method of an actor.
    pub is_actor: bool,
    /// The effect of its failure.
    pub on_failure: OnFailure,
    /// The page of the queue to which it was added, while it is queued. It may have moved into `Mailbox::first` since.
    pub page: Option<u64>,
    /// True if it joined ahead of the waiting messages.
    pub(crate) has_cut_in: bool,
    /// The version of the actor's state that its finished steps saw, or 0 if there was no state. It is set when the
    /// message fails or yields, so that a replay can detect a change.
    pub(crate) version: Option<u128>,
    /// The time until which its idempotency key is valid.
    pub(crate) key_until: Option<TimestampMs>,
}

impl Extension for Message {
    const TAG: u16 = Tag::Message as u16;
}

/// Marks an execution whose last replay reuses finished steps, including those of its children, although an actor's
/// state has changed.
#[derive(Encode, Decode)]
pub(crate) struct KeepsSteps;

impl Extension for KeepsSteps {
    const TAG: u16 = Tag::KeepsSteps as u16;
}

/// The time that a message's method sees as `now`, if that is earlier than the start of its attempt. A method that runs
/// again after a crash thus sees the same time.
#[derive(Encode, Decode)]
pub(crate) struct MessageTime(pub TimestampMs);

impl Extension for MessageTime {
    const TAG: u16 = Tag::MessageTime as u16;
}

/// The bookkeeping with which the first message of a mailbox yields in a deadlock.
#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
pub(crate) struct Yields {
    /// The waiting asks that a deadlock probe has found on its path. They run first after the yield.
    pub asks: Vec<ExecutionId>,
    /// True if a child has failed with a deadlock since the last yield. Without this flag, the stored error of an
    /// earlier deadlock would make the message yield for ever.
    pub has_deadlock: bool,
    /// The length of the journal at the last yield.
    pub length: u64,
    /// True if the journal up to `length` has the result of a step that ran user code and is not undone.
    pub keeps_result: bool,
    /// The number of yields, which do not count toward the replay limit.
    pub count: u32,
    /// The number of consecutive yields that let no ask pass.
    pub futile: u32,
}

impl Extension for Yields {
    const TAG: u16 = Tag::Yields as u16;
}

/// Marks a message from a step that repeats the idempotency key of an earlier message. It gets that message's outcome
/// without running.
#[derive(Encode, Decode)]
pub(crate) struct RepeatOf(pub ExecutionId);

impl Extension for RepeatOf {
    const TAG: u16 = Tag::RepeatOf as u16;
}

/// Returns the retry policy of work that nobody waits for. It lasts about a day, which leaves time to deploy a fix.
pub(crate) const fn patient_retries() -> RetryPolicy {
    let backoff =
        Backoff::Exponential { initial_delay_ms: 1000, max_delay_ms: 600_000, multiplier: 2.0, jitter: false };
    RetryPolicy { max_retries: 150, backoff, retryable_categories: Vec::new() }
}

/// Returns true if a failure of this category lets the next message run, whatever `on_failure` says.
pub fn is_rejection(category: &str) -> bool {
    category.starts_with(REJECTED) || matches!(category, DEADLOCK | STATE_CHANGED)
}

impl Execution {
    /// Returns the link to its mailbox, if it is a message.
    pub fn message(&self) -> Result<Option<Message>, EngineError> {
        self.extension()
    }

    /// Returns true if it belongs to a mailbox.
    pub fn is_message(&self) -> bool {
        self.has_extension::<Message>()
    }

    /// Returns true if it waits for earlier messages, or for the end of a pause.
    pub fn is_behind_in_mailbox(&self) -> bool {
        self.is_message() && self.vector().public_state() == PublicState::WaitingChildren
    }

    /// Returns true if its last replay keeps the finished steps of its children, although an actor's state has changed.
    pub fn keeps_steps(&self) -> bool {
        self.has_extension::<KeepsSteps>()
    }

    /// Returns true if it has failed by a rejection.
    pub fn is_rejected(&self) -> bool {
        self.failed_as().is_some_and(is_rejection)
    }

    /// Returns true if it has failed by a deadlock.
    pub(crate) fn is_deadlocked(&self) -> bool {
        self.failed_as() == Some(DEADLOCK)
    }

    /// Returns true if a deadlock has made the message fail: either it could not yield, or the state changed during its
    /// yield, so that the stored steps of one of its asks no longer apply.
    pub(crate) fn is_stopped_by_cycle(&self) -> bool {
        self.is_deadlocked() || (self.failed_as() == Some(STATE_CHANGED) && self.yields().count > 0)
    }

    /// Returns the category of its failure, if it has failed.
    fn failed_as(&self) -> Option<&str> {
        let attempt = self.attempt.as_ref().filter(|_| self.vector().terminal_outcome() == TerminalOutcome::Failed);
        attempt?.failure_category.as_deref()
    }

    /// Returns its record of yields. An unreadable one counts as empty, so a deadlock then pauses the mailbox.
    pub(crate) fn yields(&self) -> Yields {
        self.extension().ok().flatten().unwrap_or_default()
    }

    /// Returns the replays that count against its limit.
    pub(crate) fn counted_replays(&self) -> u32 {
        self.replay_count.saturating_sub(self.yields().count)
    }

    /// Returns true if it has failed by a deadlock, and runs again once it has unwound.
    pub(crate) fn must_yield(&self) -> bool {
        self.is_deadlocked() && self.yields().has_deadlock
    }

    /// Returns true once the execution has ended, unless it is about to run again after a deadlock. Callers that wait
    /// for a result use this test.
    pub fn has_ended_for_good(&self) -> bool {
        self.vector().is_terminal() && !self.must_yield()
    }

    /// Returns true if a patient ask has used up its retries at the front, so that it leaves the mailbox until each
    /// further retry.
    pub fn retries_outside(&self) -> bool {
        self.retry_count > FRONT_RETRIES && self.is_patient_ask()
    }

    /// Returns true for a patient ask that would have to leave the mailbox before its next retry, but has stored steps.
    ///
    /// Those steps saw a state that other messages could change meanwhile, so the ask is not retried.
    pub(crate) fn has_no_retry_left(&self) -> bool {
        let has_steps = || matches!(self.journal(), Ok(Some(journal)) if journal.has_steps);
        self.retry_count >= FRONT_RETRIES && self.is_patient_ask() && has_steps()
    }

    /// Returns true for a patient ask. An ask is recognised by `OnFailure::Skip`, which is its default.
    fn is_patient_ask(&self) -> bool {
        let retries = self.spec.policy.as_ref().and_then(|policy| policy.retry_policy.as_ref());
        retries == Some(&patient_retries())
            && matches!(self.message(), Ok(Some(message)) if message.is_actor && message.on_failure == OnFailure::Skip)
    }

    /// Returns true from a yield until its next run.
    pub fn has_yielded(&self) -> bool {
        matches!(&self.pending, Some(Pending::Replay { reason, .. }) if reason == YIELDED)
    }

    /// Returns true if the engine may finish it without running it: it repeats an earlier message, or its steps may be
    /// outdated after a yield.
    pub fn may_end_unrun(&self) -> bool {
        // For any other replay, the replay command checks the steps itself.
        let is_bound = || matches!(self.message(), Ok(Some(message)) if message.version.is_some());
        self.has_extension::<RepeatOf>() || (self.has_yielded() && is_bound())
    }

    /// Returns true for an actor's message without a journal. There may be very many, so they leave little history.
    pub fn is_brief(&self) -> bool {
        self.brief().is_some()
    }

    /// Returns the link to its mailbox if it is brief. An unreadable link counts as none, which only keeps more
    /// history.
    fn brief(&self) -> Option<Message> {
        self.message().unwrap_or_default().filter(|message| message.is_actor && !self.has_journal())
    }

    /// Returns the time at which retention may delete a completed brief message: after an hour, or when its idempotency
    /// key expires if that is later.
    pub fn brief_until(&self) -> Option<TimestampMs> {
        let ended_at = self.ended_at().filter(|_| !self.is_lost())?;
        self.brief()?.key_until.max(Some(ended_at.plus(BRIEF_MS))).filter(|until| *until < NEVER)
    }
}
