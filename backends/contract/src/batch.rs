//! Defines how a node writes to a store.
//!
//! A committer sends a [`Batch`] with one [`Part`] per partition. Each part is atomic, and is fenced by the
//! partition's *head*: its ownership epoch, its owner's nonce and its commit count ([`Expected`]). The store refuses
//! a part whose head does not match, so a former owner cannot write. If a response is lost, [`Commits::landed`] finds
//! out which parts were applied.
//!
//! The *nonce* is a random number that a node draws each time it registers.

use crate::error::{StoreError, StoreResult};
use crate::inspect::Capacity;
use async_trait::async_trait;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Record;
use leasehold_core::time::TimestampMs;

/// Applies batches of changes.
#[async_trait]
pub trait Commits {
    /// Returns the number of committers per node, at least one. Each has one batch in flight. A partition may switch
    /// committers, but only after the response to its last commit.
    ///
    /// With several committers, one batch is built while another is applied.
    ///
    /// A store that tracks [`Batch::seq`] must know which committer has sent a batch, and [`commit`](Self::commit) does
    /// not say. Such a store must return 1 here, and give the real number in [`committers_max`](Self::committers_max).
    /// A wrapper around the store that forwards only this method and `commit` then safely gets a single committer.
    fn committers(&self) -> usize;

    /// Returns the number of committers that call [`commit_as`](Self::commit_as). A node reads it once each time that
    /// it registers under a new id.
    fn committers_max(&self) -> usize {
        self.committers()
    }

    /// Returns the non-empty range of committers that may send a partition's next commit. It is called for each
    /// commit.
    fn committers_of(&self, _partition: Partition) -> std::ops::Range<usize> {
        0..self.committers()
    }

    /// Returns true if a commit waits for no disk and no replica, so that two small ones cost little more than one.
    fn commits_are_cheap(&self) -> bool {
        self.committers() > 1
    }

    /// Returns the used and maximum size of each server that has a size limit.
    async fn capacities(&self) -> StoreResult<Vec<Capacity>> {
        Ok(Vec::new())
    }

    /// Returns true while the store is out of space. Creates are then refused, but running executions can still
    /// finish.
    fn is_full(&self) -> bool;

    /// Applies a batch, and returns one outcome per part.
    ///
    /// Each part is atomic. A part whose head does not match is refused, and the others are still applied. On `Ok`,
    /// every applied part has the configured durability, and the committer's batch count increases by one, even if
    /// all parts were refused.
    ///
    /// A store that applies parts independently reports their errors as [`PartOutcome::Failed`]. To resolve parts
    /// that failed with [`StoreError::Unknown`], call [`landed`] with a batch of those parts and the same `seq`.
    ///
    /// # Errors
    ///
    /// An error applies to every part: none was applied ([`StoreError::Busy`],
    /// [`StoreError::Full`], [`StoreError::Permanent`]), or every outcome is unknown
    /// ([`StoreError::Unknown`]).
    ///
    /// [`landed`]: Self::landed
    async fn commit(&self, batch: &Batch) -> StoreResult<Vec<PartOutcome>>;

    /// Returns, for each part of a batch with an unknown outcome, whether it has *landed*, that is, was applied.
    ///
    /// Re-acquire the partitions first: the new epoch fences off any commit still in flight.
    async fn landed(&self, batch: &Batch) -> StoreResult<Vec<bool>>;

    /// Applies a batch for the given committer. [`commit`](Self::commit) is the same for committer 0.
    ///
    /// Each committer numbers its batches from 0. When one re-acquires its partitions, the others are not affected.
    async fn commit_as(&self, _committer: usize, batch: &Batch) -> StoreResult<Vec<PartOutcome>> {
        self.commit(batch).await
    }

    /// Acts as [`commit_as`](Self::commit_as), but applies no part whose prerequisites the store has lost.
    ///
    /// The check and the write are atomic, so no failover can come between them. Such a part, or its whole batch, fails
    /// with [`Prerequisite::lost`]. A [sharded](Self::is_sharded) store gets no prerequisites, and one that cannot lose
    /// commits under a running node may ignore them.
    async fn commit_if(
        &self,
        committer: usize,
        batch: &Batch,
        _prerequisites: &[Prerequisite],
    ) -> StoreResult<Vec<PartOutcome>> {
        self.commit_as(committer, batch).await
    }

