//! The types of the operations that add warnings to the answers of budgets and quota policies.

use crate::budgets::{RecordSpend, ReportUsage, ReportUsageAdmin, ReserveBudget, SettleBudget};
use crate::quotas::CreateQuotaPolicy;
use leasehold_core::command::limits::{LimitOutcome, UsageOutcome};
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
    CreateQuotaPolicyWithWarnings(CreateQuotaPolicy);
    ReportUsageWithWarnings(ReportUsage);
    ReportUsageAdminWithWarnings(ReportUsageAdmin);
    RecordSpendWithWarnings(RecordSpend);
    ReserveBudgetWithWarnings(ReserveBudget);
    SettleBudgetWithWarnings(SettleBudget);
}

/// The answer to creating a budget or a quota policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LimitAnswer {
    /// The outcome.
    #[serde(flatten)]
    pub outcome: LimitOutcome,
    /// For people: each limit of 0, and each field in which an existing definition differs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl From<LimitOutcome> for LimitAnswer {
    fn from(outcome: LimitOutcome) -> Self {
        Self { outcome, warnings: Vec::new() }
    }
}

/// The answer to counting or reserving amounts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UsageAnswer {
    /// The outcome.
    #[serde(flatten)]
    pub outcome: UsageOutcome,
    /// The time for another try, if a reservation lacks only reserved room and the caller keeps its lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<Rfc3339>,
    /// For people: a budget that does not exist or is stopped, and each dimension without a limit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl From<UsageOutcome> for UsageAnswer {
    fn from(outcome: UsageOutcome) -> Self {
        Self { outcome, retry_at: None, warnings: Vec::new() }
    }
}
