//! Scans one partition's timers, active executions, [kept records](leasehold_backend#terms) and idempotency keys, a
//! page at a time.
//!
//! A partition's owner uses these scans to load its leases and to find work that is due. On a first page, the cursor's
//! id is an empty blob, which sorts before every UUID.

use crate::SqliteBackend;
use crate::binds::{Binds, id_cursor};
use leasehold_backend::sql::{page, parse};
use leasehold_backend::{DueEntry, KeyPage, Scans, StoreResult, kept_bounds, split_key_cursor};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Record, RecordKey, RecordRange};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::sync::Arc;
use uuid::Uuid;

/// Timers in the order in which they are due.
pub(super) const DUE: &str = "SELECT due_at, id FROM executions \
    WHERE due_at IS NOT NULL AND partition = ? AND (due_at, id) > (?, ?) ORDER BY due_at, id LIMIT ?";

/// Active executions by id.
pub(super) const ACTIVE: &str = "SELECT id, record FROM executions \
    WHERE queue = 'active' AND partition = ? AND id > ? ORDER BY id LIMIT ?";

/// Kept records of one kind by name.
pub(super) const KEPT: &str =
    "SELECT name, record FROM kept WHERE partition = ? AND name >= ? AND name < ? ORDER BY name LIMIT ?";

/// Kept records of one kind in several partitions. The partitions arrive as one text, with eight characters each. One
/// statement can thus take any number of them, without the JSON functions that an older SQLite may lack.
pub(super) const KEPT_MANY: &str = "WITH RECURSIVE p (at) AS ( \
        SELECT 1 WHERE ?1 != '' UNION ALL SELECT at + 8 FROM p WHERE at + 8 < length(?1)) \
    SELECT t.name, t.record, t.partition FROM p CROSS JOIN kept AS t WHERE t.rowid IN ( \
        SELECT rowid FROM kept WHERE partition = CAST(substr(?1, p.at, 8) AS INTEGER) AND name >= ?2 AND name < ?3 \
        ORDER BY name LIMIT ?4)";

/// Idempotency keys in order.
pub(super) const KEYS: &str = "SELECT namespace, key, execution_partition, execution, expires_at FROM idempotency \
    WHERE partition = ? AND (namespace, key) > (?, ?) ORDER BY namespace, key LIMIT ?";

#[async_impl]
impl Scans for SqliteBackend {
    async fn scan_due(
        &self,
        partition: Partition,
        after: Option<(TimestampMs, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<DueEntry>> {
        let (at, id) = after.map_or((i64::MIN, None), |(at, id)| (at.0, Some(id)));
        let binds = Binds::of(&[&partition, &at, &id_cursor(id.as_ref()), &page(limit)]);
        let rows = self.read(DUE.into(), binds).await?;
        rows.iter().map(|row| parse::due(row)).collect()
    }

    async fn scan_active(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let binds = Binds::of(&[&partition, &id_cursor(after.as_ref()), &page(limit)]);
        self.read(ACTIVE.into(), binds).await?.iter().map(|row| parse::execution(row, partition)).collect()
    }

    async fn scan_idempotency(
        &self,
        partition: Partition,
        cursor: Option<&[u8]>,
        limit: usize,
    ) -> StoreResult<KeyPage> {
        let ((namespace, key), limit) = (split_key_cursor(cursor)?, page(limit.max(1)));
        let binds = Binds::of(&[&partition, &namespace, &key, &limit]);
        let rows = self.read(KEYS.into(), binds).await?;
        parse::keys(&rows, partition, limit)
    }

    async fn scan_kept_many(
        &self,
        partitions: &[Partition],
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>> {
        let names = kept_bounds(range, after)?;
        let numbers =
            partitions.iter().map(|partition| format!("{:8}", partition.number())).collect::<Vec<_>>().concat();
        let binds = Binds::of(&[&numbers.as_str(), &names.start.as_slice(), &names.end.as_slice(), &page(limit)]);
        let rows = self.read(KEPT_MANY.into(), binds).await?;
        rows.iter().map(|row| parse::kept_with_partition(row, range.kind)).collect()
    }

    async fn scan_kept(
        &self,
        partition: Partition,
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>> {
        let names = kept_bounds(range, after)?;
        let binds = Binds::of(&[&partition, &names.start.as_slice(), &names.end.as_slice(), &page(limit)]);
        let rows = self.read(KEPT.into(), binds).await?;
        rows.iter().map(|row| parse::kept(row, partition, range.kind)).collect()
    }
}
