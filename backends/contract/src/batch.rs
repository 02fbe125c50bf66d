//! A commit: change sets of several partitions that become durable together.

use crate::error::StoreError;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Record;
use leasehold_core::time::TimestampMs;

/// The head a writer believes a partition has.
///
/// The store compares all of it before it writes. `seq` counts the commits of
/// this epoch, so that an owner whose commit got lost on the way finds out
/// whether it landed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The partition.
    pub partition: Partition,
    /// Its ownership epoch.
    pub epoch: u64,
    /// The owner's nonce.
    pub nonce: u64,
    /// Commits of this epoch so far; the part makes it one more.
    pub seq: u64,
}

/// One partition's share of a batch.
#[derive(Clone, Debug)]
pub struct Part {
    /// The precondition for applying the part.
    pub expected: Expected,
    /// Partition time of the commit; never decreases.
    pub time: TimestampMs,
    /// The number of its first event; the others follow.
    pub first_event: u64,
    /// The changes to write.
    pub changes: ChangeSet,
}

impl Part {
    /// Returns true if the part adds a record whose kind grows, such as an execution. Other parts grow the
    /// store only by the results of running work.
    pub fn grows(&self) -> bool {
        self.changes.changes.iter().any(|change| change.old.is_none() && change.new.is_some() && change.key.grows())
    }
}

/// Change sets of several partitions, each at most once, in ascending order
/// of partition.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The node that commits.
    pub node: NodeId,
    /// Commits of this node's committer so far.
    pub seq: u64,
    /// The parts.
    pub parts: Vec<Part>,
}

/// The outcome of one part of a batch.
#[derive(Clone, Debug, PartialEq)]
pub enum PartOutcome {
    /// Written.
    Applied,
    /// The head differed: somebody else owns the partition.
    Refused,
    /// It failed for a reason of its own, and the other parts stand as they
    /// are reported. Only from a store on which parts are applied each for
    /// itself; the error says the same of this part as it would say of a batch
    /// of it alone.
    Failed(StoreError),
}

/// Returns true if an execution is deleted and another is created under its id. Its fixed columns change then.
pub fn replaces_execution(change: &Change) -> bool {
    matches!((&change.old, &change.new), (Some(Record::Execution(old)), Some(Record::Execution(new)))
        if !std::sync::Arc::ptr_eq(&old.spec, &new.spec) && old.spec != new.spec)
}
