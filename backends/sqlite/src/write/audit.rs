//! Implements the store's part of `leasehold doctor --deep`.
//!
//! An audit makes one pass over each of [`TABLES`]. In `executions`, it checks the columns that a commit derives from
//! the encoded record, such as the queue. Damage or a manual edit can make them disagree with the record. In the other
//! tables, it looks for orphaned rows, whose execution no longer exists.

use super::executions::bind_all_columns;
use super::rows::EncodedExecution;
use crate::SqliteBackend;
use crate::binds::Binds;
use crate::row::Row;
use crate::texts::Shape;
use crate::writer::Trip;
use leasehold_backend::sql::{Column, parse};
use leasehold_backend::{AUDIT_PAGE, AuditCursor, AuditPage, Audits, Flaw, FlawKind, StoreResult};
use leasehold_core::codec;
use leasehold_core::event::EventId;
use leasehold_core::partition::Partition;
use leasehold_macros::async_impl;
use std::sync::Arc;
use uuid::Uuid;

/// The table of each pass.
const TABLES: [&str; 4] = ["executions", "blobs", "attempts", "blob_rows"];

/// Reads a page of executions in the order of their keys.
const PAGE: &str = "SELECT id, record, partition FROM executions \
    WHERE (partition, id) > (?1, ?2) ORDER BY partition, id LIMIT ?3";

/// True if the execution of the row `t` exists.
const OWNED: &str = "EXISTS (SELECT 1 FROM executions AS e WHERE e.partition = t.partition AND e.id = t.execution)";

/// Joins the derived columns and their expected values with an operator, to compare or to assign them.
macro_rules! derived {
    ($operator:literal) => {
        concat!(
            "(namespace, kind, requirements, created_at, lane, priority, lifecycle_phase, public_state, queue, score, \
            due_at, lease_expires_at, worker_instance, completed_at) ",
            $operator,
            " (column3, column4, column5, column6, column7, column8, column9, column10, column11, column12, \
            column13, column14, column15, column16)"
        )
    };
}

/// Finds the executions whose derived columns differ from the expected ones. The last of the 17 values is the record,
/// so a row that has changed since it was read is skipped.
static DIFFERING: Shape = Shape {
    name: "compare executions",
    head: "SELECT id, record, partition FROM (VALUES ",
    columns: 17,
    tail: concat!(
        ") CROSS JOIN executions ON partition = column1 AND id = column2 WHERE record = column17 AND ",
        derived!("IS NOT")
    ),
};

/// Rewrites the derived columns of an execution whose record has not changed since it was read.
static MEND: Shape = Shape {
    name: "mend executions",
    head: concat!("UPDATE executions SET ", derived!("="), " FROM (VALUES "),
    columns: 17,
    tail: ") WHERE partition = column1 AND id = column2 AND record = column17",
};

#[async_impl]
impl Audits for SqliteBackend {
    async fn audit(&self, from: &AuditCursor) -> StoreResult<AuditPage> {
        let Some(&table) = TABLES.get(usize::from(from.pass)) else { return Ok(AuditPage::default()) };
        let mut binds = Binds::default();
        binds.int(from.partition.into());
        binds.bytes(from.after.clone());
        binds.int(AUDIT_PAGE as i64);

        let mut flaws = Vec::new();
        let rows;
        if from.pass == 0 {
            rows = self.read(PAGE.into(), binds).await?;
            flaws = self.misindexed(&rows).await?;
        } else {
            let sql = format!(
                "SELECT execution, {OWNED}, partition FROM {table} AS t \
                WHERE (execution, partition) > (?2, ?1) ORDER BY execution, partition LIMIT ?3"
            );
            rows = self.read(sql.into(), binds).await?;
            for row in &rows {
                if Column::of(row, table, &"?").int(1, "execution")? == 0 {
                    flaws.push(Flaw::of(FlawKind::Orphan, table, key(row, table)?));
                }
            }
            // An execution can have several orphaned rows, which are adjacent.
            flaws.dedup();
        }

        // Only a full page can be followed by another one in this pass.
        let last = rows.get(AUDIT_PAGE - 1).map(|row| key(row, table)).transpose()?;
        Ok(AuditPage { checked: rows.len(), flaws, next: from.next(last, TABLES.len() as u8) })
    }

    async fn blank_event(&self, partition: Partition, id: EventId) -> StoreResult<()> {
        super::erasure::blank_event(self, partition, id).await
    }

    async fn mend(&self, flaw: &Flaw) -> StoreResult<bool> {
        let mut binds = Binds::default();
        let sql = match (flaw.kind, flaw.execution, flaw.evidence.first()) {
            (FlawKind::Misindexed, _, Some(record)) => {
                let row = EncodedExecution { execution: Arc::new(codec::decode(record)?), record: record.clone() };
                bind_all_columns((flaw.partition, row), &mut binds);
                MEND.text(1, "")
            }
            (FlawKind::Orphan, Some(id), _) => {
                binds.uuid(id);
                binds.partition(flaw.partition);
                format!("DELETE FROM {} AS t WHERE execution = ? AND partition = ? AND NOT {OWNED}", flaw.table).into()
            }
            _ => return Ok(false),
        };

        let mut writer = self.writer().await?;
        writer.run_plain("BEGIN IMMEDIATE").await?;
        let changed = writer.run(Trip::new(sql, binds)).await?.first().map_or(0, |answer| answer.changes);
        writer.run_plain("COMMIT").await?;
        self.after_commit(&mut writer, changed).await;
        Ok(changed > 0)
    }
}

impl SqliteBackend {
    /// Derives the columns as a commit does, and lets SQLite compare them with the stored ones. Skips a row whose
    /// record has changed meanwhile.
    async fn misindexed(&self, rows: &[Row]) -> StoreResult<Vec<Flaw>> {
        let table = TABLES[0];
        let mut flaws = Vec::new();
        let mut binds = Binds::default();
        for row in rows {
            let key = key(row, table)?;
            match parse::execution(row, key.0) {
                Ok(execution) => {
                    bind_all_columns((key.0, EncodedExecution { execution, record: record(row)? }), &mut binds);
                }
                Err(_) => flaws.push(Flaw::of(FlawKind::Unreadable, table, key)),
            }
        }

        // The statement always has a full page of rows. Unreadable records were not bound.
        binds.pad((AUDIT_PAGE - rows.len() + flaws.len()) * DIFFERING.columns);
        for row in &self.read(DIFFERING.text(AUDIT_PAGE, ""), binds).await? {
            flaws
                .push(Flaw { evidence: vec![record(row)?], ..Flaw::of(FlawKind::Misindexed, table, key(row, table)?) });
        }
        Ok(flaws)
    }
}

/// Reads the partition and the execution's id from a row of an audit's query.
fn key(row: &Row, table: &'static str) -> StoreResult<(Partition, Uuid)> {
    let column = Column::of(row, table, &"?");
    Ok((column.partition(2, "partition")?, column.uuid(0, "id")?))
}

fn record(row: &Row) -> StoreResult<Vec<u8>> {
    Column::of(row, "executions", &"?").bytes(1, "record").map(<[u8]>::to_vec)
}
