//! Defines the cursor and the results of a store audit, which `leasehold doctor --deep` runs.
//!
//! A store derives its indexes from its records, so the two can disagree after damage or a manual edit. An audit scans
//! the store page by page while commits continue, and reports each disagreement as a [`Flaw`].

use leasehold_core::partition::Partition;
use uuid::Uuid;

/// The approximate number of rows or entries that one call checks.
pub const AUDIT_PAGE: usize = 128;

/// The cursor of an audit. Each store defines what the fields mean.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditCursor {
    /// The current pass, from 0. A store divides its checks into passes, which run one after another.
    pub pass: u8,
    /// The number of the partition that the scan has reached.
    pub partition: i32,
    /// The key of the last row or entry that was checked. It is empty at the start of a pass.
    pub after: Vec<u8>,
}

impl AuditCursor {
    /// Returns the cursor after `last`, the last row of a full page. Without one, returns the start of the next pass,
    /// or `None` after the final pass.
    pub fn next(&self, last: Option<(Partition, Uuid)>, passes: u8) -> Option<Self> {
        match last {
            Some((partition, id)) => {
                Some(Self { pass: self.pass, partition: partition.number(), after: id.as_bytes().to_vec() })
            }
            None => (self.pass < passes - 1).then(|| Self { pass: self.pass + 1, ..Self::default() }),
        }
    }
}

/// The result of one call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditPage {
    /// The number of rows or entries checked.
    pub checked: usize,
    /// The inconsistencies that were found.
    pub flaws: Vec<Flaw>,
    /// The cursor for the next call; `None` when the audit is complete.
    pub next: Option<AuditCursor>,
}

/// The kinds of inconsistency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FlawKind {
    /// An index entry is missing or contradicts its record.
    Misindexed,
    /// An index entry, a blob (a payload or a result) or an attempt belongs to a record that no longer exists.
    Orphan,
    /// An execution cannot be decoded, or is stored under the wrong id. This is never repaired automatically.
    Unreadable,
}

/// A difference between derived data and a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flaw {
    /// Its kind.
    pub kind: FlawKind,
    /// The SQL table or the Redis key in which the flaw was found.
    pub table: &'static str,
    /// The partition.
    pub partition: Partition,
    /// The execution concerned, if any.
    pub execution: Option<Uuid>,
    /// The values that the store needs for the repair.
    pub evidence: Vec<Vec<u8>>,
}

impl Flaw {
    /// Returns a flaw of an execution, without evidence.
    pub const fn of(kind: FlawKind, table: &'static str, (partition, id): (Partition, Uuid)) -> Self {
        Self { kind, table, partition, execution: Some(id), evidence: Vec::new() }
    }
}
