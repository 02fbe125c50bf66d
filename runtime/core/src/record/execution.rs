//! Defines the record of an execution, and its position in the queue.
//!
//! The record holds all that a rule needs for most decisions, including its [state](crate::state) and the current
//! attempt and lease. Optional fields are in its [`Extensions`](crate::record::Extensions).
//!
//! A queue is ordered by *rank*, lowest first. The rank is a time in milliseconds, normally that of the creation, minus
//! `RANK_PER_PRIORITY` for each level of priority. A *band* is the ranks of one priority. A fair lane replaces the time
//! with a [round](crate::record::FairRound), in which each fair key gets its share.

use super::attempt::Attempt;
use super::extensions::{Extension, Tag};
use super::extras::Extras;
use super::grant::Grant;
use super::lease::Lease;
use super::suspension::WaitsMark;
use crate::capability::CapabilitySet;
use crate::error::EngineError;
use crate::ids::{AttemptId, AttemptIndex, ExecutionId, FlowId, LaneId, LeaseEpoch, Namespace};
use crate::policy::ExecutionPolicy;
use crate::state::{AttemptState, StateVector};
use crate::tail::Tail;
use crate::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The immutable values that an execution was created with. The priority can change, so it is in [`Execution`].
#[derive(Clone, Debug, PartialEq, bincode::Encode, bincode::Decode)]
pub struct ExecutionSpec {
    /// Keeps tenants apart.
    pub namespace: Namespace,
    /// Which handler runs it.
    pub kind: Arc<str>,
    /// The creator's identity, as given by the caller.
    pub creator_identity: Arc<str>,
    /// The encoding of the payload; the engine does not interpret it.
    pub payload_encoding: Option<Arc<str>>,
    /// Retry, timeout and routing rules.
    pub policy: Option<Box<ExecutionPolicy>>,
    /// Capabilities a worker must have.
    pub requirements: CapabilitySet,
    /// When it was created.
    pub created_at: TimestampMs,
}

/// The progress that a worker has reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Progress {
    /// 0 to 100.
    pub percent: Option<u8>,
    /// Free text.
    pub message: Option<String>,
    /// When it was last said.
    pub updated_at: Option<TimestampMs>,
}

/// Why the next attempt will exist.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Pending {
    /// A retry after a failure.
    Retry {
        /// Why the attempt failed.
        reason: String,
        /// The attempt that is retried.
        previous_attempt_index: AttemptIndex,
        /// The epoch of the lease under which it failed, by which a repeated `fail` is recognised.
        lease_epoch: LeaseEpoch,
        /// The attempt that failed.
        attempt_id: AttemptId,
    },
    /// A replay of an ended execution.
    Replay {
        /// The reason given for the replay.
        reason: String,
        /// The requester of the replay.
        requested_by: String,
        /// The last attempt before, if one ever ran.
        previous_attempt_index: Option<AttemptIndex>,
    },
}

/// When the running attempt is out of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum AttemptTimeout {
    /// The attempt is running, and times out at this time.
    At(TimestampMs),
    /// The attempt is waiting, and has this many milliseconds left when it continues.
    Remaining(u64),
}

/// The location of the result.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum ResultRef {
    /// In the record.
    Inline(Vec<u8>),
    /// In a separate blob of this many bytes.
    Stored(u32),
}

