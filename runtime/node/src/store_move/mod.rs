//! Moves a whole store into a new one, of the same or another kind. This is the machinery of `leasehold migrate --to`.
//!
//! A *mark* is a value in a store that keeps nodes from serving it. The marks record how far the move has come:
//!
//! | after | source's mark | target's mark | can be served |
//! |---|---|---|---|
//! | the checks | none | no store | the source |
//! | freezing the source | frozen | no store | neither |
//! | creating the target, copying, verifying | frozen | unfinished | neither |
//! | retiring the source | retired | unfinished | neither |
//! | enabling the target | retired | none | the target |
//!
//! # Interruptions
//!
//! A marked source cannot change, so a target with the same move id holds a subset of it. Every run therefore does the
//! same: it writes what the target lacks, and then compares everything. Nothing is ever deleted.
//!
//! Each run writes its own node id into both marks and takes the partitions. That fails the commits and the mark
//! changes of an earlier run that is still alive.
//!
//! # Failovers
//!
//! The freeze, the copy and the retirement each reach the store's replicas before the next step begins.
//!
//! # For operators
//!
//! The target takes its other settings from the configuration: `store.wal_limit_mib`, `[store.postgres]` with its
//! `schema`, or `[store.redis]` with its `prefix` and `durability`. On PostgreSQL, the source's role must own its
//! schema. The move copies about 2 MiB at a time, so its memory does not grow with the store.
//!
//! Timers and deadlines are not extended by the downtime. An abandoned copy is never reused. To go back after the
//! source is retired, move the new store into an empty one.

mod checks;
mod chunk;
mod copy;
mod replicas;
mod scan;
mod verify;

pub use chunk::Counts;

use leasehold_backend::transfer::{Mark, NewStore, Stage, Transfer};
use leasehold_backend::{
    Entropy as _, StoreError, StoreIdentity, StoreResult, SystemClock, SystemEntropy, Taken, upgrade,
};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::PartitionConfig;
use replicas::Replicas;

/// A move between two open stores.
pub struct Move<'a> {
    /// The store to move. It must exist.
    pub source: &'a dyn Transfer,
    /// Describes the source in messages, without a password.
    pub source_name: &'a str,
    /// The place of the new store.
    pub target: &'a dyn Transfer,
    /// Describes the target in the same way.
    pub target_name: &'a str,
    /// True if a store exists at the target.
    pub target_exists: bool,
    /// The partition counts of both stores.
    pub config: PartitionConfig,
}

/// The point that a move has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The first checks have passed, and this run has not marked anything yet.
    Checked,
    /// The source rejects nodes and inbox rows.
    Frozen,
    /// The target exists, and is marked as unfinished.
    Created,
    /// The copy is running, and has reached these counts.
    Copying(Counts),
    /// The comparison is running, and has reached these counts.
    Verifying(Counts),
    /// The target equals the source.
    Verified,
    /// The source is retired, and only the target's mark remains to be removed.
    Retired,
    /// A replica does not have the last step yet.
    WaitingForReplicas,
}

/// Receives the progress of a move.
pub type Report<'a> = &'a mut dyn FnMut(Progress);

