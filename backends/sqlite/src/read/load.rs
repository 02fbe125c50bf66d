//! Loads records, payloads and results by key.
//!
//! One statement looks up keys of several kinds, so that all come from one snapshot. Each key is sent with its position
//! in the request, which the result row repeats. `CROSS JOIN` makes SQLite loop over the keys, not over the table.
//!
//! `VALUES` calls its columns `column1`, `column2` and so on.

use crate::SqliteBackend;
use crate::binds::Binds;
use crate::texts::size_for;
use leasehold_backend::sql::{Column, parse};
use leasehold_backend::{Loaded, Loads, StoreResult, kept_name};
use leasehold_core::partition::Partition;
use leasehold_core::record::{BlobKey, RecordKey};
use leasehold_macros::async_impl;
use std::fmt::Write as _;
use std::sync::Arc;

/// The most keys in one load. Even six values per key stay below SQLite's limit of 32,766.
const KEYS_MAX: usize = 4096;

/// The columns that [`Kind::query`] selects.
const LAYOUT: parse::Layout =
    parse::Layout { record: 2, execution: 2, execution_partition: 3, expires_at: 4, state: 2, registered_at: 3 };

/// The kind of a key. Its discriminant is the first column of a result row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Execution,
    Attempt,
    Idempotency,
    Lane,
    /// A payload or a result.
    Blob,
    /// Any other record, which is stored as bytes under a name.
    Kept,
}

impl Kind {
    pub(super) const ALL: [Self; 6] =
        [Self::Execution, Self::Attempt, Self::Idempotency, Self::Lane, Self::Blob, Self::Kept];

    /// Returns the number of values that are bound for one key, including its position.
    pub(super) const fn columns(self) -> usize {
        match self {
            Self::Execution | Self::Lane | Self::Kept => 2,
            Self::Attempt | Self::Idempotency | Self::Blob => 3,
        }
    }

    /// Returns the SQL before and after the rows of keys. A result row has the kind, the position and three more
    /// columns.
    pub(super) const fn query(self) -> (&'static str, &'static str) {
        match self {
            Self::Execution => (
                "SELECT 0, v.column1, t.record, NULL, NULL FROM (VALUES ",
                ") AS v CROSS JOIN executions AS t ON t.partition = ?1 AND t.id = v.column2",
            ),

            Self::Attempt => (
                "SELECT 1, v.column1, t.record, NULL, NULL FROM (VALUES ",
                ") AS v CROSS JOIN attempts AS t ON t.execution = v.column2 AND t.partition = ?1 AND t.idx = v.column3",
            ),

            Self::Idempotency => (
                "SELECT 2, v.column1, t.execution, t.execution_partition, t.expires_at FROM (VALUES ",
                ") AS v CROSS JOIN idempotency AS t \
                 ON t.partition = ?1 AND t.namespace = v.column2 AND t.key = v.column3",
            ),

            Self::Lane => (
                "SELECT 3, v.column1, t.state, t.registered_at, NULL FROM (VALUES ",
                ") AS v CROSS JOIN lanes AS t ON t.lane = v.column2 AND t.partition = ?1",
            ),

            // Blobs from before format 5 are in the table `blobs`.
            Self::Blob => (
                "SELECT 4, v.column1, coalesce(n.bytes, t.bytes), NULL, NULL FROM (VALUES ",
                ") AS v \
                 LEFT JOIN blob_rows AS n ON n.execution = v.column2 AND n.partition = ?1 AND n.kind = v.column3 \
                 LEFT JOIN blobs AS t ON t.execution = v.column2 AND t.partition = ?1 AND t.kind = v.column3 \
                 WHERE coalesce(n.kind, t.kind) IS NOT NULL",
            ),

            Self::Kept => (
                "SELECT 5, v.column1, t.record, NULL, NULL FROM (VALUES ",
                ") AS v CROSS JOIN kept AS t ON t.partition = ?1 AND t.name = v.column2",
            ),
        }
    }
}

const fn kind_of(key: &RecordKey) -> Kind {
    match key {
        RecordKey::Execution(_) => Kind::Execution,
        RecordKey::Attempt(_) => Kind::Attempt,
        RecordKey::Idempotency(_) => Kind::Idempotency,
        RecordKey::Lane(_) => Kind::Lane,
        RecordKey::Wait(_) | RecordKey::Flow(_) | RecordKey::Named(_) => Kind::Kept,
    }
}

