//! Extends the released arguments for creating and updating a budget with newer options, such as a cron expression for
//! its resets.
//!
//! A released struct cannot gain fields, so each has a twin here, which the HTTP API uses under the released name.

use crate::budgets::{CreateBudget, StopWork, UpdateBudget};
use leasehold_core::ids::BudgetId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Declares the fields of a released type with those of a calendar, and the conversions between the two types.
macro_rules! with_calendar {
    (
        $(#[$about:meta])* $name:ident($released:ident) { $($(#[$doc:meta])* $field:ident: [$($type:tt)*],)* }
        $(#[$meaning:meta] $label:ident)?
    ) => {
        $(#[$about])*
        #[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
        #[schema(as = $released)]
        #[non_exhaustive]
        pub struct $name {
            $($(#[$doc])* pub $field: $($type)*,)*
            /// A cron expression for the resets, such as `@monthly`. Setting it removes the reset interval. Use it for
            /// a billing period, because a manual or late reset shifts all later resets of an interval.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub reset_cron: Option<String>,
            /// The time zone of the cron expression, such as `Europe/Berlin`. The default is UTC.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub reset_time_zone: Option<String>,
            /// True lets executions that have already started continue while the budget is used up, for example after a
            /// sleep. Only new executions, new children and replays then wait. Those that continue can overspend unless
            /// they reserve first, because a reservation over the limit is still rejected.
            #[serde(skip_serializing_if = "Option::is_none")]
            pub finish_started: Option<bool>,
            $(#[$meaning] #[serde(skip_serializing_if = "Option::is_none")] pub $label: Option<String>,)?
        }

        impl $name {
            /// Returns the released arguments, the cron text and the zone.
            #[doc(hidden)]
            pub fn into_parts(self) -> ($released, Option<String>, Option<String>) {
                ($released { $($field: self.$field),* }, self.reset_cron, self.reset_time_zone)
            }
        }

        impl From<$released> for $name {
            fn from(args: $released) -> Self {
                Self {
                    $($field: args.$field,)*
                    reset_cron: None,
                    reset_time_zone: None,
                    finish_started: None,
                    $($label: None)?
                }
            }
        }

        impl TryFrom<$name> for $released {
            type Error = crate::EngineError;

            fn try_from(args: $name) -> Result<Self, Self::Error> {
                if args.finish_started == Some(true) {
                    return Err(crate::EngineError::Unavailable { op: "finish_started" });
                }
                match args.into_parts() {
                    (released, None, None) => Ok(released),
                    _ => Err(crate::EngineError::Unavailable { op: "reset_cron" }),
                }
            }
        }
    };
}

with_calendar! {
    /// Arguments of `create_budget`, with a calendar. A budget has at most 64 dimensions.
    ///
    /// After the budget rejects spending, its executions cannot start until that amount is available, or the budget is
    /// reset or updated. Spending over a soft limit is added to the usage, and produces the event `budget_breached`.
    /// Creating a budget again with different limits changes nothing, and gives a warning. A stopped budget stays
    /// stopped if you reset or update it.
    CreateBudgetWithWarnings(CreateBudget) {
        /// A UUID of the caller's choice.
        budget_id: [BudgetId],
        /// The most that each dimension may use. A limit of 0 allows nothing.
        #[serde(default)]
        hard_limits: [BTreeMap<String, u64>],
        /// The usage above which a report is answered with a warning. 0 is no limit.
        #[serde(default)]
        soft_limits: [BTreeMap<String, u64>],
        /// The time between resets, at least one second. 0 is never. It counts from the creation or the last reset, so
        /// one manual or late reset shifts all later ones. For a billing period, use `reset_cron`.
        #[serde(default)]
        reset_interval_ms: [u64],
        /// The effect on a running execution whose reported usage exceeds a hard limit.
        #[serde(default)]
        stop_work: [StopWork],
        /// A label for the kind of owner, such as `tenant`.
        #[serde(default)]
        scope_type: [String],
        /// A label for the owner.
        #[serde(default)]
        scope_id: [String],
        /// A label that the engine stores and does not interpret.
        #[serde(default)]
        enforcement_mode: [String],
        /// A label that the engine stores and does not interpret.
        #[serde(default)]
        on_hard_limit: [String],
        /// A label that the engine stores and does not interpret.
        #[serde(default)]
        on_soft_limit: [String],
    }
    /// The name that lists show. The id must be the UUID of version 5 of `budget/NAME` under the nil UUID.
    name
}

impl CreateBudgetWithWarnings {
    /// Sets a name and [its id](BudgetId::named), and leaves every other field unset.
    pub fn named(name: &str) -> Self {
        Self { name: Some(name.to_owned()), ..CreateBudget::new(BudgetId::named(name)).into() }
    }
}

with_calendar! {
    /// Arguments of `update_budget`, with a calendar. Refused with `budget_not_found`.
    UpdateBudgetWithCalendar(UpdateBudget) {
        /// The budget.
        budget_id: [BudgetId],
        /// The hard limits to change. A limit of 0 allows nothing.
        #[serde(default)]
        hard_limits: [BTreeMap<String, u64>],
        /// The dimensions whose hard limits to remove.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        remove_hard_limits: [Vec<String>],
        /// The soft limits to change. 0 removes one.
        #[serde(default)]
        soft_limits: [BTreeMap<String, u64>],
        /// A new time between resets, counted from now. 0 is never. It replaces a cron expression.
        reset_interval_ms: [Option<u64>],
        /// A new fate for executions that breach a hard limit.
        stop_work: [Option<StopWork>],
    }
}