impl Move<'_> {
    /// Runs or resumes the move. Returns `None` if an earlier run has finished it.
    pub async fn run(&self, report: Report<'_>) -> StoreResult<Option<Counts>> {
        // Run the checks. Both marks are read first: if another run takes over afterwards, they no longer match, and
        // this run cannot replace them.
        let old_source = self.source.mark().await?;
        let old_target = self.target.mark().await?;
        if self.is_finished(old_source.as_ref(), old_target.as_ref()).await? {
            return Ok(None);
        }
        checks::pair(self, old_source.as_ref(), old_target.as_ref())?;
        checks::clocks(self.source, self.target).await?;
        let mut source_replicas = Replicas::of(self.source, self.source_name, self.config);
        let mut target_replicas = Replicas::of(self.target, self.target_name, self.config);
        source_replicas.discover().await?;
        target_replicas.discover().await?;
        let identity = self.upgrade_idle_source().await?;
        report(Progress::Checked);

        // Freeze the source. A resumed move keeps its id and its stage.
        let entropy = SystemEntropy::default();
        let source_mark = Mark {
            stage: old_source.as_ref().map_or(Stage::Frozen, |mark| mark.stage),
            move_id: old_target.as_ref().map_or_else(|| entropy.uuid(), |mark| mark.move_id),
            node: NodeId::from_uuid(entropy.uuid()),
            peer: self.target_name.to_owned(),
        };
        let target_mark = Mark { stage: Stage::Unfinished, peer: self.source_name.to_owned(), ..source_mark };
        replace_mark(self.source, old_source.as_ref(), Some(&source_mark)).await?;
        report(Progress::Frozen);

        // Create the target, or take over that of an earlier run.
        let begin = async {
            source_replicas.confirm(&source_mark, report).await?;
            self.begin(old_target.as_ref(), NewStore { identity: &identity, mark: &target_mark }).await
        };
        let begun = begin.await;
        // Once the target may exist, the source must stay frozen, or the next run could not continue with that target.
        if begun.is_err() && old_source.is_none() && self.target.mark().await?.as_ref() != Some(&target_mark) {
            replace_mark(self.source, Some(&source_mark), None).await?;
        }
        let partitions = begun?;
        report(Progress::Created);

        // Copy and verify.
        copy::run(self, target_mark.node, &partitions, report).await?;
        // Write the mark again, so that it follows the copy in the replication log: a replica that has the mark then
        // has the copy too. If a failover has already lost rows, the verification notices.
        replace_mark(self.target, Some(&target_mark), Some(&target_mark)).await?;
        target_replicas.confirm(&target_mark, report).await?;
        let counts = verify::run(self, report).await?;
        report(Progress::Verified);

        // Retire the source before enabling the target, so that the two can never both be served.
        let retired = Mark { stage: Stage::Retired, ..source_mark.clone() };
        replace_mark(self.source, Some(&source_mark), Some(&retired)).await?;
        source_replicas.confirm(&retired, report).await?;
        report(Progress::Retired);

        replace_mark(self.target, Some(&target_mark), None).await?;
        Ok(Some(counts))
    }

    /// Returns true if the source is retired, and the target is an unmarked store with the same store id.
    async fn is_finished(&self, source: Option<&Mark>, target: Option<&Mark>) -> StoreResult<bool> {
        if source.is_none_or(|mark| mark.stage != Stage::Retired) || !self.target_exists || target.is_some() {
            return Ok(false);
        }
        let source = self.source.prepare_for_move(&self.config, None).await?;
        Ok(self.target.prepare(&self.config).await?.store_id == source.store_id)
    }

    /// Checks the source before upgrading it, so that an older server can still use it after a rejection.
    async fn upgrade_idle_source(&self) -> StoreResult<StoreIdentity> {
        // Preparing a SQLite file already upgrades it. The other stores must be prepared before they are read.
        if self.source.exclusive() {
            checks::idle(self.source, self.config).await?;
        }
        let identity = self.source.prepare_for_move(&self.config, None).await?;
        if !self.source.exclusive() {
            checks::idle(self.source, self.config).await?;
        }

        upgrade::switch(self.source, &SystemClock::default()).await?;
        Ok(identity)
    }

    /// Fences the frozen source, and creates or takes over the target. Returns the source's partitions.
    async fn begin(&self, old_target: Option<&Mark>, new: NewStore<'_>) -> StoreResult<Vec<Taken>> {
        // A node whose lease has expired may still have a commit on its way. New epochs reject it.
        let node = new.mark.node;
        register_alone(self.source, node).await?;
        let partitions = take_all(self.source, self.config, node, 0).await?;
        self.source.bury_node(node, true).await?;
        checks::idle(self.source, self.config).await?;

        self.target.prepare_for_move(&self.config, Some(new)).await?;
        if old_target.is_some() {
            replace_mark(self.target, old_target, Some(new.mark)).await?;
        } else if self.target.mark().await?.as_ref() != Some(new.mark) {
            return Err(checks::not_empty(self.target_name));
        }
        Ok(partitions)
    }
}

/// Lets a frozen source be served again. Returns its former mark, or `None` if it was not being moved.
pub async fn abandon(source: &dyn Transfer) -> StoreResult<Option<Mark>> {
    let Some(mark) = source.mark().await? else { return Ok(None) };
    if mark.stage != Stage::Frozen {
        return Err(mark.obstacle().into());
    }
    replace_mark(source, Some(&mark), None).await?;
    Ok(Some(mark))
}

/// Replaces a store's mark. Fails if the store no longer has the mark `old`.
async fn replace_mark(store: &dyn Transfer, old: Option<&Mark>, new: Option<&Mark>) -> StoreResult<()> {
    if store.swap_mark(old, new).await? { Ok(()) } else { Err(overtaken()) }
}

fn overtaken() -> StoreError {
    StoreError::refused(
        "Another `leasehold migrate` has taken over or abandoned this move, or a store has lost writes in a restart \
         or a failover.",
    )
}

/// Registers this run's node, and marks all other nodes as dead.
async fn register_alone(store: &dyn Transfer, node: NodeId) -> StoreResult<()> {
    // The mark keeps other nodes away, so the lease can expire at once. After a kill, nobody has to wait for it.
    store.register_node(node, 0).await?;
    for other in store.nodes().await?.iter().filter(|row| row.node != node && !row.dead) {
        if !store.bury_node(other.node, store.exclusive()).await? {
            return Err(checks::in_use(other, store.now().await?));
        }
    }
    Ok(())
}

/// Takes every partition, under epochs of at least `floor`.
async fn take_all(store: &dyn Transfer, config: PartitionConfig, node: NodeId, floor: u64) -> StoreResult<Vec<Taken>> {
    let partitions: Vec<_> = config.all().collect();
    let taken = store.take_partitions(node, nonce(node), &partitions, floor).await?;
    if taken.len() == partitions.len() { Ok(taken) } else { Err(overtaken()) }
}

/// Derives from a node's id the number that the store saves with each partition taken, and checks in each commit.
fn nonce(node: NodeId) -> u64 {
    node.as_uuid().as_u64_pair().1
}
