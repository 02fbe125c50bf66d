//! Builds the first query of every commit, which rejects the commit unless the node still owns its partitions. It does
//! so by advancing the committer's row in `heads`.
//!
//! That row, the committer's *head*, must have the expected `seq`, which counts the committer's batches. It must also
//! have the expected `fence`, a counter that a takeover raises whenever the node gains or loses a partition. A batch
//! updates one such row, however many partitions it covers. Only takeovers write the rows of partitions.

use super::number;
use crate::binds::Binds;
use leasehold_backend::{Acknowledged, Batch, StoreResult};
use leasehold_core::partition::Partition;
use std::collections::{BTreeMap, BTreeSet};

/// The most committers of a node.
pub(crate) const COMMITTERS: usize = 4;

/// The number of rows that a node has in `heads`: one for each committer, and a last one for the background task in
/// `unpack`, which writes batched claims to their own rows.
pub(super) const HEADS: usize = COMMITTERS + 1;

/// The first query of a commit. A batch can depend on commits of other committers or nodes, which a failover may have
/// lost. So it also checks that none of their heads is behind what was acknowledged.
pub(super) const ADVANCE: &str = "\
    head AS (UPDATE @heads AS h SET seq = h.seq + 1, time = greatest(h.time, ?::int8), refused = ?::int4[] \
    WHERE h.node = ?::uuid AND h.seq = ?::int8 AND h.fence = ?::int8 AND h.committer = ?::int4 \
    AND NOT EXISTS (SELECT FROM \
        (SELECT unnest(?::uuid[]) AS node, unnest(?::int4[]) AS committer, unnest(?::int8[]) AS seq) AS r \
        WHERE r.seq > coalesce((SELECT o.seq FROM @heads AS o WHERE o.node = r.node AND o.committer = r.committer \
            ORDER BY o.seq DESC LIMIT 1), 0)) \
    RETURNING 1)";

/// One attempt to advance the head.
pub(super) struct Advance<'b> {
    pub(super) committer: usize,
    pub(super) batch: &'b Batch,
    /// The partitions whose changes are left out, because the node no longer owns them. The head records them.
    pub(super) refused: &'b BTreeSet<Partition>,
    /// The fence that the head must have.
    pub(super) fence: i64,
    /// The `seq` that each of the node's heads is known to have reached. A lower one shows that a commit was lost.
    pub(super) reached: [i64; HEADS],
    /// The earlier commits, of any node, that have caused changes in the batch. The store must still have them.
    pub(super) causes: &'b [Acknowledged],
}

impl Advance<'_> {
    /// Binds the values of [`ADVANCE`].
    pub(super) fn bind(&self, binds: &mut Binds) -> StoreResult<()> {
        binds.int(self.batch.parts.iter().map(|part| part.time.0).max().unwrap_or(0));
        binds.maybe_partitions((!self.refused.is_empty()).then(|| self.refused.iter().copied().collect()));
        binds.uuid(self.batch.node.as_uuid());
        binds.int(number("commit sequence", self.batch.seq)?);
        binds.int(self.fence);

        // Collect the minimum sequence number of each head that this batch depends on.
        let own = self.batch.node.as_uuid();
        let others = (0..HEADS).filter(|other| *other != self.committer && self.reached[*other] > 0);
        let mut least: BTreeMap<_, _> = others.map(|other| ((own, other), self.reached[other])).collect();
        for cause in self.causes {
            let seq = least.entry((cause.node.as_uuid(), cause.committer)).or_default();
            // A head that has applied the batch with the number `n` stands at `n + 1`.
            *seq = number("commit sequence", cause.batch.saturating_add(1))?.max(*seq);
        }

        binds.small_int(self.committer as i32);
        binds.uuids(least.keys().map(|(node, _)| *node));
        binds.small_ints(least.keys().map(|(_, committer)| *committer as i32));
        binds.ints(least.into_values());
        Ok(())
    }
}