/// The durable unit of work.
///
/// Each change copies the record, so its large parts are behind pointers. That does not change their encoding.
#[derive(Clone, Debug, PartialEq, bincode::Encode, bincode::Decode)]
pub struct Execution {
    /// Its identity; the partition is part of it for life.
    pub id: ExecutionId,
    /// The values given at creation, shared between versions of the record.
    pub spec: Arc<ExecutionSpec>,
    /// Caller's labels, shared between versions of the record.
    pub tags: Arc<BTreeMap<String, String>>,
    /// The queue it stands in.
    pub lane_id: LaneId,
    /// 0 to 9000, higher first.
    pub priority: i32,
    /// The state vector.
    pub(crate) vector: StateVector,
    /// The flow it belongs to.
    pub flow_id: Option<FlowId>,
    /// Details of the blocking reason.
    pub blocking_detail: Option<String>,
    /// The number of attempts so far, which is also the index of the next one.
    pub total_attempt_count: u32,
    /// The live or last attempt.
    pub attempt: Option<Arc<Attempt>>,
    /// Why the next attempt will exist.
    pub pending: Option<Pending>,
    /// The epoch of the last lease ever issued; 0 when none was.
    pub lease_epoch: LeaseEpoch,
    /// The lease while the execution is active; kept after it lapsed or was
    /// revoked, since it names who had it.
    pub lease: Option<Arc<Lease>>,
    /// When the lease was marked as lapsed.
    pub lease_expired_at: Option<TimestampMs>,
    /// When the lease was revoked.
    pub lease_revoked_at: Option<TimestampMs>,
    /// Why the lease was revoked.
    pub lease_revoke_reason: Option<String>,
    /// The *grant*, which reserves the execution for one worker's later claim.
    pub grant: Option<Box<Grant>>,
    /// Retries so far.
    pub retry_count: u32,
    /// Replays so far.
    pub replay_count: u32,
    /// Reclaims in a row. An ordinary claim and a replay reset the count.
    pub lease_reclaim_count: u32,
    /// When the vector last changed.
    pub last_transition_at: TimestampMs,
    /// When anything last changed.
    pub last_mutation_at: TimestampMs,
    /// When it was first claimed.
    pub started_at: Option<TimestampMs>,
    /// When it ended.
    pub completed_at: Option<TimestampMs>,
    /// When a delayed execution wakes.
    pub delay_until: Option<TimestampMs>,
    /// When a blocked execution was blocked.
    pub blocked_at: Option<TimestampMs>,
    /// When it expires whatever it does; kept after the end, for a replay.
    pub deadline_at: Option<TimestampMs>,
    /// When the running attempt expires.
    pub attempt_timeout: Option<AttemptTimeout>,
    /// The progress that a worker has reported.
    pub progress: Progress,
    /// Why it failed or expired.
    pub failure_reason: Option<String>,
    /// Why it was cancelled.
    pub cancellation_reason: Option<String>,
    /// The requester of the cancellation.
    pub cancelled_by: Option<String>,
    /// When a worker was last refused for its capabilities.
    pub last_capability_mismatch_at: Option<TimestampMs>,
    /// The location of the result.
    pub result: Option<ResultRef>,
    /// The encoding of the result; the engine does not interpret it.
    pub result_encoding: Option<String>,
    /// A summary of its waits, for readers of this record alone; `None` until it has waits.
    pub waits: Option<WaitsMark>,
    /// The fields that most executions lack. The encoding requires this to be the last field.
    pub extras: Tail<Extras>,
}

impl Execution {
    /// The state vector.
    pub const fn vector(&self) -> &StateVector {
        &self.vector
    }

    /// Puts the execution into another state and notes when.
    pub(crate) fn transition(&mut self, vector: StateVector, now: TimestampMs) {
        self.vector = vector;
        self.last_transition_at = now;
        self.last_mutation_at = now;
    }

    /// Records that the lease was lost. That is not a transition of the execution itself, so `last_transition_at`
    /// stays.
    pub(crate) fn transition_of_lease(&mut self, vector: StateVector, now: TimestampMs) {
        self.vector = vector;
        self.last_mutation_at = now;
    }

    /// Returns the live or last attempt for a change. Earlier versions of the record keep their copy.
    pub(crate) fn attempt_mut(&mut self) -> Option<&mut Attempt> {
        self.attempt.as_mut().map(Arc::make_mut)
    }

    /// The pointer to the live or last attempt; 0 before the first claim.
    pub fn current_attempt_index(&self) -> AttemptIndex {
        self.attempt.as_ref().map_or(AttemptIndex(0), |attempt| attempt.index)
    }

    /// The id of the live attempt, or of the last one of an ended execution.
    /// Between a failure and its retry there is none.
    pub fn current_attempt_id(&self) -> Option<AttemptId> {
        match self.vector.attempt_state() {
            AttemptState::PendingRetryAttempt | AttemptState::PendingReplayAttempt => None,
            _ => self.attempt.as_ref().map(|attempt| attempt.attempt_id),
        }
    }

    /// Returns its position in the queue, where lower goes first: by priority, and then by age.
    ///
    /// One level of priority outweighs any realistic age. An execution that was *aged*, because it has waited too long,
    /// goes before every priority.
    pub fn rank(&self) -> i64 {
        let priority = if self.is_aged() { AGED_PRIORITY } else { self.priority };
        self.ranked_at().0 - i64::from(priority) * RANK_PER_PRIORITY
    }

    /// Returns the time in its rank: its round in a fair lane, or else a time that was set, or else its creation.
    pub fn ranked_at(&self) -> TimestampMs {
        // This function cannot return an error, and ignoring an unreadable value only changes the position in the
        // queue.
        let set = || self.extension::<RanksFrom>().ok().flatten().map(|from| from.0);
        self.round().map(|round| TimestampMs(round.number)).or_else(set).unwrap_or(self.spec.created_at)
    }

    /// Makes it rank as if it had been created at this time.
    pub(crate) fn rank_from(&mut self, at: TimestampMs) -> Result<(), EngineError> {
        self.remove_extension::<RanksFrom>();
        if at == self.spec.created_at { Ok(()) } else { self.set_extension(&RanksFrom(at)) }
    }

    /// Returns true once it has had a waitpoint or a suspension.
    pub(crate) const fn has_waits(&self) -> bool {
        self.waits.is_some()
    }

