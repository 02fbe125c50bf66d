//! Defines the record of a suspension, in which an execution waits for signals without a lease.
//!
//! Signals arrive at waitpoints, each of which is protected by a token. A suspension binds one or more waitpoints, and
//! has a condition over their signals. `Waits` is the record that holds an execution's latest suspension and lists its
//! open waitpoints.

use super::signal::SignalKey;
use crate::ids::{AttemptIndex, ExecutionId, SignalId, SuspensionId, WaitpointId};
use crate::state::{SuspendedFor, wire_enum};
use crate::suspension::note::Note;
use crate::suspension::{Progress, ResumeCondition};
use crate::time::TimestampMs;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// Why an execution is suspended, as its worker says.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode, serde::Serialize, serde::Deserialize)]
pub enum SuspensionReason {
    /// It needs a signal.
    WaitingForSignal,
    /// It needs an approval.
    WaitingForApproval,
    /// It needs a callback.
    WaitingForCallback,
    /// It needs a tool's result.
    WaitingForToolResult,
    /// An operator shall look at it.
    WaitingForOperatorReview,
    /// Somebody paused it.
    ManualPause,
    /// A policy paused it.
    PausedByPolicy,
    /// A budget paused it.
    PausedByBudget,
    /// A step of its work ends here.
    StepBoundary,
    /// Anything else, in the caller's words.
    Other(String),
}

impl SuspensionReason {
    /// All variants except `Other`.
    const NAMED: [Self; 9] = [
        Self::WaitingForSignal,
        Self::WaitingForApproval,
        Self::WaitingForCallback,
        Self::WaitingForToolResult,
        Self::WaitingForOperatorReview,
        Self::ManualPause,
        Self::PausedByPolicy,
        Self::PausedByBudget,
        Self::StepBoundary,
    ];

    /// The wire spelling.
    pub fn as_str(&self) -> &str {
        match self {
            Self::WaitingForSignal => "waiting_for_signal",
            Self::WaitingForApproval => "waiting_for_approval",
            Self::WaitingForCallback => "waiting_for_callback",
            Self::WaitingForToolResult => "waiting_for_tool_result",
            Self::WaitingForOperatorReview => "waiting_for_operator_review",
            Self::ManualPause => "manual_pause",
            Self::PausedByPolicy => "paused_by_policy",
            Self::PausedByBudget => "paused_by_budget",
            Self::StepBoundary => "step_boundary",
            Self::Other(text) => text,
        }
    }

    /// Reads the wire spelling; other texts are kept as they are.
    pub fn parse(text: &str) -> Self {
        Self::NAMED.into_iter().find(|reason| reason.as_str() == text).unwrap_or_else(|| Self::Other(text.to_owned()))
    }

    /// Returns the reason that the state vector shows during the suspension.
    pub const fn suspended_for(&self) -> SuspendedFor {
        match self {
            Self::WaitingForSignal | Self::StepBoundary | Self::Other(_) => SuspendedFor::Signal,
            Self::WaitingForApproval => SuspendedFor::Approval,
            Self::WaitingForCallback => SuspendedFor::Callback,
            Self::WaitingForToolResult => SuspendedFor::ToolResult,
            Self::WaitingForOperatorReview | Self::ManualPause => SuspendedFor::Operator,
            Self::PausedByPolicy => SuspendedFor::Policy,
            Self::PausedByBudget => SuspendedFor::Budget,
        }
    }
}

impl fmt::Display for SuspensionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

wire_enum!(
    /// The party that requested the suspension.
    Requester {
        /// The worker.
        Worker = "worker",
        /// An operator.
        Operator = "operator",
        /// A policy.
        Policy = "policy",
        /// A timeout.
        SystemTimeoutPolicy = "system_timeout_policy",
    }
);

wire_enum!(
    /// The action taken when the suspension times out.
    ///
    /// `fail`, `cancel` and `expire` finish the execution without a retry. `fail` is the default over HTTP, and the
    /// Python and TypeScript SDKs resume by default.
    TimeoutBehavior {
        /// It fails.
        Fail = "fail",
        /// It is cancelled.
        Cancel = "cancel",
        /// It expires.
        Expire = "expire",
        /// It continues, with a signal that says so.
        AutoResumeWithTimeoutSignal = "auto_resume_with_timeout_signal",
        /// It stays suspended without a timeout, and is listed as the finding `needs_review`, which raises no alert.
        /// Votes and signals still count. `leasehold resume` ends the wait without them, so it is not approved.
        Escalate = "escalate",
    }
);

