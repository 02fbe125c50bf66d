//! Scans one partition's timers, active executions, [kept records](leasehold_backend#terms) and idempotency keys, a
//! page at a time.
//!
//! A partition's owner uses these scans to load its leases and to find work that is due. In SQL texts, `@name` is a
//! table in the store's schema.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::lookup::packed_in;
use leasehold_backend::sql::{page, parse};
use leasehold_backend::{DueEntry, JointReads, KeyPage, Scans, StoreResult, kept_bounds, split_key_cursor};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Record, RecordKey, RecordRange};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::sync::Arc;
use uuid::Uuid;

/// Timers in the order in which they are due.
const DUE: &str = "SELECT due_at, id FROM @executions \
    WHERE due_at IS NOT NULL AND partition = ? AND (due_at, id) > (?, ?) ORDER BY due_at, id LIMIT ?";

/// Active executions by id. The second half adds those whose claim is so far stored only in the partition's *pack*, one
/// row for many recent claims.
const ACTIVE: &str = concat!(
    "(SELECT id, record FROM @executions \
        WHERE queue = 'active' AND partition = $1 AND id >= $2 AND ($3 OR id <> $4) ORDER BY id LIMIT $5) \
    UNION ALL SELECT m.id, m.record",
    packed_in!("$1"),
    " AND ($3 OR m.id > $2) ORDER BY id LIMIT $5"
);

/// Kept records of one kind by name.
const KEPT: &str =
    "SELECT name, record FROM @kept WHERE partition = ? AND name >= ? AND name < ? ORDER BY name LIMIT ?";

/// Kept records of one kind in several partitions, with a separate index scan and limit for each.
const KEPT_MANY: &str = "SELECT k.name, k.record, p.partition FROM unnest(?::int4[]) AS p (partition) \
    CROSS JOIN LATERAL (SELECT name, record FROM @kept \
        WHERE partition = p.partition AND name >= ? AND name < ? ORDER BY name LIMIT ?) AS k";

/// Idempotency keys in order.
const KEYS: &str = "SELECT namespace, key, execution_partition, execution, expires_at FROM @idempotency \
    WHERE partition = ? AND (namespace, key) > (?, ?) ORDER BY namespace, key LIMIT ?";

#[async_impl]
impl Scans for PostgresBackend {
    fn joint_reads(&self) -> Option<&dyn JointReads> {
        Some(self)
    }

    async fn scan_due(
        &self,
        partition: Partition,
        after: Option<(TimestampMs, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<DueEntry>> {
        let (at, id) = after.unwrap_or((TimestampMs(i64::MIN), Uuid::nil()));
        let rows = self.read(DUE, || Binds::of(&[&partition, &at.0, &id, &page(limit)])).await?;
        rows.iter().map(|row| parse::due(row)).collect()
    }

    async fn scan_active(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let from = after.unwrap_or_default();
        let rows = self.read(ACTIVE, || Binds::of(&[&partition, &from, &after.is_none(), &from, &page(limit)])).await?;
        rows.iter().map(|row| parse::execution(row, partition)).collect()
    }

    async fn scan_idempotency(
        &self,
        partition: Partition,
        cursor: Option<&[u8]>,
        limit: usize,
    ) -> StoreResult<KeyPage> {
        let ((namespace, key), limit) = (split_key_cursor(cursor)?, page(limit.max(1)));
        let rows = self.read(KEYS, || Binds::of(&[&partition, &namespace, &key, &limit])).await?;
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
        let rows = self
            .read(KEPT_MANY, || Binds::of(&[&partitions, &names.start.as_slice(), &names.end.as_slice(), &page(limit)]))
            .await?;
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
        let rows = self
            .read(KEPT, || Binds::of(&[&partition, &names.start.as_slice(), &names.end.as_slice(), &page(limit)]))
            .await?;
        rows.iter().map(|row| parse::kept(row, partition, range.kind)).collect()
    }
}
