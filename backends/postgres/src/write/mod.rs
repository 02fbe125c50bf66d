//! Commits batches to PostgreSQL.
//!
//! # Model
//!
//! A batch is one statement, with one [part](leasehold_backend::Part) for each partition that it changes. On a direct
//! connection it is its own transaction and takes one round trip. Refused parts are left out, and the committer's
//! [head](self::head) records which ones. Up to four batches run side by side.
//!
//! # Authority
//!
//! A node's *fence* is a counter that each of its heads has a copy of. A takeover changes the partition and the fence
//! in the previous owner's heads in one transaction. A node can therefore cache its ownership while its fence is
//! unchanged (`ownership_cache`). A commit advances its head only under the cached fence. The server checks the newest
//! version of that row, waiting for its lock if necessary. An earlier takeover thus fails the statement, and a later
//! one waits for the commit.
//!
//! # Failures
//!
//! A statement that the server rejects writes nothing. A takeover makes it fail with a permanent or corruption error,
//! so after such an error the ownership is read again:
//!
//! * If the fence has changed, the batch is sent again without the partitions that the node has lost.
//! * If it has not, the error is returned.
//! * If the node is dead or unknown, or its head does not have the batch's number, all parts are refused.
//!
//! If no response arrives, the committer finds out through `landed` whether the batch was applied.
//!
//! A background task, [`unpack`], writes [packed claims](packs) to their executions' rows. On a slow server, that task
//! or this node's own takeover can hold a row for longer than a commit's lock timeout. If the commit then failed, the
//! node would take its partitions again, and that takeover could time out the next commit. So after a lock timeout the
//! batch is sent once more, while neither runs.

mod audit;
mod erasure;
mod head;
mod landed;
mod lost;
mod ownership_cache;
pub(crate) mod packs;
mod rows;
mod sections;
mod shapes;
mod statement;
pub(crate) mod unpack;
mod values;

pub(crate) use head::COMMITTERS;
pub(crate) use leasehold_backend::sql::rows::number;
pub(crate) use ownership_cache::OwnershipCache;
pub(crate) use packs::Packs;
pub(crate) use shapes::Shapes;

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::errors::is_lock_timeout;
use crate::recorded::RecordedCommit;
use head::Advance;
use leasehold_backend::sql::Counters;
use leasehold_backend::{Acknowledged, Batch, Commits, PartOutcome, Prerequisite, StoreError, StoreResult};
use leasehold_core::partition::Partition;
use leasehold_macros::async_impl;
use rows::Rows;
use statement::Shape;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

/// Maximum tries of a batch that races with takeovers. Each retry requires another takeover.
const TRIES_MAX: usize = 16;

#[async_impl]
impl Commits for PostgresBackend {
    /// Returns 1, as the contract requires of a store that counts each committer's batches. `committers_max` has the
    /// real number.
    fn committers(&self) -> usize {
        1
    }

    /// Returns the number of committers. All but one borrow a reader's connection, and one reader's connection is
    /// always left for reads.
    fn committers_max(&self) -> usize {
        self.pools.readers.size.min(COMMITTERS)
    }

    fn committers_of(&self, _: Partition) -> Range<usize> {
        0..self.committers_max()
    }

    fn commits_are_cheap(&self) -> bool {
        false
    }

    fn is_full(&self) -> bool {
        self.full.load(Relaxed)
    }

    async fn commit(&self, batch: &Batch) -> StoreResult<Vec<PartOutcome>> {
        self.commit_as(0, batch).await
    }

    async fn commit_as(&self, committer: usize, batch: &Batch) -> StoreResult<Vec<PartOutcome>> {
        self.commit_if(committer, batch, &[]).await
    }

