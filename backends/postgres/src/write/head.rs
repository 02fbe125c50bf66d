//! Advances the head of a commit, which is the row of its node.
//!
//! The node must be alive and have the expected sequence number and fence. A batch updates one head, however
//! many partitions it covers. Only takeovers write the rows of partitions.

use super::rows::number;
use crate::binds::Binds;
use leasehold_backend::{Batch, Part, StoreResult};
use leasehold_core::partition::Partition;
use std::collections::BTreeSet;

/// The advance of the head, which opens the statement: only where the node's
/// row stands as the batch expects.
pub(super) const ADVANCE: &str = "\
    head AS (UPDATE @nodes AS n SET commit_seq = n.commit_seq + 1, time = greatest(n.time, ?::int8), \
    refused = ?::int4[] WHERE n.node = ?::uuid AND n.commit_seq = ?::int8 AND n.fence = ?::int8 AND NOT n.dead \
    RETURNING 1)";

/// One attempt to advance the head.
pub(super) struct Advance<'b> {
    pub(super) batch: &'b Batch,
    /// The partitions whose parts are left out.
    pub(super) refused: &'b BTreeSet<Partition>,
    /// The fence that must stand.
    pub(super) fence: i64,
}

impl Advance<'_> {
    /// Counts the events that the batch appends, excluding refused parts.
    pub(super) fn events(&self) -> usize {
        let stays = |part: &&Part| !self.refused.contains(&part.expected.partition);
        self.batch.parts.iter().filter(stays).map(|part| part.changes.events.len()).sum()
    }

    /// The values of [`ADVANCE`].
    pub(super) fn bind(&self, binds: &mut Binds) -> StoreResult<()> {
        binds.int(self.batch.parts.iter().map(|part| part.time.0).max().unwrap_or(0));
        binds.maybe_partitions((!self.refused.is_empty()).then(|| self.refused.iter().copied().collect()));
        binds.uuid(self.batch.node.as_uuid());
        binds.int(number("commit sequence", self.batch.seq)?);
        binds.int(self.fence);
        Ok(())
    }
}
