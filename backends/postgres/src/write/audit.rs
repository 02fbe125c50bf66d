//! Implements the store's part of `leasehold doctor --deep`.
//!
//! An audit makes one pass over each of [`TABLES`]. In the two tables of executions, it checks the columns that a
//! commit derives from the encoded record, such as the queue. Damage or a manual edit can make them disagree with the
//! record. In the other two, it looks for orphaned rows, whose execution no longer exists.
//!
//! In SQL texts, `@name` is a table in the store's schema.

use super::rows::EncodedExecution;
use super::statement::GROUP;
use super::values::{CHANGING, ENDED, FIXED, KEYS, bind_changing, bind_ended, bind_fixed, bind_keys};
use crate::PostgresBackend;
use crate::binds::Binds;
use crate::form::Form;
use crate::lookup::row_of;
use crate::row::Row;
use leasehold_backend::sql::rows::InPartition;
use leasehold_backend::sql::{Column, parse};
use leasehold_backend::{AUDIT_PAGE, AuditCursor, AuditPage, Audits, Flaw, FlawKind, StoreResult};
use leasehold_core::event::EventId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use leasehold_core::{codec, index};
use leasehold_macros::async_impl;
use std::sync::Arc;
use uuid::Uuid;

/// The table of finished executions.
const DONE: &str = "executions_done";

/// The table of each pass.
const TABLES: [&str; 4] = ["executions", DONE, "blobs", "attempts"];

/// True if the execution of the row `t` exists.
const OWNED: &str = concat!(
    "coalesce(",
    row_of!("executions", "true", "t.partition", "t.execution"),
    ", ",
    row_of!("executions_done", "true", "t.partition", "t.execution"),
    ", false)"
);

#[async_impl]
impl Audits for PostgresBackend {
    async fn audit(&self, from: &AuditCursor) -> StoreResult<AuditPage> {
        let Some(&table) = TABLES.get(usize::from(from.pass)) else { return Ok(AuditPage::default()) };
        // The first two of `TABLES` hold executions.
        let has_executions = from.pass < 2;

        // Each table is read in the order of its primary key. `place` lists the cursor's placeholders in that order.
        let (columns, order, place) = if has_executions {
            ("id, record".to_owned(), "partition, id", "$1, $2")
        } else {
            (format!("execution, {OWNED}"), "execution, partition", "$2, $1")
        };
        let sql = format!(
            "SELECT {columns}, partition FROM @{table} AS t WHERE ({order}) > ({place}) ORDER BY {order} LIMIT $3"
        );
        // A pass without a cursor starts before the first partition.
        let (partition, id) = Uuid::from_slice(&from.after).map_or((-1, Uuid::nil()), |id| (from.partition, id));
        let binds = || Binds::of(&[&partition, &id, &(AUDIT_PAGE as i64)]);
        let rows = self.read_text(&self.texts().qualified(&sql).into(), binds).await?;

        let mut flaws = Vec::new();
        if has_executions {
            flaws = self.misindexed(table, &rows).await?;
        } else {
            for row in &rows {
                if !Column::of(row, table, &"?").bool(1, "execution")? {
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

    /// Rewrites the derived columns, or deletes an orphan. It locks the rows of one execution in one table, and uses a
    /// reader's connection.
    async fn mend(&self, flaw: &Flaw) -> StoreResult<bool> {
        let table = flaw.table;
        let (sql, binds) = match (flaw.kind, flaw.execution, flaw.evidence.first()) {
            (FlawKind::Misindexed, _, Some(record)) => {
                let Derived { rows, names, values, differs } = Derived::of(table);
                let row = encoded(Arc::new(codec::decode(record)?), record.clone());
                let sql = format!("UPDATE @{table} AS e SET ({names}) = ({values}) FROM {rows} WHERE {differs}");
                (sql, bind(table, &[(flaw.partition, row)]))
            }
            (FlawKind::Orphan, Some(id), _) => {
                let binds = Binds::of(&[&id, &flaw.partition]);
                (format!("DELETE FROM @{table} AS t WHERE execution = ? AND partition = ? AND NOT {OWNED}"), binds)
            }
            _ => return Ok(false),
        };
        let text = self.texts().qualified(&format!("{sql} RETURNING 1")).into();
        Ok(!self.pools.readers.write(text, binds).await?.is_empty())
    }
}

impl PostgresBackend {
    /// Derives the columns as a commit does, and lets the server compare them with the stored ones. Skips a row whose
    /// record has changed meanwhile.
    async fn misindexed(&self, table: &'static str, page: &[Row]) -> StoreResult<Vec<Flaw>> {
        let mut flaws = Vec::new();
        let mut expected = Vec::new();
        for row in page {
            let key = key(row, table)?;
            match parse::execution(row, key.0) {
                // A record that is in the wrong one of the two tables counts as unreadable, because no update of
                // columns can repair it.
                Ok(found) if found.vector().is_terminal() == (table == DONE) => {
                    expected.push((key.0, encoded(found, record(row)?)));
                }
                _ => flaws.push(Flaw::of(FlawKind::Unreadable, table, key)),
            }
        }

        let Derived { rows, differs, .. } = Derived::of(table);
        let sql = format!("SELECT e.id, e.record, e.partition FROM @{table} AS e, {rows} WHERE {differs}");
        for row in &self.read_text(&self.texts().qualified(&sql).into(), || bind(table, &expected)).await? {
            flaws
                .push(Flaw { evidence: vec![record(row)?], ..Flaw::of(FlawKind::Misindexed, table, key(row, table)?) });
        }
        Ok(flaws)
    }
}

/// Pieces of SQL about the derived columns of a table `e` and their expected values `x`.
struct Derived {
    /// The `FROM` item `x`.
    rows: String,
    /// The list of derived columns.
    names: String,
    /// The list of their expected values.
    values: String,
    /// The condition that a row still has the same record, but other derived values.
    differs: String,
}

impl Derived {
    fn of(table: &str) -> Self {
        let columns = [KEYS, if table == DONE { ENDED } else { CHANGING }, FIXED].concat();
        let list = |of: &str| {
            columns[KEYS.len()..].iter().map(|(name, _)| format!("{of}{name}")).collect::<Vec<_>>().join(", ")
        };
        let stored = list("e.");
        let values = list("x.").replace("x.requirements", GROUP);
        // `ctid` is the row's physical address. Looking it up first keeps the planner on the primary key.
        let place = row_of!("{table}", "o.ctid", "x.partition", "x.id").replace("{table}", table);
        let differs = format!("e.ctid = {place} AND e.record = x.record AND ({stored}) IS DISTINCT FROM ({values})");
        Self { rows: Form::Many.rows(&columns), names: list(""), values, differs }
    }
}

/// Binds the expected values, in the order of the columns in [`Derived::of`].
fn bind(table: &str, rows: &[InPartition<EncodedExecution>]) -> Binds {
    let mut binds = Binds::default();
    bind_keys(rows, &mut binds);
    if table == DONE {
        bind_ended(rows, &mut binds);
    } else {
        bind_changing(rows, &mut binds);
    }
    bind_fixed(rows, &mut binds);
    binds
}

/// Returns an execution with the index entries that a commit would derive from it.
fn encoded(execution: Arc<Execution>, record: Vec<u8>) -> EncodedExecution {
    EncodedExecution {
        entries: index::index_entries(&execution),
        execution,
        is_new: false,
        is_plain_claim: false,
        record,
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
