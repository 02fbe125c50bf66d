//! Requests and answers that suspend executions and read what they wait for.

use crate::base64::Base64;
use crate::condition::Condition;
use crate::lease::{Fence, issued};
use crate::signals::SignalView;
use crate::values::{Named, read_cursor, tagged, unreadable};
use leasehold_contract::{
    CloseWaitpoint, CloseWaitpointOutcome, ClosedView, EngineError, EngineResult, ExpireSuspensionOutcome, GiveUp,
    ListPendingWaitpoints, PendingWaitpoint, ResumeExecution, Resumed, SuspendArgs, SuspendOutcome, SuspensionView,
    WaitpointTokenRead,
};
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::{AttemptIndex, ExecutionId, SuspensionId, WaitpointId};
use leasehold_core::record::{
    Requester, ResumePolicy, SuspendDetails, SuspensionReason, SuspensionTimeout, TimeoutBehavior,
};
use leasehold_core::suspension::WaitpointBinding;
use leasehold_core::time::TimestampMs;
use leasehold_core::token::WaitpointToken;
use leasehold_core::wait_lists::{PendingWaitpointInfo, SuspendedCursor, SuspendedInfo};
use leasehold_input::Instant;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The request of `create_waitpoint`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CreateWaitpointRequest {
    pub execution_id: Option<String>,
    pub handle: Option<Base64>,
    pub fence: Option<Fence>,
    pub waitpoint_key: String,
    pub expires_in_ms: u64,
}

tagged!(CreateWaitpointAnswer: Created(PendingWaitpoint));

/// A waitpoint of a suspension.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Binding {
    Fresh { waitpoint_id: Option<String>, waitpoint_key: Option<String> },
    UsePending { waitpoint_id: String },
}

impl From<WaitpointBinding> for Binding {
    fn from(binding: WaitpointBinding) -> Self {
        match binding {
            WaitpointBinding::Fresh { waitpoint_id, waitpoint_key } => {
                Self::Fresh { waitpoint_id: Some(waitpoint_id.to_string()), waitpoint_key: Some(waitpoint_key) }
            }
            WaitpointBinding::UsePending { waitpoint_id } => {
                Self::UsePending { waitpoint_id: waitpoint_id.to_string() }
            }
        }
    }
}

/// The request of `suspend`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SuspendRequest {
    pub execution_id: Option<String>,
    pub handle: Option<Base64>,
    pub fence: Option<Fence>,
    pub suspension_id: Option<String>,
    pub waitpoints: Vec<Binding>,
    pub resume_condition: Condition,
    #[serde(default)]
    pub resume_policy: ResumePolicy,
    pub reason_code: Option<String>,
    pub requested_by: Option<String>,
    pub timeout_at: Option<Instant>,
    pub timeout_behavior: Option<String>,
    pub continuation_metadata_pointer: Option<String>,
    pub idempotency_key: Option<String>,
    /// The `kind` that came with the handle. One of a suspension cannot suspend again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub handle_kind: Option<HandleKind>,
}

impl From<SuspendArgs> for SuspendRequest {
    fn from(args: SuspendArgs) -> Self {
        Self {
            suspension_id: Some(args.suspension_id.to_string()),
            waitpoints: args.waitpoints.into_iter().map(Into::into).collect(),
            resume_condition: args.resume_condition.into(),
            resume_policy: args.resume_policy,
            reason_code: Some(args.reason_code.to_string()),
            requested_by: Some(args.requested_by.to_string()),
            timeout_at: args.timeout_at.map(Instant),
            timeout_behavior: Some(args.timeout_behavior.to_string()),
            continuation_metadata_pointer: args.continuation_metadata_pointer,
            idempotency_key: args.idempotency_key,
            execution_id: None,
            handle: None,
            fence: None,
            handle_kind: None,
        }
    }
}

/// The answer of `suspend`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum SuspendAnswer {
    Suspended {
        #[serde(flatten)]
        details: SuspendDetails,
        handle: Base64,
        kind: HandleKind,
    },
    AlreadySatisfied {
        #[serde(flatten)]
        details: SuspendDetails,
    },
}

impl From<SuspendOutcome> for SuspendAnswer {
    fn from(outcome: SuspendOutcome) -> Self {
        match outcome {
            SuspendOutcome::Suspended { details, handle } => {
                Self::Suspended { details, kind: handle.kind, handle: handle.opaque.into() }
            }
            SuspendOutcome::AlreadySatisfied { details } => Self::AlreadySatisfied { details },
        }
    }
}

impl TryFrom<SuspendAnswer> for SuspendOutcome {
    type Error = EngineError;

    fn try_from(answer: SuspendAnswer) -> EngineResult<Self> {
        Ok(match answer {
            SuspendAnswer::Suspended { details, handle, kind } => {
                Self::Suspended { details, handle: issued(handle, kind)? }
            }
            SuspendAnswer::AlreadySatisfied { details } => Self::AlreadySatisfied { details },
        })
    }
}

/// A suspension, with what resumed it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SuspensionAnswer {
    pub suspension_id: SuspensionId,
    pub attempt_index: AttemptIndex,
    pub reason_code: String,
    pub requested_by: Requester,
    pub created_at: TimestampMs,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_at: Option<TimestampMs>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_behavior: Option<TimeoutBehavior>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub continuation_metadata_pointer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub satisfied_at: Option<TimestampMs>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed: Option<ClosedView>,
    pub signals: Vec<SignalView>,
}

