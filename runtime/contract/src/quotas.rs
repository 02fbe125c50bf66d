//! The arguments and outcomes of the operations on quota policies.
//!
//! A policy limits how many executions run at once, each in one *slot*, and how many starts, or *admissions*, fit into
//! a sliding window. These limits apply separately to each quota key, such as a customer id. A policy's *total* limits
//! all its keys together.

use crate::EngineError;
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::record::limits::Quota;
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use leasehold_core::command::limits::AdmissionOutcome;

/// Arguments of `create_quota_policy`. Refused with `invalid_quota_spec`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CreateQuotaPolicy {
    /// A UUID of the caller's choice.
    pub quota_policy_id: QuotaPolicyId,
    /// The length of the sliding window, from 1 second to 366 days. The default is 60.
    pub window_seconds: Option<u64>,
    /// The most admissions within a window. 0 is no limit.
    #[serde(default)]
    pub max_requests_per_window: u64,
    /// The most executions that run at once, up to 65,536. 0 sets no lower limit.
    #[serde(default)]
    pub max_concurrent: u64,
    /// The most that `check_admission` adds at random to `retry_after_ms`.
    #[serde(default)]
    pub jitter_ms: u64,
    /// The name that lists show. The id must be the UUID of version 5 of `quota/NAME` under the nil UUID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The most executions that run at once over all keys, up to 65,536. 0 is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_max_concurrent: Option<u64>,
    /// The most admissions within a window over all keys. 0 is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_max_requests_per_window: Option<u64>,
    /// The length of the window over all keys. The default is `window_seconds`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_window_seconds: Option<u64>,
}

impl CreateQuotaPolicy {
    /// Leaves every optional field unset.
    pub const fn new(quota_policy_id: QuotaPolicyId) -> Self {
        Self {
            quota_policy_id,
            window_seconds: None,
            max_requests_per_window: 0,
            max_concurrent: 0,
            jitter_ms: 0,
            name: None,
            total_max_concurrent: None,
            total_max_requests_per_window: None,
            total_window_seconds: None,
        }
    }

    /// Sets a name and [its id](QuotaPolicyId::named), and leaves every other field unset.
    pub fn named(name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..Self::new(QuotaPolicyId::named(name)) }
    }
}

/// Arguments of `update_quota_policy`. An absent field keeps its value.
///
/// Refused with `quota_policy_not_found` and `invalid_quota_spec`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UpdateQuotaPolicy {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
    /// The length of the sliding window, from 1 second to 366 days.
    pub window_seconds: Option<u64>,
    /// The most admissions within a window. 0 is no limit.
    pub max_requests_per_window: Option<u64>,
    /// The most executions that run at once, up to 65,536. 0 sets no lower limit.
    pub max_concurrent: Option<u64>,
    /// The most that `check_admission` adds at random to `retry_after_ms`.
    pub jitter_ms: Option<u64>,
    /// The most executions that run at once over all keys, up to 65,536. 0 is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_max_concurrent: Option<u64>,
    /// The most admissions within a window over all keys. 0 is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_max_requests_per_window: Option<u64>,
    /// The length of the window over all keys. With 0, as at first, it is `window_seconds`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_window_seconds: Option<u64>,
}

impl UpdateQuotaPolicy {
    /// Leaves every optional field unset.
    pub const fn new(quota_policy_id: QuotaPolicyId) -> Self {
        Self {
            quota_policy_id,
            window_seconds: None,
            max_requests_per_window: None,
            max_concurrent: None,
            jitter_ms: None,
            total_max_concurrent: None,
            total_max_requests_per_window: None,
            total_window_seconds: None,
        }
    }
}