    /// Answers as [`landed`](Self::landed) does, for a batch of [`commit_as`](Self::commit_as).
    async fn landed_as(&self, _committer: usize, batch: &Batch) -> StoreResult<Vec<bool>> {
        self.landed(batch).await
    }

    /// Returns true for each acknowledged part that the store has certainly lost, in a failover or a restore.
    ///
    /// The parts must be less than a week old, because a store then forgets dead nodes.
    async fn find_lost(&self, parts: &[Acknowledged]) -> StoreResult<Vec<bool>> {
        Ok(vec![false; parts.len()])
    }

    /// Returns true if some partitions can lose their latest commits while others keep theirs.
    fn is_sharded(&self) -> bool {
        false
    }

    /// Waits until a failover can no longer lose the commits that a partition has now. It delays no commit.
    ///
    /// Only a [sharded](Self::is_sharded) store waits.
    ///
    /// # Errors
    ///
    /// [`StoreError::Busy`] if a server was replaced since the node registered. The commits may be lost already.
    async fn wait_for_replicas(&self, _partition: Partition) -> StoreResult<Replication> {
        Ok(Replication::Confirmed)
    }
}

/// The head that a partition must have for a part to be applied.
///
/// The store compares every field before it writes. `seq` lets an owner find out whether a commit was applied when
/// the response was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The partition.
    pub partition: Partition,
    /// Its ownership epoch.
    pub epoch: u64,
    /// The owner's nonce.
    pub nonce: u64,
    /// The number of commits in this epoch so far. Applying the part increments it.
    pub seq: u64,
}

/// One partition's share of a batch.
#[derive(Clone, Debug)]
pub struct Part {
    /// The precondition for applying the part.
    pub expected: Expected,
    /// The time of the commit on the clock by which the partition's rules decide. It never decreases.
    pub time: TimestampMs,
    /// The number of the part's first event. Later events are numbered consecutively.
    pub first_event: u64,
    /// The changes to write.
    pub changes: ChangeSet,
}

impl Part {
    /// Returns true if the part adds new work, such as an execution, rather than only the results of running work.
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
    /// The number of batches that this committer has committed so far.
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
    /// Only this part failed. The error means the same as it would for a batch with just this part. Only stores that
    /// apply parts independently return it.
    Failed(StoreError),
}

/// Identifies a part of a batch that the store has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acknowledged {
    /// The node that sent the batch.
    pub node: NodeId,
    /// The committer of that node.
    pub committer: usize,
    /// The sequence number of the batch.
    pub batch: u64,
    /// The head of the partition before the part was applied.
    pub expected: Expected,
}

impl Acknowledged {
    /// Returns true if a partition's stored heads prove that the part is gone.
    ///
    /// `previous` is the last head before `current` under which anything was written. If that is already from a later
    /// epoch, the heads prove nothing.
    pub fn is_missing_from(&self, current: Option<Expected>, previous: Option<Expected>) -> bool {
        let Expected { epoch, nonce, seq, .. } = self.expected;
        match current.iter().chain(&previous).find(|head| head.epoch == epoch && head.nonce == nonce) {
            // The part would have raised the commit count above `seq`.
            Some(head) => head.seq <= seq,
            // No stored head is from the part's epoch. If the part still existed, `previous` would be from that epoch
            // or from a later one.
            None => previous.is_none_or(|head| head.epoch <= epoch),
        }
    }
}

/// An earlier commit, of any partition and any node, that has caused changes in a part.
///
/// If a failover has lost that commit, the part must not be applied, or the store would have an effect without its
/// cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prerequisite {
    /// The partition of that part.
    pub of: Partition,
    /// The commit that the store must still have.
    pub commit: Acknowledged,
}

impl Prerequisite {
    /// Returns the error for a commit that the store no longer has.
    pub fn lost() -> StoreError {
        StoreError::permanent("the store has lost the commit that caused this change")
    }
}

/// The result of waiting for the replicas of a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replication {
    /// Every replica that could be promoted has the commits, or there is no such replica.
    Confirmed,
    /// The store has stopped waiting, for this reason.
    Unconfirmed(String),
}

/// Returns true if the change replaces a deleted execution with a new one of the same id. The store must then also
/// rewrite the columns that normally never change.
pub fn replaces_execution(change: &Change) -> bool {
    matches!((&change.old, &change.new), (Some(Record::Execution(old)), Some(Record::Execution(new)))
        if !std::sync::Arc::ptr_eq(&old.spec, &new.spec) && old.spec != new.spec)
}