    /// Returns true once an attempt has written to its output stream.
    pub(crate) fn has_stream(&self) -> bool {
        self.extras.get().is_some_and(|extras| extras.has_stream)
    }

    /// Returns the value of one of its extensions.
    pub(crate) fn extension<T: Extension>(&self) -> Result<Option<T>, EngineError> {
        self.extras.get().map_or(Ok(None), |extras| extras.extensions.get())
    }

    /// Returns the idempotency key that retention deletes together with the execution.
    pub(crate) fn held_key(&self) -> Option<super::IdempotencyKey> {
        let key = self.extras.get()?.idempotency_key.clone()?;
        Some(super::IdempotencyKey { namespace: self.spec.namespace.clone(), key })
    }

    /// Returns true if it has this extension, without decoding the value.
    pub(crate) fn has_extension<T: Extension>(&self) -> bool {
        self.extras.get().is_some_and(|extras| extras.extensions.contains::<T>())
    }

    /// Removes one of its extensions.
    pub(crate) fn remove_extension<T: Extension>(&mut self) {
        if self.has_extension::<T>() {
            self.extras.change(|extras| extras.extensions.remove::<T>());
        }
    }

    /// Sets one of its extensions.
    pub(crate) fn set_extension<T: Extension>(&mut self, value: &T) -> Result<(), EngineError> {
        let mut result = Ok(());
        self.extras.change(|extras| result = extras.extensions.set(value));
        result
    }

    /// Copies an extension from another execution, or removes it if that execution has none.
    pub(crate) fn copy_extension<T: Extension>(&mut self, from: &Self) -> Result<(), EngineError> {
        self.remove_extension::<T>();
        from.extension::<T>()?.map_or(Ok(()), |value| self.set_extension(&value))
    }

    /// Returns true if this version lacks the last attempt of `old`, because its task was given back.
    pub const fn withdraws_attempt_of(&self, old: &Self) -> bool {
        self.total_attempt_count < old.total_attempt_count
    }

    /// Returns true if it has been moved ahead of all priorities after a long wait. That lasts until its next lease.
    pub fn is_aged(&self) -> bool {
        self.extras.get().is_some_and(|extras| extras.aged_in == Some(self.lease_epoch))
    }

    /// Returns true if an ordinary claim may lease the execution at `now`: it is eligible and not granted to another
    /// worker.
    pub fn is_claimable(&self, now: TimestampMs) -> bool {
        self.vector.is_eligible() && self.live_grant(now).is_none()
    }

    /// Returns the grant, unless it has expired.
    pub fn live_grant(&self, now: TimestampMs) -> Option<&Grant> {
        self.grant.as_deref().filter(|grant| grant.is_live(now))
    }

    /// Returns the maximum number of reclaims in a row. `argument` applies only to an execution without a policy.
    pub fn reclaim_cap(&self, argument: Option<u32>) -> u32 {
        self.spec
            .policy
            .as_ref()
            .map(|policy| policy.max_reclaim_count)
            .or(argument)
            .unwrap_or(crate::policy::DEFAULT_MAX_RECLAIM_COUNT)
    }

    /// Returns the limit of replays.
    pub fn replay_cap(&self) -> u32 {
        self.spec.policy.as_ref().map_or(crate::policy::DEFAULT_MAX_REPLAY_COUNT, |policy| policy.max_replay_count)
    }

    /// When the running attempt expires, if the clock runs.
    pub const fn attempt_timeout_at(&self) -> Option<TimestampMs> {
        match self.attempt_timeout {
            Some(AttemptTimeout::At(at)) => Some(at),
            _ => None,
        }
    }
}

/// The time that replaces the creation time in an execution's rank.
#[derive(bincode::Encode, bincode::Decode)]
struct RanksFrom(TimestampMs);

impl Extension for RanksFrom {
    const TAG: u16 = Tag::RanksFrom as u16;
}

/// The highest priority; the lowest is 0.
pub const PRIORITY_MAX: i32 = 9000;

/// The distance between adjacent priorities in the eligible order.
pub const RANK_PER_PRIORITY: i64 = 1_000_000_000_000;

/// Returns the band of a rank. Ranks of one priority share a band, and a lower band goes first.
pub const fn band(rank: i64) -> i64 {
    // The time in a rank is not a multiple of the distance, so round to the nearest multiple.
    rank.saturating_add(RANK_PER_PRIORITY / 2).div_euclid(RANK_PER_PRIORITY)
}

/// Returns the last rank in the band of a rank.
pub const fn last_of_band(rank: i64) -> i64 {
    band(rank) * RANK_PER_PRIORITY + RANK_PER_PRIORITY / 2 - 1
}

/// The priority at which an aged execution ranks, which is above every real one.
const AGED_PRIORITY: i32 = PRIORITY_MAX + 1;
