//! Reads SQLite's query plans, for tests.

use crate::schema::MIGRATIONS;
use sqlx::{AssertSqlSafe, ConnectOptions, Executor, Row, sqlite::SqliteConnectOptions};

/// The lines of `EXPLAIN QUERY PLAN` over an empty store.
pub(crate) async fn plan(sql: &str) -> Vec<String> {
    let mut connection = SqliteConnectOptions::new().in_memory(true).connect().await.unwrap();
    for migration in MIGRATIONS {
        connection.execute(*migration).await.unwrap();
    }
    let sql = format!("EXPLAIN QUERY PLAN {sql}");
    let rows = connection.fetch_all(sqlx::query(AssertSqlSafe(sql))).await.unwrap();
    rows.iter().map(|row| row.get(3)).collect()
}

/// Returns true if the plan scans a whole table of the schema.
pub(crate) fn scans_a_table(plan: &[String]) -> bool {
    // The single letters are the aliases that statements give to tables.
    let tables = "executions blobs blob_rows attempts idempotency lanes kept events inbox t e n i";
    plan.iter().any(|line| {
        let mut words = line.split(' ');
        words.next() == Some("SCAN") && words.next().is_some_and(|name| tables.split(' ').any(|table| table == name))
    })
}

/// Returns true if the plan collects rows to sort them.
pub(crate) fn sorts(plan: &[String]) -> bool {
    plan.iter().any(|line| line.starts_with("USE TEMP B-TREE"))
}
