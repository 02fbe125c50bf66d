//! Builds the part of a claimed task that an actor's worker needs: the actor's state, and the later messages that may
//! run under the same lease as the claimed one. These [followers](crate::mailbox) let a busy actor finish many messages
//! in one commit.

use super::{ActorSnapshot, ActorState, Mailbox, MessageTime, OnFailure, RepeatOf};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::flow::Beneath;
use crate::record::{BlobKey, BlobKind, Execution, RecordKind};
use crate::state::AttemptLifecycle;
use crate::steps::JsonText;
use crate::time::TimestampMs;
use crate::view::{Need, Source, View};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The most bytes of the followers of one task.
const FOLLOWER_BYTES_MAX: usize = 1 << 20;

/// A message queued after the claimed one. It has no lease of its own, and can be finished in the same call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Follower {
    /// The message.
    pub execution_id: ExecutionId,
    /// `NAME.METHOD`.
    pub execution_kind: String,
    /// The argument; `null` without one.
    #[schema(value_type = Value)]
    pub payload: JsonText,
    /// The time at which it was stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent_at: Option<TimestampMs>,
}

/// The part of a task that concerns its mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ActorTask {
    /// The name of the mailbox.
    pub name: String,
    /// Its key.
    pub key: String,
    /// True for a plain task in a mailbox. It has no state, and ends as any task does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ordered: bool,
    /// The effect of its failure.
    pub on_failure: OnFailure,
    /// The server's time when the message first ran. It changes only if a worker reports a failure before any step.
    pub now: TimestampMs,
    /// The time at which the message was stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent_at: Option<TimestampMs>,
    /// The actor's state.
    pub stored: ActorSnapshot,
    /// The next messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub followers: Vec<Follower>,
    /// True if another message is queued after these. A poll in the same batch as `finish_messages` receives it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_next: bool,
}

impl ActorTask {
    /// Returns the mailbox's part of the task for a claimed message, without followers. Returns `None` if the execution
    /// is not a message.
    pub fn alone(execution: &Execution, stored: ActorSnapshot) -> Result<Option<Self>, EngineError> {
        let now = time_of(execution)?;
        Ok(execution.message()?.map(|message| Self {
            name: message.address.name,
            key: message.address.key,
            ordered: !message.is_actor,
            on_failure: message.on_failure,
            now,
            sent_at: Some(execution.spec.created_at),
            stored,
            followers: Vec::new(),
            has_next: false,
        }))
    }

    /// Returns the mailbox's part of the task, with followers, for a message that `claim` has just leased. That rule
    /// has already loaded all the records that this reads from `memory`.
    pub fn of(execution: &Execution, memory: &dyn Source) -> Result<Option<Self>, EngineError> {
        if execution.is_message() { read_task(&mut View::new(memory), execution) } else { Ok(None) }
    }

    /// Estimates the bytes of the state and the followers.
    pub fn size(&self) -> usize {
        let values = self.followers.iter().map(|follower| &follower.payload).chain(&self.stored.state);
        values.map(|value| 200 + value.bytes().len()).sum()
    }
}

/// Returns the value of `ActorTask::now` for a message.
fn time_of(execution: &Execution) -> Result<TimestampMs, EngineError> {
    let started_at = execution.attempt.as_ref().map_or(execution.last_transition_at, |attempt| attempt.started_at);
    Ok(execution.extension()?.map_or(started_at, |MessageTime(at)| at))
}

/// Carries a message's `now` over to its next attempt, unless the last attempt certainly had no effect: its worker
/// reported a failure before any step.
pub(crate) fn keep_time(next: &mut Execution) -> Result<(), EngineError> {
    let is_method = next.message()?.is_some_and(|message| message.is_actor);
    let Some(last) = next.attempt.as_ref().filter(|_| is_method) else { return Ok(()) };
    let is_cut_off = matches!(last.failure_reason.as_deref(), Some("attempt_timeout" | "execution_deadline"));
    let is_reported = last.lifecycle == AttemptLifecycle::EndedFailure && !is_cut_off;
    if is_reported && !next.journal()?.is_some_and(|journal| journal.has_steps) {
        next.remove_extension::<MessageTime>();
        return Ok(());
    }
    next.set_extension(&MessageTime(time_of(next)?))
}