    /// Sends the batch without the parts that the node no longer owns, and sends it again if a takeover has raced with
    /// it.
    async fn commit_if(
        &self,
        committer: usize,
        batch: &Batch,
        prerequisites: &[Prerequisite],
    ) -> StoreResult<Vec<PartOutcome>> {
        if committer >= COMMITTERS {
            return Err(StoreError::permanent(format!("there is no committer {committer}")));
        }

        let mut rows = Rows::of(batch)?;
        let mut refused = BTreeSet::new();
        let mut ownership = self.ownership_cache().of(self, committer, batch).await?;
        let mut changed_packs = self.packs.plan(batch, &mut rows, self.pools.dialer.clock.monotonic());
        let causes: Vec<_> = prerequisites.iter().map(|needed| needed.commit).collect();
        let mut exclusive_upkeep = None;

        for _ in 0..TRIES_MAX {
            // The node is dead or unknown, or the store has lost its commits. Its next heartbeat makes it restart.
            let Some(cached) = ownership.clone() else {
                self.restart_detector().lost_by(batch.node);
                return Ok(vec![PartOutcome::Refused; batch.parts.len()]);
            };

            // Leave out the partitions that the node no longer owns.
            let not_owned = cached.lost(batch);
            if !not_owned.is_subset(&refused) {
                rows.drop_partitions(&not_owned);
                refused.extend(not_owned);
            }

            let reached = self.ownership_cache().reached(batch.node);
            let advance =
                Advance { committer, batch, refused: &refused, fence: cached.fence, reached, causes: &causes };
            let Err(error) = send(self, &advance, &rows).await else {
                // The commit has succeeded. Only now may the caches reflect it.
                // A batch whose parts were all refused is not counted by its committer.
                if refused.len() < batch.parts.len() {
                    self.ownership_cache().note_applied(committer, batch);
                }
                changed_packs.retain(|(term, _)| !refused.contains(&term.partition));
                // `note` returns true if there are packed claims, and no task is running to unpack them.
                if self.packs.note(changed_packs) {
                    unpack::start(self);
                }

                Counters::add(&self.counters().commits, 1);
                Counters::add(&self.counters().rows_written, rows.len() as u64);
                let outcome =
                    |partition| if refused.contains(partition) { PartOutcome::Refused } else { PartOutcome::Applied };
                return Ok(batch.parts.iter().map(|part| outcome(&part.expected.partition)).collect());
            };

            // This store's own takeover or unpacking may hold the lock. Wait for them, and keep them out during the
            // retry.
            if exclusive_upkeep.is_none() && is_lock_timeout(&error) {
                exclusive_upkeep = Some(self.upkeep.write().await);
                continue;
            }
            if !matches!(error, StoreError::Corrupt(_) | StoreError::Permanent { .. }) {
                return Err(error);
            }

            // The statement reports a head that does not advance as damaged data. If the fence has changed, the real
            // cause was a takeover, so try again.
            ownership = self.ownership_cache().reload(self, committer, batch).await?;
            if ownership.as_ref().is_some_and(|now| now.fence == cached.fence) {
                // It was no takeover. The head also does not advance if a failover has lost a commit that this batch
                // depends on.
                let is_lost = !causes.is_empty() && lost::find_lost(self, &causes).await?.contains(&true);
                return Err(if is_lost { Prerequisite::lost() } else { error });
            }
        }
        Err(StoreError::busy("the ownership of the batch's partitions keeps changing"))
    }

    async fn landed(&self, batch: &Batch) -> StoreResult<Vec<bool>> {
        self.landed_as(0, batch).await
    }

    async fn landed_as(&self, committer: usize, batch: &Batch) -> StoreResult<Vec<bool>> {
        landed::landed(self, committer, batch).await
    }

    async fn find_lost(&self, parts: &[Acknowledged]) -> StoreResult<Vec<bool>> {
        lost::find_lost(self, parts).await
    }
}

/// Builds the commit statement for these rows, and runs it.
async fn send(store: &PostgresBackend, advance: &Advance<'_>, rows: &Rows) -> StoreResult<()> {
    let shape = store.shapes.choose(Shape::of(rows));
    let text = store.texts().get_or_build("commit", shape.number(), || shape.template());
    let mut binds = Binds::for_commit();
    shape.bind(advance, rows, &mut binds)?;
    let copy = store.recorder().is_on().then(|| RecordedCommit { text: text.clone() });
    store.write_batch(text, binds).await?;
    if let Some(copy) = copy {
        store.recorder().push(copy);
    }
    Ok(())
}
