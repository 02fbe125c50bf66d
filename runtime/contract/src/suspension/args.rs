//! Arguments of the operations on suspensions, signals and keys.

use leasehold_core::command::{FenceTriple, Suspend};
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::{AttemptIndex, ExecutionId, SuspensionId, WaitpointId};
use leasehold_core::record::{Requester, ResumePolicy, SuspensionReason, TimeoutBehavior};
use leasehold_core::suspension::note::{Note, Notification};
use leasehold_core::suspension::{ResumeCondition, WaitpointBinding};
use leasehold_core::time::TimestampMs;
use leasehold_core::token::SecretHex;

/// The default time for which a replaced key still verifies tokens: one day.
pub const DEFAULT_HMAC_GRACE_MS: u64 = 86_400_000;

/// Arguments of `suspend` and `suspend_by_triple`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SuspendArgs {
    /// Minted by the caller.
    pub suspension_id: SuspensionId,
    /// The primary waitpoint, then the others.
    pub waitpoints: Vec<WaitpointBinding>,
    /// The condition that resumes a suspended execution.
    pub resume_condition: ResumeCondition,
    /// The options for resuming the execution.
    pub resume_policy: ResumePolicy,
    /// The kind of event that the execution waits for.
    pub reason_code: SuspensionReason,
    /// The party that requested the suspension.
    pub requested_by: Requester,
    /// The deadline.
    pub timeout_at: Option<TimestampMs>,
    /// The action taken when the suspension times out.
    pub timeout_behavior: TimeoutBehavior,
    /// The worker's pointer, subject and options.
    pub note: Note,
    /// The caller's clock. Only judges whether the deadline is long past and
    /// how long the key is remembered.
    pub now: TimestampMs,
    /// Makes a repeat answer what the first call answered.
    pub idempotency_key: Option<String>,
}

impl SuspendArgs {
    /// A suspension at one waitpoint without a deadline, asked for by the
    /// worker. What the deadline would do is to fail the execution.
    pub fn new(
        suspension_id: SuspensionId,
        waitpoint: WaitpointBinding,
        resume_condition: ResumeCondition,
        reason_code: SuspensionReason,
        now: TimestampMs,
    ) -> Self {
        Self {
            suspension_id,
            waitpoints: vec![waitpoint],
            resume_condition,
            resume_policy: ResumePolicy::default(),
            reason_code,
            requested_by: Requester::Worker,
            timeout_at: None,
            timeout_behavior: TimeoutBehavior::Fail,
            note: Note::default(),
            now,
            idempotency_key: None,
        }
    }

    /// Sets a deadline and what it does.
    #[must_use]
    pub fn with_timeout(mut self, at: TimestampMs, behavior: TimeoutBehavior) -> Self {
        self.timeout_at = Some(at);
        self.timeout_behavior = behavior;
        self
    }

    /// Sets the text by which the worker recognises the wait.
    #[must_use]
    pub fn with_continuation_metadata_pointer(mut self, pointer: impl Into<String>) -> Self {
        self.note.pointer = Some(pointer.into());
        self
    }

    /// Tells approvers what they decide, in at most 4,096 bytes.
    #[must_use]
    pub fn with_subject(mut self, subject: &str) -> Self {
        self.note.subject = Some(subject.to_owned());
        self
    }

    /// Ends a quorum once so many have voted `rejected` that it cannot be reached.
    ///
    /// The suspension then closes as resumed, with neither `satisfied_at` nor a trigger.
    #[must_use]
    pub const fn until_rejected(mut self) -> Self {
        self.note.until_rejected = true;
        self
    }

    /// Makes this one of the two calls between which the worker notifies the senders of signals.
    #[must_use]
    pub const fn with_notification(mut self, notification: Notification) -> Self {
        self.note.notification = Some(notification);
        self
    }

    /// Marks the wait as a step of a workflow, so that a retry keeps it.
    #[must_use]
    pub const fn for_step(mut self) -> Self {
        self.note.is_step = true;
        self
    }

    /// Makes a repeat answer what the first call answered.
    #[must_use]
    pub fn with_idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Adds a waitpoint.
    #[must_use]
    pub fn with_waitpoint(mut self, waitpoint: WaitpointBinding) -> Self {
        self.waitpoints.push(waitpoint);
        self
    }

