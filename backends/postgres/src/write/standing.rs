//! Caches a node's fence and the partitions that it owns.
//!
//! A takeover changes the partitions and the fences of the affected nodes in one transaction. The cache is
//! therefore valid while the fence is unchanged, and a commit need not check each partition.

use super::rows::number;
use crate::PostgresBackend;
use crate::binds::Binds;
use crate::read::Column;
use leasehold_backend::{Batch, Expected, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

/// The fence of a live node at a place of its sequence, with what it owns.
const STANDING: &str = "\
    SELECT n.fence, p.partition, p.epoch, p.nonce \
    FROM @nodes AS n LEFT JOIN @partitions AS p ON p.owner = n.node \
    WHERE n.node = ?::uuid AND n.commit_seq = ?::int8 AND NOT n.dead";

/// A node's fence, and what it owned when that was read.
#[derive(Debug)]
pub(super) struct Standing {
    node: NodeId,
    pub(super) fence: i64,
    /// Epoch and nonce by partition.
    owned: HashMap<Partition, (u64, u64)>,
}

impl Standing {
    /// Reads where the node of a batch stands; none where it is dead, unknown
    /// or elsewhere in its sequence.
    async fn read(store: &PostgresBackend, batch: &Batch) -> StoreResult<Option<Self>> {
        let (node, seq) = (batch.node, number("commit sequence", batch.seq)?);
        let asked = || {
            let mut binds = Binds::default();
            binds.uuid(node.as_uuid());
            binds.int(seq);
            binds
        };
        let rows = store.read(STANDING, asked).await?;
        let Some(first) = rows.first() else { return Ok(None) };
        let fence = Column::of(first, "nodes", &node).int(0, "fence")?;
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

    /// The partitions of a batch that belong to somebody else.
    pub(super) fn lost(&self, batch: &Batch) -> BTreeSet<Partition> {
        let lost = batch.parts.iter().map(|part| &part.expected).filter(|expected| !self.owns(expected));
        lost.map(|expected| expected.partition).collect()
    }
}

/// The cached fence and ownership of the committing node.
#[derive(Debug, Default)]
pub(crate) struct Standings(Mutex<Option<Arc<Standing>>>);

impl Standings {
    fn set(&self, standing: Option<Arc<Standing>>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = standing;
    }

    /// The fence has moved, or is about to.
    pub(crate) fn forget(&self) {
        self.set(None);
    }

    /// As last read, if that is of the batch's node and lets all of the batch
    /// through: a refusal is worth another look.
    fn known(&self, batch: &Batch) -> Option<Arc<Standing>> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        (known.node == batch.node && batch.parts.iter().all(|part| known.owns(&part.expected))).then_some(known)
    }

    /// Returns the fence and ownership of the batch's node, from the cache if possible.
    pub(super) async fn of(&self, store: &PostgresBackend, batch: &Batch) -> StoreResult<Option<Arc<Standing>>> {
        match self.known(batch) {
            Some(known) => Ok(Some(known)),
            None => self.anew(store, batch).await,
        }
    }

    /// The same, read now.
    pub(super) async fn anew(&self, store: &PostgresBackend, batch: &Batch) -> StoreResult<Option<Arc<Standing>>> {
        let standing = Standing::read(store, batch).await?.map(Arc::new);
        self.set(standing.clone());
        Ok(standing)
    }
}
