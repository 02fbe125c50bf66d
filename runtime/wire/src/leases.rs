//! Requests and answers that take, keep and end leases.

use crate::base64::Base64;
use crate::fields;
use crate::lease::Fence;
use crate::payload::JsonPayload;
use crate::request::{Request, Route};
use crate::values::{read_cursor, tagged};
use leasehold_contract::{
    BlockExecution, CompleteExecution, Completed, Delayed, EngineError, EngineResult, ExpiredLeaseEntry,
    ExpiredLeasesPage, FailExecution, ListExpiredLeases, MarkExpiredOutcome, MarkLeaseExpired, RenewLease, Renewed,
    RevokeLease, RevokeOutcome, UnblockExecution, Unblocked,
};
use leasehold_core::error::ValidationKind;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LeaseEpoch, LeaseId};
use leasehold_core::state::BlockingReason;
use leasehold_core::time::TimestampMs;
use leasehold_core::wire::intern;
use leasehold_input::Instant;
use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

/// The request of `claim`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClaimRequest {
    /// The worker's process.
    pub worker_instance_id: String,
    /// The lane.
    pub lane_id: String,
    /// The capabilities that the worker offers.
    #[serde(default)]
    pub capabilities: Vec<String>,
    /// The duration of the lease.
    pub lease_ttl_ms: u32,
    /// The time to wait for work. By default the call returns immediately.
    pub max_wait_ms: Option<u64>,
    /// A UUID. A retry with the same UUID returns the same work.
    #[serde(alias = "idempotency_key")]
    pub request_id: Option<String>,
}

/// The request of `renew`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RenewRequest {
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
    /// The handle that came with the lease.
    pub handle: Option<Base64>,
    /// Proves the lease, instead of `handle`.
    pub fence: Option<Fence>,
    /// The index of the attempt, from 0.
    pub attempt_index: Option<AttemptIndex>,
    /// The duration of the lease.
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
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
    /// The handle that came with the lease.
    pub handle: Option<Base64>,
    /// Proves the lease, instead of `handle`.
    pub fence: Option<Fence>,
    /// The index of the attempt, from 0.
    pub attempt_index: Option<AttemptIndex>,
    /// The result as bytes.
    pub result_payload: Option<Base64>,
    /// The result as JSON, instead of `result_payload`.
    #[serde(default, alias = "result_json", skip_serializing_if = "JsonPayload::is_absent")]
    pub result: JsonPayload,
    /// A label of the result's encoding; not interpreted.
    pub result_encoding: Option<String>,
    /// `lease_holder` by default; `operator_override` needs no proof of the lease.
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
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
    /// The handle that came with the lease.
    pub handle: Option<Base64>,
    /// Proves the lease, instead of `handle`.
    pub fence: Option<Fence>,
    /// The index of the attempt, from 0.
    pub attempt_index: Option<AttemptIndex>,
    /// Any text. The server sanitises it and truncates it to 4 KiB.
    #[serde(default, deserialize_with = "any_text")]
    #[schema(nullable)]
    pub failure_reason: String,
    /// The category that `retryable_categories` of the policy is matched against.
    #[serde(default, deserialize_with = "any_text")]
    #[schema(nullable)]
    pub failure_category: String,
    /// `transient`, `permanent`, `infra_crash`, `timeout` or `cancelled`; required with a handle.
    pub failure_class: Option<String>,
    /// Overrides the stored retry policy, unless it is empty.
    pub retry_policy_json: Option<String>,
    /// `lease_holder` by default; `operator_override` needs no proof of the lease.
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

/// The request of `delay`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DelayRequest {
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
    /// The handle that came with the lease.
    pub handle: Option<Base64>,
    /// Proves the lease, instead of `handle`.
    pub fence: Option<Fence>,
    /// The time before which the execution does not run. A time in the past works like `give_back` with `started`,
    /// except that the next task's `kind` is `resumed`.
    pub delay_until: Instant,
}

tagged!(DelayAnswer: Delayed(Delayed));

/// The request of `revoke_lease`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RevokeLeaseRequest {
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
    /// Refuses the call if another lease is in force.
    pub expected_lease_id: Option<String>,
    /// The worker process that must hold the lease; empty matches any.
    #[serde(default)]
    pub worker_instance_id: String,
    /// The reason, for people.
    pub reason: Option<String>,
}

impl Request<RevokeLease> for RevokeLeaseRequest {
    const MAY_BE_EMPTY: bool = true;

    fn write(args: RevokeLease, path: &mut Vec<String>) -> EngineResult<Self> {
        path.push(args.execution_id.to_string());
        Ok(Self {
            expected_lease_id: args.expected_lease_id.as_ref().map(ToString::to_string),
            worker_instance_id: args.worker_instance_id.as_ref().map_or_default(ToString::to_string),
            reason: Some(args.reason),
            execution_id: None,
        })
    }

    fn read(self, route: &Route) -> EngineResult<RevokeLease> {
        let instance = Some(self.worker_instance_id.as_str()).filter(|instance| !instance.is_empty());
        Ok(RevokeLease {
            execution_id: route.execution_id(self.execution_id.as_deref())?,
            expected_lease_id: fields::parse_optional("expected_lease_id", self.expected_lease_id.as_deref())?,
            worker_instance_id: fields::parse_optional("worker_instance_id", instance)?,
            reason: self.reason.unwrap_or_else(|| "operator_revoke".to_owned()),
        })
    }
}

/// The response of `revoke_lease`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum RevokeLeaseAnswer {
    /// The lease has ended.
    Revoked {
        /// The lease.
        lease_id: LeaseId,
        /// Grows with every lease of the execution.
        lease_epoch: LeaseEpoch,
    },
    /// Nothing was left to do.
    AlreadySatisfied {
        /// A code such as `already_revoked`.
        reason: String,
    },
}

