//! Determines which [parts](leasehold_backend::Part) of a batch were applied, after an unknown outcome.
//!
//! After a lost response, the engine must know what was applied before it can answer its callers. The committer's row
//! in `heads` shows it, because each commit increments `seq` there and records which parts it left out.

use super::number;
use crate::PostgresBackend;
use crate::binds::Binds;
use crate::row::Row;
use leasehold_backend::sql::Column;
use leasehold_backend::{Batch, StoreError, StoreResult};

/// Reads a committer's sequence number, and the partitions that its last commit left out.
const HEAD: &str = "SELECT seq, coalesce(refused, '{}') FROM @heads AS h \
    WHERE node = ? AND committer = ? ORDER BY seq DESC LIMIT 1";

/// Undoes the increment of a commit that wrote nothing.
const TAKE_BACK: &str = "UPDATE @heads SET seq = $3 WHERE node = $1 AND committer = $2 AND seq = $3 + 1";

/// Returns, for each part, whether it was applied.
///
/// The committer's row in `heads` is its *head*. A committer sends one batch at a time, so the head's `seq` is either
/// the batch's number, if the batch was not applied, or one more. The head therefore only needs to remember the refused
/// parts of the last commit.
///
/// If all parts were refused, the committer does not count the batch and will reuse its number, so the increment is
/// undone.
pub(crate) async fn landed(store: &PostgresBackend, committer: usize, batch: &Batch) -> StoreResult<Vec<bool>> {
    let seq = number("commit sequence", batch.seq)?;
    let head = || Binds::of(&[&batch.node.as_uuid(), &(committer as i32)]);
    let rows = store.read(HEAD, head).await?;
    let Some(row) = rows.first() else {
        return Err(StoreError::permanent(format!("node {} is not known to the store", batch.node)));
    };
    let (steps, parts) = by_part(row, batch, seq)?;
    if parts.contains(&true) {
        store.ownership_cache().note_applied(committer, batch);
    } else if steps == 1 {
        let binds = || {
            let mut binds = head();
            binds.int(seq);
            binds
        };
        store.read(TAKE_BACK, binds).await?;
    }
    Ok(parts)
}

/// Returns the lead of the head's sequence number over the batch's, and which parts were applied.
fn by_part(row: &Row, batch: &Batch, seq: i64) -> StoreResult<(i64, Vec<bool>)> {
    let column = Column::of(row, "heads", &batch.node);
    let steps = column.int(0, "seq")?.saturating_sub(seq);
    let refused = row.partitions(&column, 1, "refused")?;
    let landed = |partition| match steps {
        // The batch was not committed.
        ..=0 => false,
        // It was the committer's last commit, so `refused` describes it.
        1 => !refused.contains(partition),
        _ => true,
    };
    Ok((steps, batch.parts.iter().map(|part| landed(&part.expected.partition)).collect()))
}