/// Returns true if `next` may run under the lease of `front`. It must need nothing that only its own claim would
/// provide or check, such as another lane, a limit or a start deadline.
pub(crate) fn may_follow(mailbox: &Mailbox, front: &Execution, next: &Execution, now: TimestampMs) -> bool {
    mailbox.pause.is_none()
        && !front.has_journal()
        && next.is_behind_in_mailbox()
        && next.is_brief()
        && (&next.lane_id, &next.spec.requirements) == (&front.lane_id, &front.spec.requirements)
        // `Beneath` is a saved hold or delay, and `RepeatOf` marks a duplicate that must not run.
        && !next.has_extension::<Beneath>()
        && !next.has_extension::<RepeatOf>()
        && next.budget_ids().is_empty()
        && next.quota_policy_id().is_none()
        && next.deadline_at.is_none_or(|at| now < at)
        && next.start_by().is_none()
        && next.attempt.is_none()
        && mailbox.reminders.iter().all(|reminder| reminder.message != Some(next.id))
}

/// Reads the actor's state and the followers for a claimed message. Returns `None` for any other execution.
pub(crate) fn read_task(view: &mut View<'_>, front: &Execution) -> Result<Option<ActorTask>, EngineError> {
    let Some(message) = front.message()?.filter(|message| message.is_actor) else {
        return ActorTask::alone(front, ActorSnapshot::default());
    };
    let state = view.named::<ActorState>(&message.address.record_key(RecordKind::ActorState));
    let mailbox = view.named::<Mailbox>(&message.address.record_key(RecordKind::Mailbox));
    let count = mailbox.as_ref().map_or(0, |mailbox| mailbox.count);

    // Only the first attempt has followers, because one of them may have crashed the previous worker.
    let mailbox = mailbox.filter(|_| front.total_attempt_count == 1);
    let followers = mailbox.map_or_default(|mailbox| followers(view, &mailbox, front));
    let has_next = count > 1 + followers.len() as u64;
    let task = ActorTask::alone(front, ActorSnapshot::of(state.as_deref()))?;
    Ok(task.map(|task| ActorTask { followers, has_next, ..task }))
}

/// Returns the messages after the front, up to the first one that cannot follow or does not fit.
fn followers(view: &mut View<'_>, mailbox: &Mailbox, front: &Execution) -> Vec<Follower> {
    let ids = mailbox.first.iter().copied().skip(1).take(mailbox.batch.map_or(0, |(_, count)| count.into()));
    let payload_of = |id: ExecutionId| BlobKey { execution: id.uuid(), kind: BlobKind::Payload };
    // Request all of them now, so that one load fetches whatever is not in memory.
    view.expect(ids.clone().flat_map(|id| [Need::execution(id), Need::Blob(payload_of(id))]));

    // `room` is the number of payload bytes that still fit. The front's last transition is its claim, so that is "now".
    let mut room = FOLLOWER_BYTES_MAX;
    let follower = |execution_id| {
        let next = view.find_execution(execution_id)?;
        let bytes = view.blob(payload_of(execution_id))?;
        room = room.checked_sub(bytes.len()).filter(|_| may_follow(mailbox, front, &next, front.last_transition_at))?;
        let payload = JsonText::new(if bytes.is_empty() { Bytes::from_static(b"null") } else { bytes })?;
        let sent_at = Some(next.spec.created_at);
        Some(Follower { execution_id, execution_kind: next.spec.kind.to_string(), payload, sent_at })
    };
    ids.map_while(follower).collect()
}