    /// The command, with what proves the lease. Kind and attempt are those of
    /// the caller's handle, if it has one.
    pub fn into_command(
        self,
        execution_id: ExecutionId,
        fence: FenceTriple,
        handle: Option<(HandleKind, AttemptIndex)>,
    ) -> Suspend {
        Suspend {
            execution_id,
            fence,
            handle_kind: handle.map(|(kind, _)| kind),
            attempt_index: handle.map(|(_, index)| index),
            suspension_id: self.suspension_id,
            waitpoints: self.waitpoints,
            resume_condition: self.resume_condition,
            resume_policy: self.resume_policy,
            reason_code: self.reason_code,
            requested_by: self.requested_by,
            timeout_at: self.timeout_at,
            timeout_behavior: self.timeout_behavior,
            note: self.note,
            now: self.now,
            idempotency_key: self.idempotency_key,
        }
    }
}

/// Arguments of `list_pending_waitpoints`.
#[derive(Clone, Debug)]
pub struct ListPendingWaitpoints {
    /// The execution whose waitpoints are listed.
    pub execution_id: ExecutionId,
    /// The last one seen.
    pub after: Option<WaitpointId>,
    /// At most so many; 100 when absent, kept between 1 and 1000.
    pub limit: Option<usize>,
}

/// Arguments of `seed_waitpoint_hmac_secret`.
///
/// Refused with `invalid_input` (`secret_hex must be 64 hex characters
/// (256-bit secret)`, `kid must be non-empty`, or another key is current) and
/// `invalid_kid`.
#[derive(Clone, Debug)]
pub struct SeedHmacSecret {
    /// The key's id.
    pub kid: String,
    /// 64 hexadecimal digits.
    pub secret_hex: SecretHex,
}

/// Arguments of `rotate_waitpoint_hmac_secret_all`.
///
/// A partition refuses with `invalid_kid`, `invalid_secret_hex`,
/// `invalid_grace_ms` and `rotation_conflict`.
#[derive(Clone, Debug)]
pub struct RotateHmacSecret {
    /// The id of the key that becomes current.
    pub new_kid: String,
    /// An even number of hexadecimal digits.
    pub new_secret_hex: SecretHex,
    /// The time for which the previous key still verifies tokens; up to 2^53-1.
    pub grace_ms: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::suspension::SignalMatcher;
    use uuid::Uuid;

    fn waitpoint(number: u128) -> WaitpointBinding {
        WaitpointBinding::Fresh { waitpoint_id: Uuid::from_u128(number).into(), waitpoint_key: format!("k{number}") }
    }

    fn plain() -> SuspendArgs {
        let condition = ResumeCondition::Single { waitpoint_key: "k1".into(), matcher: SignalMatcher::Wildcard };
        let reason = SuspensionReason::WaitingForSignal;
        SuspendArgs::new(Uuid::from_u128(9).into(), waitpoint(1), condition, reason, TimestampMs(5))
    }

    #[test]
    fn without_more_a_worker_waits_at_one_waitpoint_for_ever() {
        let args = plain();
        assert_eq!(args.waitpoints, [waitpoint(1)]);
        assert_eq!((args.requested_by, args.timeout_at), (Requester::Worker, None));
        assert_eq!(args.timeout_behavior, TimeoutBehavior::Fail);
        assert_eq!(args.resume_policy, ResumePolicy::default());
        assert_eq!((args.note.pointer, args.idempotency_key), (None, None));
    }

    #[test]
    fn every_addition_reaches_the_command() {
        let execution_id = ExecutionId::from_parts(3, Uuid::from_u128(7));
        let command = SuspendArgs { requested_by: Requester::Operator, ..plain() }
            .with_timeout(TimestampMs(50), TimeoutBehavior::Escalate)
            .with_continuation_metadata_pointer("step-2")
            .with_idempotency_key("once")
            .with_waitpoint(waitpoint(2))
            .into_command(execution_id, FenceTriple::default(), Some((HandleKind::Resumed, AttemptIndex(4))));
        assert_eq!(command.execution_id, execution_id);
        assert_eq!((command.handle_kind, command.attempt_index), (Some(HandleKind::Resumed), Some(AttemptIndex(4))));
        assert_eq!(command.waitpoints, [waitpoint(1), waitpoint(2)]);
        assert_eq!((command.timeout_at, command.timeout_behavior), (Some(TimestampMs(50)), TimeoutBehavior::Escalate));
        assert_eq!(command.requested_by, Requester::Operator);
        assert_eq!(command.note.pointer.as_deref(), Some("step-2"));
        assert_eq!(command.idempotency_key.as_deref(), Some("once"));
    }
}