/// A quota policy with its load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct QuotaStatus {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
    /// Its name, if it was created under one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The length of the sliding window, from 1 second to 366 days.
    pub window_seconds: u64,
    /// The most admissions within a window. 0 is no limit.
    pub max_requests_per_window: u64,
    /// The most executions that run at once, up to 65,536. 0 sets no lower limit.
    pub max_concurrent: u64,
    /// The most that `check_admission` adds at random to `retry_after_ms`.
    pub jitter_ms: u64,
    /// True if an operator has stopped it.
    #[serde(default)]
    pub stopped: bool,
    /// The number of slots in use.
    pub active: u64,
    /// The admissions within the window. They are counted only under a rate limit.
    pub in_window: u64,
    /// The number of executions that wait for it.
    pub waiting: u64,
    /// Its limits and its load over all keys, if it has a total.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<QuotaTotal>,
    /// The time of its creation.
    pub created_at: Rfc3339,
    /// Warnings, only in the response to an update: each limit that it has removed with a 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl QuotaStatus {
    /// Describes a record without its total. Returns `None` if it has no definition.
    #[doc(hidden)]
    pub fn of(quota: &Quota, now: TimestampMs) -> Option<Self> {
        let terms = quota.terms;
        Some(Self {
            quota_policy_id: quota.id,
            name: quota.extensions.limit_name(),
            window_seconds: terms.window_seconds,
            max_requests_per_window: terms.rate,
            max_concurrent: terms.cap,
            jitter_ms: terms.jitter_ms,
            stopped: quota.is_stopped(),
            active: quota.active,
            in_window: quota.in_window(now),
            waiting: quota.head.waiting,
            total: None,
            created_at: Rfc3339(quota.head.created_at?),
            warnings: Vec::new(),
        })
    }
}

/// The limits and the load of a quota policy over all its keys. Executions without a key count too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct QuotaTotal {
    /// The most executions that run at once. 0 is no limit.
    pub max_concurrent: u64,
    /// The most admissions within a window. 0 is no limit.
    pub max_requests_per_window: u64,
    /// The length of the sliding window.
    pub window_seconds: u64,
    /// The number of slots in use.
    pub active: u64,
    /// The admissions within the window. They are counted only under a rate limit.
    pub in_window: u64,
    /// The number of keys that wait only for the total.
    pub waiting_keys: u64,
}

impl QuotaTotal {
    /// Describes the total of a policy, if it has one.
    #[doc(hidden)]
    pub fn of(policy: &Quota, now: TimestampMs) -> Result<Option<Self>, EngineError> {
        Ok(policy.total()?.map(|total| Self {
            max_concurrent: total.terms.cap,
            max_requests_per_window: total.terms.rate,
            window_seconds: total.load.terms.window_seconds,
            active: total.load.active,
            in_window: total.load.in_window(now),
            waiting_keys: total.load.head.waiting,
        }))
    }
}

/// Outcome of `read_quota_policy_limits`.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct QuotaLimits {
    /// The policy, if it exists.
    pub policy: Option<QuotaStatus>,
}

/// Arguments of `list_quota_policies`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListQuotaPolicies {
    /// The `next` of the page before.
    pub cursor: Option<QuotaPolicyId>,
    /// The most entries to read, from 1 to 1,000. The default is 100.
    pub limit: Option<u32>,
}

/// A page of quota policies.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct QuotaPolicyPage {
    /// The policies, in a stable order.
    pub items: Vec<QuotaStatus>,
    /// The cursor of the next page, which may be empty.
    pub next: Option<QuotaPolicyId>,
}

/// Arguments of `check_admission`. The four limits apply only while no policy is stored under the id.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CheckAdmission {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// The length of the sliding window, from 1 second to 366 days.
    pub window_seconds: Option<u64>,
    /// The most admissions within a window. 0 is no limit.
    pub max_requests_per_window: Option<u64>,
    /// The most executions that run at once, up to 65,536. 0 sets no lower limit.
    pub max_concurrent: Option<u64>,
    /// The most that `check_admission` adds at random to `retry_after_ms`.
    pub jitter_ms: Option<u64>,
}

/// Arguments of `release_admission`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReleaseAdmission {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// Also takes the admission out of the window, because the work never started.
    #[serde(default)]
    pub rollback: bool,
}

/// Arguments of `delete_quota_policy`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeleteQuotaPolicy {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
}

/// Arguments of `read_quota_policy_limits`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadQuotaPolicyLimits {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
}

/// Arguments of `reconcile_quota_counters`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReconcileQuotaCounters {
    /// The `next` of the page before.
    pub cursor: Option<String>,
    /// The most entries to read, from 1 to 1,000. The default is 100.
    pub limit: Option<u32>,
    /// Counts wrong counters without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// Arguments of `stop_quota_policy`. Refused with `quota_policy_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StopQuotaPolicy {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
}

impl StopQuotaPolicy {
    /// Returns the arguments.
    pub const fn new(quota_policy_id: QuotaPolicyId) -> Self {
        Self { quota_policy_id }
    }
}

/// Arguments of `resume_quota_policy`. Refused with `quota_policy_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ResumeQuotaPolicy {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
}

impl ResumeQuotaPolicy {
    /// Returns the arguments.
    pub const fn new(quota_policy_id: QuotaPolicyId) -> Self {
        Self { quota_policy_id }
    }
}
