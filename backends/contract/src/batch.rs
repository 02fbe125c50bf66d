//! A commit: change sets of several partitions that become durable together.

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
    /// Returns the number of committers per node, at least one. Each has one batch in flight.
    /// A partition may change its committer, but only after the answer to its last commit.
    ///
    /// With several, one batch is built while another is applied. A store that numbers batches must return one,
    /// because a wrapper may pass on only this and [`commit`](Self::commit).
    fn committers(&self) -> usize;

    /// Returns the number of committers that call [`commit_as`](Self::commit_as). A node asks once in each life.
    fn committers_max(&self) -> usize {
        self.committers()
    }

    /// Returns the committers that may take a partition's next commit, at least one. It is asked for each commit.
    fn committers_of(&self, _partition: Partition) -> std::ops::Range<usize> {
        0..self.committers()
    }

    /// Returns true if a commit waits for no disk and no replica, so that two small ones cost little more than one.
    fn commits_are_cheap(&self) -> bool {
        self.committers() > 1
    }

    /// Reads the size of each server that has a limit on it.
    async fn capacities(&self) -> StoreResult<Vec<Capacity>> {
        Ok(Vec::new())
    }

    /// Returns true while the store accepts no growth. Creates are refused meanwhile, but running executions may end.
    fn is_full(&self) -> bool;

    /// Applies a batch. Per part all or nothing; a part whose expected head
    /// differs is refused and the others go through. When it returns `Ok`,
    /// every applied part is as durable as the store was configured to be, and
    /// the committer's count of batches goes up by one, even where every part
    /// was refused.
    ///
    /// A store that applies parts each for itself reports per part what became
    /// of it, so that one that fails takes no other along. Of a part that
    /// [failed](PartOutcome::Failed) as [`StoreError::Unknown`], [`landed`]
    /// tells more, asked with a batch of such parts under the same number.
    ///
    /// # Errors
    ///
    /// An error applies to every part: none was applied ([`StoreError::Busy`],
    /// [`StoreError::Full`], [`StoreError::Permanent`]), or every outcome is unknown
    /// ([`StoreError::Unknown`]).
    ///
    /// [`landed`]: Self::landed
    async fn commit(&self, batch: &Batch) -> StoreResult<Vec<PartOutcome>>;

    /// Tells for each part of a batch whose outcome is unknown whether it was
    /// applied. Only asked after its partitions were taken anew, which shuts
    /// out a commit that is still on its way.
    async fn landed(&self, batch: &Batch) -> StoreResult<Vec<bool>>;

    /// Applies a batch of one of the node's committers. [`commit`](Self::commit) is that of committer 0.
    ///
    /// Each counts its own batches from 0. When one takes its partitions anew, the others go on undisturbed.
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
            Some(head) => head.seq <= seq,
            None => previous.is_none_or(|head| head.epoch <= epoch),
        }
    }
}

/// An earlier commit, of any partition and any node, that has caused changes in a part.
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

/// Returns true if an execution is deleted and another is created under its id. Its fixed columns change then.
pub fn replaces_execution(change: &Change) -> bool {
    matches!((&change.old, &change.new), (Some(Record::Execution(old)), Some(Record::Execution(new)))
        if !std::sync::Arc::ptr_eq(&old.spec, &new.spec) && old.spec != new.spec)
}