#[async_impl]
impl Loads for SqliteBackend {
    async fn load(&self, partition: Partition, keys: &[RecordKey], blobs: &[BlobKey]) -> StoreResult<Loaded> {
        let mut loaded = Loaded { records: vec![None; keys.len()], blobs: vec![None; blobs.len()] };
        if keys.len() + blobs.len() > KEYS_MAX {
            return Err(leasehold_backend::StoreError::permanent(format!(
                "{} keys in one load exceed the limit of {KEYS_MAX}",
                keys.len() + blobs.len()
            )));
        }
        if keys.is_empty() && blobs.is_empty() {
            return Ok(loaded);
        }

        let (sql, binds) = statement(partition, keys, blobs)?;
        for row in &self.read(sql, binds).await? {
            let column = Column::of(row, "load", &partition);
            let kind = column.count(0, "kind")?;
            let at = column.count(1, "position")? as usize;
            if kind == Kind::Blob as u64 {
                if let Some(entry) = loaded.blobs.get_mut(at) {
                    *entry = Some(column.bytes(2, "bytes")?.to_vec().into());
                }
            } else if let (Some(entry), Some(key)) = (loaded.records.get_mut(at), keys.get(at)) {
                *entry = Some(parse::record(row, &LAYOUT, partition, key)?);
            }
        }
        Ok(loaded)
    }
}

/// Builds a statement with one `SELECT` for each requested kind. The number of keys is padded to a standard size, so
/// that prepared statements are reused.
fn statement(partition: Partition, keys: &[RecordKey], blobs: &[BlobKey]) -> StoreResult<(Arc<str>, Binds)> {
    let mut binds = Binds::with_capacity(1 + (keys.len() + blobs.len()) * 6);
    binds.partition(partition);
    let mut sql = String::new();
    // Every placeholder is numbered, because the partition, `?1`, is used many times.
    let mut next = 2;
    for kind in Kind::ALL {
        let count = match kind {
            Kind::Blob => blobs.len(),
            _ => keys.iter().filter(|key| kind_of(key) == kind).count(),
        };
        if count == 0 {
            continue;
        }

        // Write one row of placeholders for each key, including the padding.
        let size = size_beyond(count);
        let (head, tail) = kind.query();
        sql.push_str(if sql.is_empty() { "" } else { " UNION ALL " });
        sql.push_str(head);
        for row in 0..size {
            sql.push_str(if row == 0 { "(" } else { ",(" });
            for value in 0..kind.columns() {
                // Writing to a string cannot fail.
                let _ = write!(sql, "{}?{next}", if value == 0 { "" } else { "," });
                next += 1;
            }
            sql.push(')');
        }
        sql.push_str(tail);

        // Bind the keys, each after its position in the request, and fill the remaining rows with `NULL`.
        match kind {
            Kind::Blob => blobs.iter().enumerate().for_each(|(at, key)| bind_blob(at, key, &mut binds)),
            _ => keys
                .iter()
                .enumerate()
                .filter(|(_, key)| kind_of(key) == kind)
                .try_for_each(|(at, key)| bind_key(at, key, &mut binds))?,
        }
        binds.pad((size - count) * kind.columns());
    }
    Ok((sql.into(), binds))
}

/// Returns the standard size for a number of keys. Above the largest size for writes, it is a multiple of that.
fn size_beyond(count: usize) -> usize {
    use crate::texts::ROWS_MAX;
    if count <= ROWS_MAX { size_for(count) } else { count.next_multiple_of(ROWS_MAX) }
}

fn bind_key(at: usize, key: &RecordKey, binds: &mut Binds) -> StoreResult<()> {
    binds.int(at as i64);
    match key {
        RecordKey::Execution(id) => binds.uuid(*id),
        RecordKey::Attempt(key) => {
            binds.uuid(key.execution);
            binds.int(i64::from(key.index.0));
        }
        RecordKey::Idempotency(key) => {
            binds.text(key.namespace.as_str());
            binds.shared(&key.key);
        }
        RecordKey::Lane(lane) => binds.text(lane.as_str()),
        RecordKey::Wait(_) | RecordKey::Flow(_) | RecordKey::Named(_) => binds.bytes(kept_name(key)?.1),
    }
    Ok(())
}

fn bind_blob(at: usize, key: &BlobKey, binds: &mut Binds) {
    binds.int(at as i64);
    binds.uuid(key.execution);
    binds.text(key.kind.as_str());
}
