//! Defines the arguments and responses of the budget and quota operations that also return warnings.
//!
//! The released responses cannot gain a field, so each such operation has a twin on the same route. A warning reports a
//! likely mistake that is not an error.

use crate::budgets::{RecordSpend, ReportUsage, ReportUsageAdmin, ReserveBudget, SettleBudget};
use crate::quotas::CreateQuotaPolicy;
use leasehold_core::command::limits::{LimitOutcome, UsageOutcome};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

/// Gives each operation a type of its own, with the JSON and the schema of the arguments that it wraps.
macro_rules! arguments {
    ($($name:ident($released:ident);)*) => {$(
        #[doc = concat!("[`", stringify!($released), "`] for an answer with warnings. Make it with `into`.")]
        #[derive(Clone, Debug, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name($released);

        impl From<$released> for $name {
            fn from(args: $released) -> Self {
                Self(args)
            }
        }

        impl From<$name> for $released {
            fn from(args: $name) -> Self {
                args.0
            }
        }

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                $released::schema()
            }
        }

        impl ToSchema for $name {
            fn name() -> Cow<'static, str> {
                $released::name()
            }

            fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
                $released::schemas(schemas);
            }
        }
    )*};
}

arguments! {
    ReportUsageWithWarnings(ReportUsage);
    ReportUsageAdminWithWarnings(ReportUsageAdmin);
    RecordSpendWithWarnings(RecordSpend);
    ReserveBudgetWithWarnings(ReserveBudget);
    SettleBudgetWithWarnings(SettleBudget);
}

/// Arguments of `create_quota_policy`. Refused with `invalid_quota_spec`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = CreateQuotaPolicy)]
#[non_exhaustive]
pub struct CreateQuotaPolicyWithWarnings {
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

impl CreateQuotaPolicyWithWarnings {
    /// Sets a name and [its id](QuotaPolicyId::named), and leaves every other field unset.
    pub fn named(name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..CreateQuotaPolicy::new(QuotaPolicyId::named(name)).into() }
    }
}

impl From<CreateQuotaPolicy> for CreateQuotaPolicyWithWarnings {
    fn from(args: CreateQuotaPolicy) -> Self {
        let CreateQuotaPolicy { quota_policy_id, window_seconds, max_requests_per_window, max_concurrent, jitter_ms } =
            args;
        Self {
            quota_policy_id,
            window_seconds,
            max_requests_per_window,
            max_concurrent,
            jitter_ms,
            name: None,
            total_max_concurrent: None,
            total_max_requests_per_window: None,
            total_window_seconds: None,
        }
    }
}

/// Leaves out the name and the total.
impl From<CreateQuotaPolicyWithWarnings> for CreateQuotaPolicy {
    fn from(args: CreateQuotaPolicyWithWarnings) -> Self {
        let CreateQuotaPolicyWithWarnings {
            quota_policy_id,
            window_seconds,
            max_requests_per_window,
            max_concurrent,
            jitter_ms,
            ..
        } = args;
        Self { quota_policy_id, window_seconds, max_requests_per_window, max_concurrent, jitter_ms }
    }
}

/// The response to creating a budget or a quota policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LimitAnswer {
    /// The outcome.
    #[serde(flatten)]
    pub outcome: LimitOutcome,
    /// Warnings: each limit of 0, and each field in which an existing definition differs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl From<LimitOutcome> for LimitAnswer {
    fn from(outcome: LimitOutcome) -> Self {
        Self { outcome, warnings: Vec::new() }
    }
}

/// The response to counting or reserving amounts.
///
/// A budget that rejects an amount still responds with status 200, so check the outcome for `hard_breach`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UsageAnswer {
    /// The outcome.
    #[serde(flatten)]
    pub outcome: UsageOutcome,
    /// When to try again, if the reservation failed only because of other reservations and the caller keeps its lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<Rfc3339>,
    /// Warnings: a budget that does not exist or is stopped, and each dimension without a limit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl From<UsageOutcome> for UsageAnswer {
    fn from(outcome: UsageOutcome) -> Self {
        Self { outcome, retry_at: None, warnings: Vec::new() }
    }
}
