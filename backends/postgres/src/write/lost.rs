//! Finds acknowledged commits that a failover or a restore has lost.
//!
//! Each committer's row in `heads` counts its commits, and the batch with the number `n` is lost if that count is not
//! above `n`. A committer whose count is behind can never commit again, and the rows of a dead node stay for a week. So
//! they still show the loss after other nodes have taken the partitions.

use crate::PostgresBackend;
use crate::binds::Binds;
use leasehold_backend::sql::Column;
use leasehold_backend::{Acknowledged, StoreResult};
use std::collections::{BTreeMap, BTreeSet};

/// Reads the commit count of each committer of the given nodes.
const HEADS: &str =
    "SELECT node, committer::int8, max(seq) FROM @heads AS h WHERE node = ANY (?::uuid[]) GROUP BY 1, 2";

/// Returns true for each acknowledged part, one partition's share of a batch, that the store no longer has.
pub(super) async fn find_lost(store: &PostgresBackend, parts: &[Acknowledged]) -> StoreResult<Vec<bool>> {
    let nodes: BTreeSet<_> = parts.iter().map(|part| part.node.as_uuid()).collect();
    let binds = || {
        let mut binds = Binds::default();
        binds.uuids(nodes.iter().copied());
        binds
    };

    let mut heads = BTreeMap::new();
    for row in store.read(HEADS, binds).await? {
        let column = Column::of(&row, "heads", &"?");
        heads.insert((column.uuid(0, "node")?, column.count(1, "committer")?), column.count(2, "seq")?);
    }

    let head = |part: &Acknowledged| heads.get(&(part.node.as_uuid(), part.committer as u64));
    Ok(parts.iter().map(|part| head(part).is_none_or(|seq| *seq <= part.batch)).collect())
}