impl TimeoutBehavior {
    /// Reads what a caller wrote: the wire spelling, or `auto_resume`.
    pub fn read(text: &str) -> Option<Self> {
        if text == "auto_resume" { Some(Self::AutoResumeWithTimeoutSignal) } else { Self::parse(text) }
    }
}

wire_enum!(
    /// The trigger that resumed the execution regardless of its condition.
    ResumeTrigger {
        /// Somebody on behalf of a signal.
        Signal = "signal",
        /// An operator.
        Operator = "operator",
        /// A rule of the engine.
        AutoResume = "auto_resume",
    }
);

wire_enum!(
    /// The state that a resumed execution enters.
    ResumeTarget {
        /// Into the queue.
        Runnable = "runnable",
    }
);

wire_enum!(
    /// Why a suspension or a waitpoint was closed.
    CloseReason {
        /// The execution continues.
        Resumed = "resumed",
        /// The deadline failed it.
        TimedOutFail = "timed_out_fail",
        /// The deadline cancelled it.
        TimedOutCancel = "timed_out_cancel",
        /// The deadline expired it.
        TimedOutExpire = "timed_out_expire",
        /// The deadline resumed it.
        TimedOutAutoResume = "timed_out_auto_resume",
        /// The execution was cancelled or skipped.
        Cancelled = "cancelled",
        /// The execution ran into its deadline.
        ExecutionDeadline = "expired:execution_deadline",
        /// The attempt ran into its timeout.
        AttemptTimeout = "expired:attempt_timeout",
        /// A pending waitpoint was never used and ran out.
        NeverCommitted = "never_committed",
        /// A pending waitpoint was given up.
        ProactiveClose = "proactive_close",
    }
);

/// The options for resuming the execution. Only the delay has an effect; the rest is kept and given back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, bincode::Encode, bincode::Decode, utoipa::ToSchema)]
#[serde(default)]
pub struct ResumePolicy {
    /// The state that a resumed execution enters.
    pub resume_target: ResumeTarget,
    /// Kept for the caller.
    pub consume_matched_signals: bool,
    /// Kept for the caller.
    pub retain_signal_buffer_until_closed: bool,
    /// The delay before the execution may be claimed, unless the resuming signal sets one.
    pub resume_delay_ms: Option<u64>,
    /// Kept for the caller.
    pub close_waitpoint_on_resume: bool,
}

impl Default for ResumePolicy {
    fn default() -> Self {
        Self {
            resume_target: ResumeTarget::Runnable,
            consume_matched_signals: true,
            retain_signal_buffer_until_closed: false,
            resume_delay_ms: None,
            close_waitpoint_on_resume: true,
        }
    }
}

/// A waitpoint of a suspension.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct BoundWaitpoint {
    /// The id of the waitpoint.
    pub waitpoint_id: WaitpointId,
    /// The key by which conditions refer to the waitpoint.
    pub waitpoint_key: Arc<str>,
}

/// When a suspension is out of time, and what happens then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode, serde::Serialize, serde::Deserialize)]
pub struct SuspensionTimeout {
    /// The time at which the suspension times out.
    pub at: TimestampMs,
    /// The action taken when the suspension times out.
    pub behavior: TimeoutBehavior,
}

/// Counts of the signals that a pending waitpoint buffered before the suspension.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct BufferedSummary {
    /// All of them.
    pub signals: u32,
    /// Those that matched.
    pub matched: u32,
}

/// The time and cause of a suspension's end.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Closed {
    /// The time of the close.
    pub at: TimestampMs,
    /// The cause of the close.
    pub reason: CloseReason,
    /// The signal that satisfied the condition.
    pub closer_signal_id: Option<SignalId>,
    /// The signal that the engine added to report the timeout, if the timeout resumed the execution.
    pub timeout_signal_id: Option<SignalId>,
    /// The trigger that resumed the execution regardless of its condition.
    pub resume_trigger: Option<ResumeTrigger>,
}

/// One pause of an execution.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Suspension {
    /// Its identity.
    pub suspension_id: SuspensionId,
    /// The attempt that is paused.
    pub attempt_index: AttemptIndex,
    /// The primary waitpoint, then the others.
    pub waitpoints: Vec<BoundWaitpoint>,
    /// The kind of event that the execution waits for.
    pub reason: SuspensionReason,
    /// The party that requested the suspension.
    pub requested_by: Requester,
    /// Since when.
    pub created_at: TimestampMs,
    /// Its deadline.
    pub timeout: Option<SuspensionTimeout>,
    /// The condition that resumes a suspended execution.
    pub condition: Arc<ResumeCondition>,
    /// The progress towards the condition.
    pub progress: Progress,
    /// The options for resuming the execution.
    pub policy: Arc<ResumePolicy>,
    /// The data that the worker has left with the suspension: its own reference, the text for approvers, and options.
    pub note: Arc<Note>,
    /// Counts of the signals that a pending waitpoint buffered before the suspension.
    pub buffered: BufferedSummary,
    /// The last signal that did not resume it.
    pub last_signal_at: Option<TimestampMs>,
    /// When the condition was satisfied.
    pub satisfied_at: Option<TimestampMs>,
    /// The end of the suspension; `None` while it is open.
    pub closed: Option<Closed>,
}