impl From<SuspensionView> for SuspensionAnswer {
    fn from(view: SuspensionView) -> Self {
        Self {
            suspension_id: view.suspension_id,
            attempt_index: view.attempt_index,
            reason_code: view.reason.as_str().to_owned(),
            requested_by: view.requested_by,
            created_at: view.created_at,
            timeout_at: view.timeout.map(|timeout| timeout.at),
            timeout_behavior: view.timeout.map(|timeout| timeout.behavior),
            continuation_metadata_pointer: view.continuation_metadata_pointer,
            satisfied_at: view.satisfied_at,
            closed: view.closed,
            signals: view.signals.into_iter().map(Into::into).collect(),
        }
    }
}

impl TryFrom<SuspensionAnswer> for SuspensionView {
    type Error = EngineError;

    fn try_from(view: SuspensionAnswer) -> EngineResult<Self> {
        Ok(Self {
            suspension_id: view.suspension_id,
            attempt_index: view.attempt_index,
            reason: SuspensionReason::parse(&view.reason_code),
            requested_by: view.requested_by,
            created_at: view.created_at,
            timeout: view
                .timeout_at
                .zip(view.timeout_behavior)
                .map(|(at, behavior)| SuspensionTimeout { at, behavior }),
            continuation_metadata_pointer: view.continuation_metadata_pointer,
            satisfied_at: view.satisfied_at,
            closed: view.closed,
            signals: view.signals.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
        })
    }
}

/// The request of `resume_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ResumeExecutionRequest {
    pub execution_id: Option<String>,
    pub trigger_type: Option<String>,
    #[serde(default)]
    pub resume_delay_ms: u64,
}

impl From<ResumeExecution> for ResumeExecutionRequest {
    fn from(args: ResumeExecution) -> Self {
        Self { trigger_type: Some(args.trigger.to_string()), resume_delay_ms: args.resume_delay_ms, execution_id: None }
    }
}

tagged!(ResumeExecutionAnswer: Resumed(Resumed));

/// The token of a waitpoint of a named execution.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TokenAnswer {
    pub token: WaitpointToken,
}

/// The answer of `read_waitpoint_token`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadWaitpointTokenAnswer {
    pub execution_id: ExecutionId,
    pub token: WaitpointToken,
}

impl From<ReadWaitpointTokenAnswer> for WaitpointTokenRead {
    fn from(read: ReadWaitpointTokenAnswer) -> Self {
        Self { execution_id: read.execution_id, token: read.token }
    }
}

/// The query of `list_pending_waitpoints`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListPendingWaitpointsQuery {
    pub after: Option<String>,
    pub limit: Option<usize>,
}

impl From<ListPendingWaitpoints> for ListPendingWaitpointsQuery {
    fn from(args: ListPendingWaitpoints) -> Self {
        Self { after: args.after.as_ref().map(ToString::to_string), limit: args.limit }
    }
}

/// The answer of `list_pending_waitpoints`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListPendingWaitpointsAnswer {
    pub waitpoints: Vec<PendingWaitpointInfo>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<WaitpointId>,
}

/// A suspended execution.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SuspendedView {
    #[serde(flatten)]
    pub execution: Named,
    pub suspended_at_ms: TimestampMs,
    pub reason: String,
}

impl From<SuspendedInfo> for SuspendedView {
    fn from(info: SuspendedInfo) -> Self {
        Self {
            execution: info.execution_id.into(),
            suspended_at_ms: info.suspended_at_ms,
            reason: info.reason.to_string(),
        }
    }
}

impl From<SuspendedView> for SuspendedInfo {
    fn from(view: SuspendedView) -> Self {
        Self {
            execution_id: view.execution.execution_id,
            suspended_at_ms: view.suspended_at_ms,
            reason: SuspensionReason::parse(&view.reason),
        }
    }
}

/// The answer of `list_suspended`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListSuspendedAnswer {
    pub entries: Vec<SuspendedView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// Spells a place in the list of suspended executions.
pub fn suspended_cursor(place: SuspendedCursor) -> String {
    format!("{},{}", place.suspended_at_ms, place.execution_id)
}

/// Reads the spelling of [`suspended_cursor`].
pub fn read_suspended_cursor(text: &str) -> EngineResult<SuspendedCursor> {
    read_cursor(text, ',').map(|(suspended_at_ms, execution_id)| SuspendedCursor { suspended_at_ms, execution_id })
}

/// The reason to give up a waitpoint.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Because {
    #[default]
    Abandonment,
    Expiry,
}

/// The request of `close_waitpoint`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CloseWaitpointRequest {
    pub execution_id: Option<String>,
    #[serde(default)]
    pub because: Because,
}

impl From<CloseWaitpoint> for CloseWaitpointRequest {
    fn from(args: CloseWaitpoint) -> Self {
        Self {
            because: match args.because {
                GiveUp::Abandonment => Because::Abandonment,
                GiveUp::Expiry => Because::Expiry,
            },
            execution_id: None,
        }
    }
}

/// The answer of `close_waitpoint`.
pub type CloseWaitpointAnswer = CloseWaitpointOutcome;

/// The answer of `expire_suspension`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ExpireSuspensionAnswer {
    pub outcome: String,
}

impl TryFrom<ExpireSuspensionAnswer> for ExpireSuspensionOutcome {
    type Error = EngineError;

    fn try_from(answer: ExpireSuspensionAnswer) -> EngineResult<Self> {
        let idle = [Self::NotFoundCleaned, Self::NotSuspendedCleaned, Self::NoActiveSuspensionCleaned, Self::NotYetDue];
        let expired = TimeoutBehavior::ALL.iter().map(|&behavior| Self::Expired { behavior });
        expired
            .chain(idle)
            .find(|outcome| outcome.as_str() == answer.outcome)
            .ok_or_else(|| unreadable("an unknown outcome"))
    }
}
