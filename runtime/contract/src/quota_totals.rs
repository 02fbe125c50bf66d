//! The arguments that change the total of a quota policy over all its keys.

use crate::EngineError;
use crate::quotas::UpdateQuotaPolicy;
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::record::limits::OwnTerms;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `update_quota_policy`. An absent field keeps its value.
///
/// Refused with `quota_policy_not_found` and `invalid_quota_spec`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = UpdateQuotaPolicy)]
#[non_exhaustive]
pub struct UpdateQuotaPolicyWithTotal {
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

impl UpdateQuotaPolicyWithTotal {
    /// Leaves every optional field unset.
    pub fn new(quota_policy_id: QuotaPolicyId) -> Self {
        UpdateQuotaPolicy::new(quota_policy_id).into()
    }

    /// Returns the changes of the total.
    #[doc(hidden)]
    pub const fn total(&self) -> OwnTerms {
        OwnTerms {
            window_seconds: self.total_window_seconds,
            rate: self.total_max_requests_per_window,
            cap: self.total_max_concurrent,
        }
    }
}

impl From<UpdateQuotaPolicy> for UpdateQuotaPolicyWithTotal {
    fn from(args: UpdateQuotaPolicy) -> Self {
        Self {
            quota_policy_id: args.quota_policy_id,
            window_seconds: args.window_seconds,
            max_requests_per_window: args.max_requests_per_window,
            max_concurrent: args.max_concurrent,
            jitter_ms: args.jitter_ms,
            total_max_concurrent: None,
            total_max_requests_per_window: None,
            total_window_seconds: None,
        }
    }
}

impl TryFrom<UpdateQuotaPolicyWithTotal> for UpdateQuotaPolicy {
    type Error = EngineError;

    fn try_from(args: UpdateQuotaPolicyWithTotal) -> Result<Self, Self::Error> {
        if args.total() != OwnTerms::default() {
            return Err(EngineError::Unavailable { op: "update_quota_policy_with_total" });
        }
        Ok(Self {
            quota_policy_id: args.quota_policy_id,
            window_seconds: args.window_seconds,
            max_requests_per_window: args.max_requests_per_window,
            max_concurrent: args.max_concurrent,
            jitter_ms: args.jitter_ms,
        })
    }
}