impl Suspension {
    /// Returns true if the suspension has not ended.
    pub const fn is_open(&self) -> bool {
        self.closed.is_none()
    }

    /// Returns true while the worker is still announcing this wait, for example by an email to an approver. It keeps
    /// its lease for that, so the execution is not suspended yet.
    pub(crate) fn is_notifying(&self) -> bool {
        self.note.notification.is_some()
    }

    /// Returns the timeout if it may act. During a notification only `escalate` may, since it leaves the wait open.
    pub(crate) fn armed_timeout(&self) -> Option<SuspensionTimeout> {
        self.timeout.filter(|timeout| timeout.behavior == TimeoutBehavior::Escalate || !self.is_notifying())
    }

    /// The first of its waitpoints.
    pub fn primary(&self) -> Option<&BoundWaitpoint> {
        self.waitpoints.first()
    }

    /// Returns the signals that a resumed worker receives: those that counted toward the condition, in order, and then
    /// the timeout's signal. The list is empty unless the suspension ended with a resume.
    pub fn observed(&self) -> Vec<SignalKey> {
        let Some(Closed { reason: CloseReason::Resumed | CloseReason::TimedOutAutoResume, timeout_signal_id, .. }) =
            &self.closed
        else {
            return Vec::new();
        };

        // A wait for 2 of 3 approvals can succeed although one vote was a rejection. Leave such votes out, because
        // workers treat a wait as approved only if all its signals are approvals.
        let outvoted = self.satisfied_at.map_or_default(|_| self.progress.rejecting(&self.condition));
        let satisfiers = self.progress.satisfiers().iter().filter_map(|satisfier| {
            let key = satisfier.waitpoint_key(&self.condition).filter(|key| !outvoted.contains(key))?;
            let bound = self.waitpoints.iter().find(|bound| *bound.waitpoint_key == *key)?;
            Some(SignalKey { waitpoint_id: bound.waitpoint_id, signal_id: satisfier.signal_id })
        });
        let left = timeout_signal_id
            .and_then(|signal_id| Some(SignalKey { waitpoint_id: self.primary()?.waitpoint_id, signal_id }));
        satisfiers.chain(left).collect()
    }
}

/// The entry of a suspended execution in the list of them. It exists exactly
/// while the suspension is open.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Suspended {
    /// Since when.
    pub since: TimestampMs,
    /// The execution.
    pub execution_id: ExecutionId,
    /// The kind of event that the execution waits for.
    pub reason: SuspensionReason,
}

/// The latest suspension of one execution, its open waitpoints, and the number of signals that it has received.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Waits {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its suspension: the open one, or the last that was closed.
    pub current: Option<Suspension>,
    /// Its waitpoints that are pending or active.
    pub open_waitpoints: Vec<WaitpointId>,
    /// The expiry time of each pending waitpoint, which is one that no suspension uses yet.
    pub expiries: Vec<(WaitpointId, TimestampMs)>,
    /// Signals ever accepted for it.
    pub signal_count: u64,
    /// When a token was last refused.
    pub token_refused_at: Option<TimestampMs>,
}

impl Waits {
    /// Returns the record of an execution that has not waited yet.
    pub const fn new(execution_id: ExecutionId) -> Self {
        Self {
            execution_id,
            current: None,
            open_waitpoints: Vec::new(),
            expiries: Vec::new(),
            signal_count: 0,
            token_refused_at: None,
        }
    }

    /// The suspension, while it lasts.
    pub fn open(&self) -> Option<&Suspension> {
        self.current.as_ref().filter(|suspension| suspension.is_open())
    }

    /// When the next of its deadlines acts: that of the open suspension, or
    /// the expiry of a pending waitpoint.
    pub fn due_at(&self) -> Option<TimestampMs> {
        let suspension = self.open().and_then(Suspension::armed_timeout).map(|timeout| timeout.at);
        self.expiries.iter().map(|(_, at)| *at).chain(suspension).min()
    }
}

/// A summary of [`Waits`] stored in the execution. An execution that never waited is thus decided without loading them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct WaitsMark {
    /// [`Waits::due_at`].
    pub due_at: Option<TimestampMs>,
}
