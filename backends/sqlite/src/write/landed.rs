//! Determines which [parts](leasehold_backend::Part) of a batch were applied, after an unknown outcome.
//!
//! The engine must know what was applied before it can answer its callers. The node's row shows it, because each commit
//! increments the sequence number there.

use super::number;
use crate::SqliteBackend;
use crate::binds::Binds;
use crate::row::Row;
use crate::writer::Trip;
use leasehold_backend::sql::Column;
use leasehold_backend::{Batch, StoreError, StoreResult};
use leasehold_core::partition::Partition;
use std::collections::HashSet;

/// Reads a node's sequence number, and the partitions that its last commit left out.
const HEAD: &str = "SELECT commit_seq, refused FROM nodes WHERE node = ?";

/// Undoes the increment of a commit that wrote nothing.
const TAKE_BACK: &str = "BEGIN IMMEDIATE; UPDATE nodes SET commit_seq = ? WHERE node = ? AND commit_seq = ?; COMMIT";

/// Returns, for each part, whether it was applied.
///
/// A committer sends one batch at a time, so the node's sequence number is either the batch's or one higher. The row
/// therefore only needs to remember the refused parts of the last commit. If all parts were refused, the committer does
/// not count the batch and will reuse its number, so the increment is undone.
pub(crate) async fn landed(store: &SqliteBackend, batch: &Batch) -> StoreResult<Vec<bool>> {
    let seq = number("commit sequence", batch.seq)?;
    let mut binds = Binds::with_capacity(1);
    binds.uuid(batch.node.as_uuid());
    let rows = store.read(HEAD.into(), binds).await?;
    let Some(row) = rows.first() else {
        return Err(StoreError::permanent(format!("node {} is not known to the store", batch.node)));
    };
    let landed = by_part(row, batch, seq)?;
    // The batch was committed, but all its parts were refused.
    if landed.steps == 1 && !landed.parts.contains(&true) {
        take_back(store, batch, seq).await?;
    }
    Ok(landed.parts)
}

struct Landed {
    /// The node's sequence number minus the batch's. It is 0 if the batch was not committed, and 1 if it was the last
    /// commit.
    steps: i64,
    /// True for each part that was applied.
    parts: Vec<bool>,
}

/// Compares a row of [`HEAD`] with the batch, whose sequence number is `seq`.
fn by_part(row: &Row, batch: &Batch, seq: i64) -> StoreResult<Landed> {
    let column = Column::of(row, "nodes", &batch.node);
    let steps = column.int(0, "commit_seq")?.saturating_sub(seq);
    let refused: HashSet<Partition> = column
        .maybe_text(1, "refused")?
        .unwrap_or_default()
        .split(',')
        .filter(|text| !text.is_empty())
        .map(|text| column.numbered(text.parse().map_err(|error| column.corrupt("refused", error))?, "refused"))
        .collect::<StoreResult<_>>()?;
    let landed = |partition| match steps {
        ..=0 => false,
        1 => !refused.contains(&partition),
        _ => true,
    };
    Ok(Landed { steps, parts: batch.parts.iter().map(|part| landed(part.expected.partition)).collect() })
}

async fn take_back(store: &SqliteBackend, batch: &Batch, seq: i64) -> StoreResult<()> {
    let mut writer = store.writer().await?;
    let mut binds = Binds::with_capacity(3);
    binds.int(seq);
    binds.uuid(batch.node.as_uuid());
    binds.int(seq.saturating_add(1));
    writer.run(Trip::new(TAKE_BACK, binds)).await.map(drop)
}
