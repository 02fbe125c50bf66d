//! Caches the partitions that a node owns, so that a commit need not check each of them.
//!
//! A takeover changes the partitions and raises the affected nodes' [fence counters](super#authority) in one
//! transaction. The cache is therefore valid while the node's fence is unchanged.
//!
//! The cache also remembers each committer's commit count. A row in `heads` that is behind the remembered count shows
//! that the store has lost a commit.

use super::head::HEADS;
use super::number;
use crate::PostgresBackend;
use crate::binds::Binds;
use leasehold_backend::sql::Column;
use leasehold_backend::{Batch, Expected, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// Reads a live node's fence and partitions.
///
/// It returns no rows unless the row in `heads` of the committer `$3` has the batch's number `$2`, and each of the
/// node's rows there has at least its remembered count in the array `$4`.
const OWNERSHIP: &str = "\
    SELECT n.fence, p.partition, p.epoch, p.nonce \
    FROM @nodes AS n LEFT JOIN @partitions AS p ON p.owner = n.node WHERE n.node = $1 AND NOT n.dead \
    AND (SELECT bool_or(r.place - 1 = $3::int4 AND h.seq = $2::int8) AND bool_and(coalesce(h.seq, 0) >= r.seq) \
        FROM unnest($4::int8[]) WITH ORDINALITY AS r (seq, place) LEFT JOIN LATERAL (SELECT o.seq FROM @heads AS o \
            WHERE o.node = $1 AND o.committer = r.place::int4 - 1 ORDER BY o.seq DESC LIMIT 1) AS h ON true)";

/// A node's fence, and what it owned when that was read.
#[derive(Debug)]
pub(super) struct CachedOwnership {
    node: NodeId,
    pub(super) fence: i64,
    /// The epoch of each owned partition, and the random number (*nonce*) with which the node has taken it.
    owned: HashMap<Partition, (u64, u64)>,
}

impl CachedOwnership {
    /// Reads the ownership of the batch's node. Returns `None` if the node is dead, unknown or out of sequence, or if
    /// the store has lost one of its commits.
    async fn read(store: &PostgresBackend, committer: usize, batch: &Batch) -> StoreResult<Option<Self>> {
        let node = batch.node;
        let seq = number("commit sequence", batch.seq)?;
        let reached = store.ownership_cache().reached(node);
        let bind_values = || {
            let mut binds = Binds::default();
            binds.uuid(node.as_uuid());
            binds.int(seq);
            binds.small_int(committer as i32);
            binds.ints(reached.into_iter());
            binds
        };
        let rows = store.read(OWNERSHIP, bind_values).await?;
        let Some(first) = rows.first() else { return Ok(None) };
        let column = Column::of(first, "nodes", &node);
        let fence = column.int(0, "fence")?;
        let mut owned = HashMap::with_capacity(rows.len());
        for row in &rows {
            let column = Column::of(row, "partitions", &node);
            // A node without partitions has one row that names none.
            if column.maybe_int(2, "epoch")?.is_none() {
                continue;
            }
            let nonce = column.int(3, "nonce")?.cast_unsigned();
            owned.insert(column.partition(1, "partition")?, (column.count(2, "epoch")?, nonce));
        }
        Ok(Some(Self { node, fence, owned }))
    }

    fn owns(&self, expected: &Expected) -> bool {
        self.owned.get(&expected.partition) == Some(&(expected.epoch, expected.nonce))
    }

    /// Returns the partitions of a batch that the node does not own under the expected epoch and nonce.
    pub(super) fn lost(&self, batch: &Batch) -> BTreeSet<Partition> {
        let lost = batch.parts.iter().map(|part| &part.expected).filter(|expected| !self.owns(expected));
        lost.map(|expected| expected.partition).collect()
    }
}

/// The cached fence and ownership of the committing node.
#[derive(Debug, Default)]
pub(crate) struct OwnershipCache {
    latest: Mutex<Option<Arc<CachedOwnership>>>,
    /// The commit count of each head after its last batch that wrote something. It has one entry for each node id that
    /// this process has used.
    reached: Mutex<HashMap<NodeId, [i64; HEADS]>>,
}

impl OwnershipCache {
    /// Returns the commit count that each of a node's rows in `heads` is known to have reached.
    pub(super) fn reached(&self, node: NodeId) -> [i64; HEADS] {
        self.reached.lock().get(&node).copied().unwrap_or_default()
    }

    /// Notes that the store has applied a part of a batch.
    pub(super) fn note_applied(&self, committer: usize, batch: &Batch) {
        self.note_reached(batch.node, committer, batch.seq.cast_signed().saturating_add(1));
    }

    /// Raises the minimum sequence number of one head.
    pub(super) fn note_reached(&self, node: NodeId, head: usize, seq: i64) {
        let mut reached = self.reached.lock();
        if let Some(head) = reached.entry(node).or_default().get_mut(head) {
            *head = (*head).max(seq);
        }
    }

    fn set(&self, ownership: Option<Arc<CachedOwnership>>) {
        *self.latest.lock() = ownership;
    }

    /// Clears the cache, after a call that may have changed the fence or the epochs.
    pub(crate) fn forget(&self) {
        self.set(None);
    }

    /// Returns the cached ownership if it has every partition of the batch. Otherwise the caller reads it again, so
    /// that an outdated cache never causes a refusal.
    fn known(&self, batch: &Batch) -> Option<Arc<CachedOwnership>> {
        let known = self.latest.lock().clone()?;
        (known.node == batch.node && batch.parts.iter().all(|part| known.owns(&part.expected))).then_some(known)
    }

    /// Returns the fence and ownership of the batch's node, from the cache if possible.
    pub(super) async fn of(
        &self,
        store: &PostgresBackend,
        committer: usize,
        batch: &Batch,
    ) -> StoreResult<Option<Arc<CachedOwnership>>> {
        match self.known(batch) {
            Some(known) => Ok(Some(known)),
            None => self.reload(store, committer, batch).await,
        }
    }

    /// Reads the ownership from the store, and caches it.
    pub(super) async fn reload(
        &self,
        store: &PostgresBackend,
        committer: usize,
        batch: &Batch,
    ) -> StoreResult<Option<Arc<CachedOwnership>>> {
        let ownership = CachedOwnership::read(store, committer, batch).await?.map(Arc::new);
        self.set(ownership.clone());
        Ok(ownership)
    }
}
