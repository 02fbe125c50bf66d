//! The types of the operations on the keys of a quota policy.
//!
//! A policy applies its limits separately to each *quota key*, such as a customer id, and an operator can override them
//! for one key. An *admission* is the permission for one execution to start, and a *slot* one unit of concurrency.

use leasehold_core::error::EngineError;
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::record::limits::{Quota, QuotaKey};
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `read_quota_key`. Refused with `quota_policy_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReadQuotaKey {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
    /// The key, of 1 to 256 bytes.
    pub key: String,
}

impl ReadQuotaKey {
    /// Returns the arguments.
    pub fn new(quota_policy_id: QuotaPolicyId, key: impl Into<String>) -> Self {
        Self { quota_policy_id, key: key.into() }
    }
}

/// Arguments of `set_quota_key`. An absent limit keeps its value, and at least one must be given.
///
/// Refused with `quota_policy_not_found` and `invalid_quota_spec`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SetQuotaKey {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
    /// The key, of 1 to 256 bytes.
    pub key: String,
    /// The length of the sliding window, from 1 second to 366 days.
    pub window_seconds: Option<u64>,
    /// The most admissions within a window. 0 is no limit.
    pub max_requests_per_window: Option<u64>,
    /// The most executions that run at once, up to 65,536. 0 sets no lower limit.
    pub max_concurrent: Option<u64>,
}

impl SetQuotaKey {
    /// Leaves every optional field unset.
    pub fn new(quota_policy_id: QuotaPolicyId, key: impl Into<String>) -> Self {
        Self {
            quota_policy_id,
            key: key.into(),
            window_seconds: None,
            max_requests_per_window: None,
            max_concurrent: None,
        }
    }
}

/// Arguments of `unset_quota_key`. Refused with `quota_policy_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UnsetQuotaKey {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
    /// The key, of 1 to 256 bytes.
    pub key: String,
}

impl UnsetQuotaKey {
    /// Returns the arguments.
    pub fn new(quota_policy_id: QuotaPolicyId, key: impl Into<String>) -> Self {
        Self { quota_policy_id, key: key.into() }
    }
}

/// Arguments of `list_quota_keys`. Refused with `quota_policy_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListQuotaKeys {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
    /// The `next` of the page before.
    pub cursor: Option<String>,
    /// The most entries to read, from 1 to 1,000. The default is 100.
    pub limit: Option<u32>,
}

impl ListQuotaKeys {
    /// Leaves every optional field unset.
    pub const fn new(quota_policy_id: QuotaPolicyId) -> Self {
        Self { quota_policy_id, cursor: None, limit: None }
    }
}

/// One key of a quota policy, with the limits in force and its load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct QuotaKeyStatus {
    /// The quota policy.
    pub quota_policy_id: QuotaPolicyId,
    /// The key.
    pub key: String,
    /// The length of the sliding window.
    pub window_seconds: u64,
    /// The most admissions within a window. 0 is no limit.
    pub max_requests_per_window: u64,
    /// The most executions that run at once, up to 65,536. 0 sets no lower limit.
    pub max_concurrent: u64,
    /// The names of the limits that are set for this key. The other limits come from the policy.
    pub own: Vec<String>,
    /// True if an operator has stopped the policy.
    pub stopped: bool,
    /// The number of slots in use.
    pub active: u64,
    /// The admissions within the window. They are counted only under a rate limit.
    pub in_window: u64,
    /// The number of executions that wait for it.
    pub waiting: u64,
    /// Warnings, only in the response to a change: each limit that it has removed with a 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl QuotaKeyStatus {
    /// Describes the record of a key.
    ///
    /// # Errors
    ///
    /// `corruption`.
    #[doc(hidden)]
    pub fn of(key: &QuotaKey, quota: &Quota, now: TimestampMs) -> Result<Self, EngineError> {
        let terms = quota.terms;
        let own = quota.own_terms()?;
        let own = [
            ("window_seconds", own.window_seconds),
            ("max_requests_per_window", own.rate),
            ("max_concurrent", own.cap),
        ];
        Ok(Self {
            quota_policy_id: key.policy_id,
            key: key.name.to_string(),
            window_seconds: terms.window_seconds,
            max_requests_per_window: terms.rate,
            max_concurrent: terms.cap,
            own: own.into_iter().filter_map(|(name, value)| value.map(|_| name.to_owned())).collect(),
            stopped: quota.is_stopped(),
            active: quota.active,
            in_window: quota.in_window(now),
            waiting: quota.head.waiting,
            warnings: Vec::new(),
        })
    }
}

/// A page of the keys of a quota policy.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct QuotaKeyPage {
    /// The keys, in a stable order that is not that of their names.
    pub items: Vec<QuotaKeyStatus>,
    /// The cursor of the next page, which may be empty.
    pub next: Option<String>,
}
