//! Requests and answers that take, keep and end leases.

use crate::base64::Base64;
use crate::intern::intern;
use crate::lease::Fence;
use crate::payload::JsonPayload;
use crate::values::{Named, read_cursor, tagged};
use leasehold_contract::{
    BlockExecution, BlockOutcome, CompleteExecution, Completed, Delayed, EngineError, EngineResult, ExpiredLeaseEntry,
    ExpiredLeasesPage, FailExecution, FailOutcome, ListExpiredLeases, MarkExpiredOutcome, RenewLease, Renewed,
    RevokeLease, RevokeOutcome, UnblockExecution, Unblocked,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId, LeaseEpoch, LeaseId, WorkerInstanceId};
use leasehold_core::time::TimestampMs;
use leasehold_input::Instant;
use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// The request of `claim`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClaimRequest {
    pub worker_instance_id: String,
    pub lane_id: String,
    #[serde(default)]
    pub capabilities: Vec<String>,
    pub lease_ttl_ms: u32,
    /// Without it an answer is given at once.
    pub max_wait_ms: Option<u64>,
    pub request_id: Option<String>,
}

/// The request of `renew`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RenewRequest {
    pub execution_id: Option<String>,
    pub handle: Option<Base64>,
    pub fence: Option<Fence>,
    pub attempt_index: Option<AttemptIndex>,
    pub lease_ttl_ms: Option<u64>,
}

impl From<RenewLease> for RenewRequest {
    fn from(args: RenewLease) -> Self {
        Self {
            fence: Some(args.fence.into()),
            attempt_index: Some(args.attempt_index),
            lease_ttl_ms: Some(args.lease_ttl_ms),
            ..Self::default()
        }
    }
}

tagged!(RenewAnswer: Renewed(Renewed));

/// The request of `complete`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CompleteRequest {
    pub execution_id: Option<String>,
    pub handle: Option<Base64>,
    pub fence: Option<Fence>,
    pub attempt_index: Option<AttemptIndex>,
    pub result_payload: Option<Base64>,
    #[serde(default, alias = "result_json", skip_serializing_if = "JsonPayload::is_absent")]
    pub result: JsonPayload,
    pub result_encoding: Option<String>,
    pub source: Option<String>,
}

impl From<CompleteExecution> for CompleteRequest {
    fn from(args: CompleteExecution) -> Self {
        Self {
            fence: Some(args.fence.into()),
            attempt_index: args.attempt_index,
            result_payload: args.result_payload.map(Into::into),
            result_encoding: args.result_encoding,
            source: Some(args.source.as_str().to_owned()),
            ..Self::default()
        }
    }
}

tagged!(CompleteAnswer: Completed(Completed));

/// The request of `fail`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct FailRequest {
    pub execution_id: Option<String>,
    pub handle: Option<Base64>,
    pub fence: Option<Fence>,
    pub attempt_index: Option<AttemptIndex>,
    #[serde(default, deserialize_with = "any_text")]
    #[schema(nullable)]
    pub failure_reason: String,
    #[serde(default, deserialize_with = "any_text")]
    #[schema(nullable)]
    pub failure_category: String,
    pub failure_class: Option<String>,
    pub retry_policy_json: Option<String>,
    pub source: Option<String>,
}

impl From<FailExecution> for FailRequest {
    fn from(args: FailExecution) -> Self {
        Self {
            fence: Some(args.fence.into()),
            attempt_index: args.attempt_index,
            failure_reason: args.failure_reason,
            failure_category: args.failure_category,
            failure_class: args.failure_class.map(|word| word.as_str().to_owned()),
            retry_policy_json: args.retry_policy_json,
            source: Some(args.source.as_str().to_owned()),
            ..Self::default()
        }
    }
}

/// Reads the text of an exception, which may be null, invalid UTF-8, or cut within a surrogate pair.
fn any_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    struct Lossy;

    impl<'de> Visitor<'de> for Lossy {
        type Value = String;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a string")
        }

        fn visit_none<E: serde::de::Error>(self) -> Result<String, E> {
            Ok(String::new())
        }

        fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
            deserializer.deserialize_bytes(self)
        }

        fn visit_bytes<E: serde::de::Error>(self, bytes: &[u8]) -> Result<String, E> {
            Ok(String::from_utf8_lossy(bytes).into_owned())
        }
    }

    deserializer.deserialize_option(Lossy)
}

/// The answer of `fail`.
pub type FailAnswer = FailOutcome;

/// The request of `delay`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DelayRequest {
    pub execution_id: Option<String>,
    pub handle: Option<Base64>,
    pub fence: Option<Fence>,
    pub delay_until: Instant,
}

tagged!(DelayAnswer: Delayed(Delayed));

/// The request of `revoke_lease`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RevokeLeaseRequest {
    pub execution_id: Option<String>,
    pub expected_lease_id: Option<String>,
    /// The worker process that must hold the lease; empty matches any.
    #[serde(default)]
    pub worker_instance_id: String,
    pub reason: Option<String>,
}

impl From<RevokeLease> for RevokeLeaseRequest {
    fn from(args: RevokeLease) -> Self {
        Self {
            expected_lease_id: args.expected_lease_id.as_ref().map(ToString::to_string),
            worker_instance_id: args.worker_instance_id.as_ref().map(ToString::to_string).unwrap_or_default(),
            reason: Some(args.reason),
            execution_id: None,
        }
    }
}