impl From<RevokeOutcome> for RevokeLeaseAnswer {
    fn from(outcome: RevokeOutcome) -> Self {
        match outcome {
            RevokeOutcome::Revoked { lease_id, lease_epoch } => Self::Revoked { lease_id, lease_epoch },
            RevokeOutcome::AlreadySatisfied { reason } => Self::AlreadySatisfied { reason: reason.to_owned() },
        }
    }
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
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
}

impl Request<MarkLeaseExpired> for MarkLeaseExpiredIfDueRequest {
    const MAY_BE_EMPTY: bool = true;

    fn write(args: MarkLeaseExpired, path: &mut Vec<String>) -> EngineResult<Self> {
        path.push(args.execution_id.to_string());
        Ok(Self::default())
    }

    fn read(self, route: &Route) -> EngineResult<MarkLeaseExpired> {
        Ok(MarkLeaseExpired { execution_id: route.execution_id(self.execution_id.as_deref())? })
    }
}

/// The response of `mark_lease_expired_if_due`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub enum MarkLeaseExpiredIfDueAnswer {
    /// The execution can now be reclaimed.
    MarkedExpired,
    /// Nothing was left to do.
    AlreadySatisfied {
        /// A code such as `not_yet_expired`.
        reason: String,
    },
}

impl From<MarkExpiredOutcome> for MarkLeaseExpiredIfDueAnswer {
    fn from(outcome: MarkExpiredOutcome) -> Self {
        match outcome {
            MarkExpiredOutcome::MarkedExpired => Self::MarkedExpired,
            MarkExpiredOutcome::AlreadySatisfied { reason } => Self::AlreadySatisfied { reason: reason.to_owned() },
        }
    }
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
    /// Lists leases that ran out by this time; now by default.
    pub as_of: Option<Instant>,
    /// The cursor that the previous page returned.
    pub cursor: Option<String>,
    /// The largest number of entries in the page.
    pub limit: Option<usize>,
    /// The tenant.
    pub namespace: Option<String>,
}

impl Request<ListExpiredLeases> for ListExpiredLeasesQuery {
    fn write(args: ListExpiredLeases, _: &mut Vec<String>) -> EngineResult<Self> {
        Ok(Self {
            as_of: args.as_of.map(Instant),
            cursor: args.after.map(lease_cursor),
            limit: args.limit,
            namespace: args.namespace.as_ref().map(ToString::to_string),
        })
    }

    fn read(self, _: &Route) -> EngineResult<ListExpiredLeases> {
        Ok(ListExpiredLeases {
            as_of: self.as_of.map(Into::into),
            after: self.cursor.as_deref().map(read_lease_cursor).transpose()?,
            limit: self.limit,
            namespace: fields::parse_optional("namespace", self.namespace.as_deref())?,
        })
    }
}

/// The response of `list_expired_leases`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListExpiredLeasesAnswer {
    /// The entries of this page.
    pub entries: Vec<ExpiredLeaseEntry>,
    /// The cursor of the next page; absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

impl From<ExpiredLeasesPage> for ListExpiredLeasesAnswer {
    fn from(page: ExpiredLeasesPage) -> Self {
        Self { entries: page.entries, next_cursor: page.next.map(lease_cursor) }
    }
}

impl TryFrom<ListExpiredLeasesAnswer> for ExpiredLeasesPage {
    type Error = EngineError;

    fn try_from(page: ListExpiredLeasesAnswer) -> EngineResult<Self> {
        Ok(Self { entries: page.entries, next: page.next_cursor.as_deref().map(read_lease_cursor).transpose()? })
    }
}

fn lease_cursor((at, id): (TimestampMs, ExecutionId)) -> String {
    format!("{at}:{id}")
}

/// Parses a cursor that [`lease_cursor`] has written.
fn read_lease_cursor(text: &str) -> EngineResult<(TimestampMs, ExecutionId)> {
    read_cursor(text, ':')
}

/// The request of `block_execution_for_admission`, or without a reason of `block_route`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct BlockRequest {
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
    /// A blocking reason such as `waiting_for_quota`; absent if no worker fits.
    pub reason: Option<String>,
    /// An explanation for people.
    pub detail: Option<String>,
}

impl From<BlockExecution> for BlockRequest {
    fn from(args: BlockExecution) -> Self {
        Self { reason: Some(args.reason.as_str().to_owned()), detail: args.detail, execution_id: None }
    }
}

/// The request of `unblock_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct UnblockExecutionRequest {
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
    /// Refused when it was put aside for another reason.
    pub expected_reason: Option<String>,
}

impl Request<UnblockExecution> for UnblockExecutionRequest {
    const MAY_BE_EMPTY: bool = true;

    fn write(args: UnblockExecution, path: &mut Vec<String>) -> EngineResult<Self> {
        path.push(args.execution_id.to_string());
        Ok(Self { expected_reason: args.expected_reason.as_ref().map(ToString::to_string), execution_id: None })
    }

    fn read(self, route: &Route) -> EngineResult<UnblockExecution> {
        Ok(UnblockExecution {
            execution_id: route.execution_id(self.execution_id.as_deref())?,
            expected_reason: self.expected_reason.as_deref().map(reason).transpose()?,
        })
    }
}

fn reason(text: &str) -> EngineResult<BlockingReason> {
    BlockingReason::parse(text).ok_or_else(|| {
        let shown: String = text.chars().take(64).collect();
        EngineError::validation(ValidationKind::InvalidBlockingReason, shown)
    })
}

tagged!(UnblockExecutionAnswer: Unblocked(Unblocked));
