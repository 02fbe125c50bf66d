//! Defines the command that counts or reserves amounts, and its outcome.
//!
//! The amounts are the usage of a [budget](crate::record::limits), such as tokens. A hard limit refuses amounts, and a
//! soft one only reports that it was passed. `spend.rs` has the rules.

use crate::ids::{BudgetId, ExecutionId, LeaseEpoch};
use crate::partition::Partition;
use crate::record::limits::{Amounts, Stop};
use crate::time::TimestampMs;

/// Outcome of counting or reserving amounts. Among several breached dimensions it names the first by name.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum UsageOutcome {
    /// The amounts count.
    Ok,
    /// The amounts count, and the usage is above a soft limit.
    SoftBreach {
        /// The dimension.
        dimension: String,
        /// Its usage with the amounts.
        current_usage: u64,
        /// Its soft limit.
        soft_limit: u64,
    },
    /// The amounts would pass a hard limit.
    HardBreach {
        /// The dimension.
        dimension: String,
        /// Its usage and reservations without the amounts.
        current_usage: u64,
        /// Its hard limit.
        hard_limit: u64,
    },
    /// An earlier call with this key was counted. Nothing changed.
    AlreadyApplied,
}

/// The action that a call takes with its amounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Spending {
    /// Adds them to the usage.
    Report,
    /// Adds them to the usage, and to the execution's ledger so that they can be refunded.
    Record,
    /// Reserves them for this many milliseconds, or for ten minutes if `None`.
    Reserve(Option<u64>),
    /// Releases a reservation, and adds the amounts that were actually spent to the usage.
    Settle,
}

/// Counts or reserves amounts.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SpendBudget {
    /// The partition that decides.
    pub home: Partition,
    /// The budget.
    pub id: BudgetId,
    /// The action to take with the amounts.
    pub spending: Spending,
    /// The amounts.
    pub amounts: Amounts,
    /// The idempotency key, which also names a reservation. A report may leave it empty to skip deduplication.
    pub key: String,
    /// The execution that spends.
    pub execution_id: Option<ExecutionId>,
    /// Its lease.
    pub lease_epoch: Option<LeaseEpoch>,
}

/// The outcome of [`SpendBudget`].
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Counted {
    /// The outcome for the caller.
    pub outcome: UsageOutcome,
    /// The order to stop the execution, if a hard breach caused one.
    pub stop: Option<Stop>,
    /// When to retry, if only other reservations are in the way and the caller keeps its lease.
    pub retry_at: Option<TimestampMs>,
    /// Warnings about the budget, such as a dimension without a limit.
    pub warnings: Vec<String>,
}

impl From<UsageOutcome> for Counted {
    fn from(outcome: UsageOutcome) -> Self {
        Self { outcome, stop: None, retry_at: None, warnings: Vec::new() }
    }
}
