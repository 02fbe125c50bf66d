//! Defines the types of `reconcile_execution_index`, `reconcile_flow_counters` and `check_journals`.
//!
//! These operations check one page of the store at a time for inconsistencies, called *flaws*. To *mend* a flaw is to
//! repair it.

use leasehold_core::ids::ExecutionId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `reconcile_execution_index`. Refused with `invalid_input` for a malformed cursor or limit.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReconcileIndex {
    /// The `next` of the previous call.
    pub cursor: Option<String>,
    /// The approximate number of entries to check, from 1 to 10,000; by default 2,000.
    pub limit: Option<u32>,
    /// Report inconsistencies without repairing them.
    #[serde(default)]
    pub dry_run: bool,
}

/// Arguments of `reconcile_flow_counters`. Refused with `invalid_input` for a malformed cursor or limit.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReconcileFlowCounters {
    /// The `next` of the previous call.
    pub cursor: Option<String>,
    /// The most flows to count, from 1 to 1,000; by default 100. A page also ends after 10,000 members.
    pub limit: Option<u32>,
    /// Counts wrong flows without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// Arguments of `check_journals`. Refused with `invalid_input` for a malformed cursor or limit.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CheckJournals {
    /// The `next` of the previous call.
    pub cursor: Option<String>,
    /// The most executions to read, from 1 to 1,000; by default 1,000. A page also ends after 10,000 entries.
    pub limit: Option<u32>,
}

/// The result of checking one share of the store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct IndexReconciled {
    /// The number of rows and entries checked. It depends on the store's layout.
    pub processed: u32,
    /// The inconsistencies found. One execution may have several.
    pub flaws: Vec<IndexFlaw>,
    /// The cursor of the next call; absent after the last.
    pub next: Option<String>,
}

/// A difference between a record and the data derived from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct IndexFlaw {
    /// The kind of difference.
    pub kind: IndexFlawKind,
    /// The partition and the table or key.
    pub place: String,
    /// The execution concerned, if any.
    pub execution_id: Option<ExecutionId>,
    /// True if this call repaired the inconsistency.
    pub mended: bool,
}

impl IndexFlaw {
    /// Describes a flaw.
    pub const fn new(kind: IndexFlawKind, place: String, execution_id: Option<ExecutionId>, mended: bool) -> Self {
        Self { kind, place, execution_id, mended }
    }
}

/// The kinds of inconsistency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum IndexFlawKind {
    /// An index entry is missing or contradicts its record. Mending derives it again.
    Misindexed,
    /// An index entry, a payload, a result or an attempt has lost its record. Mending deletes it.
    Orphan,
    /// An execution cannot be read. Only a backup can bring it back.
    Unreadable,
    /// A journal contradicts its execution, or a child its parent. Only a backup can bring the records back.
    Damaged,
}