/// The answer of `revoke_lease`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum RevokeLeaseAnswer {
    Revoked { lease_id: LeaseId, lease_epoch: LeaseEpoch },
    AlreadySatisfied { reason: String },
}

impl From<RevokeLeaseAnswer> for RevokeOutcome {
    fn from(answer: RevokeLeaseAnswer) -> Self {
        match answer {
            RevokeLeaseAnswer::Revoked { lease_id, lease_epoch } => Self::Revoked { lease_id, lease_epoch },
            RevokeLeaseAnswer::AlreadySatisfied { reason } => Self::AlreadySatisfied { reason: intern(&reason) },
        }
    }
}

/// The request of `mark_lease_expired_if_due`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct MarkLeaseExpiredIfDueRequest {
    pub execution_id: Option<String>,
}

/// The answer of `mark_lease_expired_if_due`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum MarkLeaseExpiredIfDueAnswer {
    MarkedExpired,
    AlreadySatisfied { reason: String },
}

impl From<MarkLeaseExpiredIfDueAnswer> for MarkExpiredOutcome {
    fn from(answer: MarkLeaseExpiredIfDueAnswer) -> Self {
        match answer {
            MarkLeaseExpiredIfDueAnswer::MarkedExpired => Self::MarkedExpired,
            MarkLeaseExpiredIfDueAnswer::AlreadySatisfied { reason } => {
                Self::AlreadySatisfied { reason: intern(&reason) }
            }
        }
    }
}

/// The query of `list_expired_leases`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListExpiredLeasesQuery {
    pub as_of: Option<Instant>,
    pub cursor: Option<String>,
    pub limit: Option<usize>,
    pub namespace: Option<String>,
}

impl From<ListExpiredLeases> for ListExpiredLeasesQuery {
    fn from(args: ListExpiredLeases) -> Self {
        Self {
            as_of: args.as_of.map(Instant),
            cursor: args.after.map(lease_cursor),
            limit: args.limit,
            namespace: args.namespace.as_ref().map(ToString::to_string),
        }
    }
}

/// A lease that ran out.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ExpiredLeaseView {
    #[serde(flatten)]
    pub execution: Named,
    pub lease_id: LeaseId,
    pub lease_epoch: LeaseEpoch,
    pub worker_instance_id: WorkerInstanceId,
    pub expires_at: TimestampMs,
    pub attempt_index: AttemptIndex,
}

impl From<ExpiredLeaseEntry> for ExpiredLeaseView {
    fn from(entry: ExpiredLeaseEntry) -> Self {
        Self {
            execution: entry.execution_id.into(),
            lease_id: entry.lease_id,
            lease_epoch: entry.lease_epoch,
            worker_instance_id: entry.worker_instance_id,
            expires_at: entry.expires_at,
            attempt_index: entry.attempt_index,
        }
    }
}

impl From<ExpiredLeaseView> for ExpiredLeaseEntry {
    fn from(entry: ExpiredLeaseView) -> Self {
        Self {
            execution_id: entry.execution.execution_id,
            lease_id: entry.lease_id,
            lease_epoch: entry.lease_epoch,
            worker_instance_id: entry.worker_instance_id,
            expires_at: entry.expires_at,
            attempt_index: entry.attempt_index,
        }
    }
}

/// The answer of `list_expired_leases`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListExpiredLeasesAnswer {
    pub entries: Vec<ExpiredLeaseView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

impl From<ExpiredLeasesPage> for ListExpiredLeasesAnswer {
    fn from(page: ExpiredLeasesPage) -> Self {
        Self { entries: page.entries.into_iter().map(Into::into).collect(), next_cursor: page.next.map(lease_cursor) }
    }
}

impl TryFrom<ListExpiredLeasesAnswer> for ExpiredLeasesPage {
    type Error = EngineError;

    fn try_from(page: ListExpiredLeasesAnswer) -> EngineResult<Self> {
        Ok(Self {
            entries: page.entries.into_iter().map(Into::into).collect(),
            next: page.next_cursor.as_deref().map(read_lease_cursor).transpose()?,
        })
    }
}

fn lease_cursor((at, id): (TimestampMs, ExecutionId)) -> String {
    format!("{at}:{id}")
}

/// Reads a place in the list of expired leases.
pub fn read_lease_cursor(text: &str) -> EngineResult<(TimestampMs, ExecutionId)> {
    read_cursor(text, ':')
}

/// The request of `block_execution_for_admission`, or without a reason of `block_route`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct BlockRequest {
    pub execution_id: Option<String>,
    pub reason: Option<String>,
    pub detail: Option<String>,
}

impl From<BlockExecution> for BlockRequest {
    fn from(args: BlockExecution) -> Self {
        Self { reason: Some(args.reason.as_str().to_owned()), detail: args.detail, execution_id: None }
    }
}

/// The answer of both ways to block.
pub type BlockAnswer = BlockOutcome;

/// The request of `unblock_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct UnblockExecutionRequest {
    pub execution_id: Option<String>,
    /// Refused when it was put aside for another reason.
    pub expected_reason: Option<String>,
}

impl From<UnblockExecution> for UnblockExecutionRequest {
    fn from(args: UnblockExecution) -> Self {
        Self { expected_reason: args.expected_reason.as_ref().map(ToString::to_string), execution_id: None }
    }
}

tagged!(UnblockExecutionAnswer: Unblocked(Unblocked));
