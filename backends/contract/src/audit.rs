//! Defines the place and the results of a walk that compares derived data with the records.

use leasehold_core::partition::Partition;
use uuid::Uuid;

/// The approximate number of rows or entries that one call checks.
pub const AUDIT_PAGE: usize = 128;

/// A place in the walk. Each store gives the fields their meaning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditPlace {
    /// The number of the pass.
    pub pass: u8,
    /// The number of a partition.
    pub partition: i32,
    /// The last name seen; empty at the start.
    pub after: Vec<u8>,
}

impl AuditPlace {
    /// Returns the place behind the last row of a full page, or else the start of the next of so many passes.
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
    /// The flaws among them.
    pub flaws: Vec<Flaw>,
    /// The place of the next call; `None` after the last.
    pub next: Option<AuditPlace>,
}

/// The kinds of flaws.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FlawKind {
    /// An index entry is missing or contradicts its record.
    Misindexed,
    /// An index entry, a blob or an attempt has lost its record.
    Orphan,
    /// An execution cannot be decoded, or is stored in the place of another. It is never mended.
    Unreadable,
}

/// A difference between derived data and a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flaw {
    /// Its kind.
    pub kind: FlawKind,
    /// The table or key that has it.
    pub table: &'static str,
    /// The partition.
    pub partition: Partition,
    /// The execution concerned, if any.
    pub execution: Option<Uuid>,
    /// The values that the store needs for mending.
    pub evidence: Vec<Vec<u8>>,
}

impl Flaw {
    /// Returns a flaw of an execution, without evidence.
    pub const fn of(kind: FlawKind, table: &'static str, (partition, id): (Partition, Uuid)) -> Self {
        Self { kind, table, partition, execution: Some(id), evidence: Vec::new() }
    }
}
