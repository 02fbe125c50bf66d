//! Tests that inbox entries are inserted in the application's transaction.

use crate::support::{engine, options, raw_options};
use leasehold_backend::prelude::*;
use leasehold_backend_suite::create_command;
use leasehold_core::partition::Partition;
use sqlx::sqlite::SqliteConnection;
use sqlx::{ConnectOptions, Connection, Executor, Row};
use tempfile::{TempDir, tempdir};

async fn application(folder: &TempDir) -> SqliteConnection {
    raw_options(&options(folder).path).connect().await.unwrap()
}

#[tokio::test]
async fn an_entry_is_there_exactly_if_its_transaction_commits() {
    let folder = tempdir().unwrap();
    let engine = engine(&folder).await;
    let mut connection = application(&folder).await;
    connection.execute("CREATE TABLE orders (item TEXT)").await.unwrap();
    for commits in [false, true] {
        let id = engine.id(1);
        let mut transaction = connection.begin().await.unwrap();
        transaction.execute("INSERT INTO orders VALUES ('book')").await.unwrap();
        insert_create(&mut transaction, &create_command(id)).await;
        assert_eq!(engine.inbox().await, [], "nobody sees it before the commit");
        if commits {
            transaction.commit().await.unwrap();
        } else {
            transaction.rollback().await.unwrap();
        }
        let entry = engine.store.inbox_of(id).await.unwrap();
        assert_eq!(entry.is_some(), commits);
        assert_eq!(engine.inbox().await, entry.map(|entry| entry.execution).into_iter().collect::<Vec<_>>());
    }
    let orders = connection.fetch_one("SELECT count(*) FROM orders").await.unwrap();
    assert_eq!(orders.get::<i64, _>(0), 1);
}

#[tokio::test]
async fn a_row_the_engine_could_not_even_report_is_not_taken() {
    let folder = tempdir().unwrap();
    let _engine = engine(&folder).await;
    let mut connection = application(&folder).await;
    for values in ["1, x'00', x'00'", "-1, zeroblob(16), x'00'", "70000, zeroblob(16), x'00'", "1, zeroblob(16), 'a'"] {
        let sql = format!("INSERT INTO inbox (partition, execution, create_bytes) VALUES ({values})");
        let refused = connection.execute(sqlx::AssertSqlSafe(sql)).await.unwrap_err();
        assert!(refused.to_string().contains("CHECK constraint"), "{refused}");
    }
}

#[tokio::test]
async fn a_store_of_the_first_version_gets_its_inbox() {
    let folder = tempdir().unwrap();
    let mut before = engine(&folder).await;
    before.created([1]).await;
    before.store.close().await;
    let mut connection = application(&folder).await;
    connection.execute("DROP INDEX executions_waiting; ALTER TABLE meta DROP COLUMN born_format").await.unwrap();
    connection.execute("DROP INDEX executions_ended; ALTER TABLE nodes DROP COLUMN format").await.unwrap();
    connection.execute("DROP TABLE inbox; DROP TABLE kept; PRAGMA user_version = 1").await.unwrap();
    connection.close().await.unwrap();
    let after = engine(&folder).await;
    assert_eq!(after.inbox().await, []);
    assert_eq!(after.store.list_executions(Partition::flow(1), None, 10).await.unwrap().len(), 1);
}

/// Inserts a create into the inbox, as an application does.
pub async fn insert_create(connection: &mut sqlx::SqliteConnection, create: &leasehold_core::command::CreateExecution) {
    let insert = sqlx::query("INSERT INTO inbox (partition, execution, create_bytes) VALUES (?, ?, ?)")
        .bind(i64::from(create.execution_id.partition()))
        .bind(create.execution_id.uuid().as_bytes().to_vec())
        .bind(leasehold_core::inbox::encode(create).unwrap());
    insert.execute(connection).await.unwrap();
}
