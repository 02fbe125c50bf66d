//! Tests that inbox entries are inserted in the application's transaction.

use crate::support::{engine, options, raw_options};
use leasehold_backend::prelude::*;
use leasehold_backend_suite::create_command;
use leasehold_core::command::PAYLOAD_BYTES_MAX;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_sqlite::inbox;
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
        assert_eq!(inbox::create(&mut transaction, &create_command(id)).await, Ok(id));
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
async fn what_create_refuses_is_refused_in_the_transaction_and_leaves_it_usable() {
    let folder = tempdir().unwrap();
    let engine = engine(&folder).await;
    let mut connection = application(&folder).await;
    let mut transaction = connection.begin().await.unwrap();
    let mut large = create_command(engine.id(0));
    large.input_payload = vec![0; PAYLOAD_BYTES_MAX + 1].into();
    assert_eq!(inbox::create(&mut transaction, &large).await.unwrap_err().code(), "payload_too_large");
    let mut untagged = create_command(engine.id(0));
    untagged.tags = [("No".to_owned(), "grammar".to_owned())].into();
    assert_eq!(inbox::create(&mut transaction, &untagged).await.unwrap_err().code(), "invalid_tag_key");
    let elsewhere = inbox::create(&mut transaction, &create_command(engine.id(60_000))).await.unwrap_err();
    assert_eq!(elsewhere.code(), "invalid_input");
    assert!(elsewhere.to_string().contains("there is no partition 60000; the store has 256"), "{elsewhere}");
    let good = engine.id(0);
    inbox::create(&mut transaction, &create_command(good)).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(engine.inbox().await, [good]);
}

#[tokio::test]
async fn a_database_that_is_no_store_is_told_so() {
    let mut connection = SqliteConnection::connect("sqlite::memory:").await.unwrap();
    let id = ExecutionId::from_parts(0, uuid::Uuid::from_u128(1));
    let error = inbox::create(&mut connection, &create_command(id)).await.unwrap_err();
    assert_eq!(error.code(), "transport");
    assert!(error.to_string().contains("no such table"), "{error}");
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
