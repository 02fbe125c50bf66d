//! Tests failures that require direct access to the writing connection, such as a full disk or a lost connection.
//!
//! They are unit tests because that connection is private. `engine` is a minimal stand-in for a node, and
//! `engine.created([1])` commits a new execution in partition 1, which shows that the store works.

use crate::SqliteBackend;
use crate::support::{Engine, engine, engine_with, options, raw_options};
use leasehold_backend::prelude::*;
use leasehold_backend::{ManualClock, PartOutcome, StoreError};
use leasehold_core::partition::Partition;
use sqlx::{ConnectOptions, Executor};
use std::sync::Arc;
use std::time::Duration;
use tempfile::tempdir;

#[tokio::test]
async fn a_full_disk_is_told_leaves_nothing_and_the_writer_goes_on() {
    let folder = tempdir().unwrap();
    let mut engine = engine(&folder).await;
    engine.created([1]).await;

    // Keep the file from growing, which SQLite reports like a full disk.
    engine.store.writer().await.unwrap().run_outside("PRAGMA max_page_count = 1").await.unwrap();
    let ids: Vec<_> = (0..200).map(|_| engine.id(1)).collect();
    let changes = ids.iter().map(|id| engine.create(*id)).collect();
    let batch = engine.batch(changes);
    let error = engine.send(&batch).await.unwrap_err();
    assert!(matches!(&error, StoreError::Full { message } if message.contains("MiB free")), "{error:?}");
    // `landed` says that the batch was not applied.
    assert_eq!(engine.store.landed(&batch).await.unwrap(), [false]);
    assert_eq!(engine.store.list_executions(Partition::flow(1), None, 10).await.unwrap().len(), 1);

    engine.store.writer().await.unwrap().run_outside("PRAGMA max_page_count = 1000000").await.unwrap();
    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Applied]);
}

#[tokio::test]
async fn a_transaction_somebody_left_open_is_rolled_back_by_the_next_user() {
    let folder = tempdir().unwrap();
    let mut engine = engine(&folder).await;
    let mut writer = engine.store.writer().await.unwrap();
    writer.run_plain("BEGIN IMMEDIATE").await.unwrap();
    writer.run_plain("DELETE FROM partitions").await.unwrap();
    drop(writer);
    engine.created([1]).await;
}

#[tokio::test]
async fn a_batch_whose_program_cannot_be_made_goes_without() {
    let folder = tempdir().unwrap();
    let mut engine = engine(&folder).await;

    // A recurring kind of commit gets a temporary view with a trigger (see `programs.rs`). Occupy the first view's
    // name, so that creating it fails.
    let in_the_way = "CREATE TEMP VIEW whole_1 AS SELECT 1";
    engine.store.writer().await.unwrap().run_outside(in_the_way).await.unwrap();
    for _ in 0..10 {
        engine.created([1]).await;
    }
    assert_eq!(engine.store.list_executions(Partition::flow(1), None, 20).await.unwrap().len(), 10);

    // A later commit has created the second view, or this statement would fail.
    let programs = "INSERT INTO temp.whole_2 SELECT * FROM temp.whole_2 WHERE false";
    engine.store.writer().await.unwrap().run_outside(programs).await.unwrap();
}

#[tokio::test]
async fn a_connection_that_was_lost_is_replaced() {
    let folder = tempdir().unwrap();
    let mut engine = engine(&folder).await;
    engine.store.writer().await.unwrap().lose_connection().await;
    engine.created([1]).await;
}

#[tokio::test]
async fn a_connection_lost_in_a_transaction_leaves_the_outcome_unknown() {
    let folder = tempdir().unwrap();
    let mut options = options(&folder);
    options.busy_timeout = Duration::from_millis(20);
    let mut engine = engine_with(options, 1, &[1]).await;
    let mut writer = engine.store.writer().await.unwrap();
    writer.run_plain("BEGIN IMMEDIATE").await.unwrap();
    writer.lose_connection().await;
    let error = writer.run_plain("COMMIT").await.map(drop).unwrap_err();
    assert!(matches!(error, StoreError::Unknown { .. }), "{error:?}");
    drop(writer);
    engine.created([1]).await;
}

#[tokio::test]
async fn a_commit_queued_behind_a_vain_wait_for_a_lock_does_not_wait_again() {
    let folder = tempdir().unwrap();
    let mut options = options(&folder);
    options.busy_timeout = Duration::from_millis(20);
    let engine = engine_with(options.clone(), 1, &[1]).await;
    let mut other = raw_options(&options.path).connect().await.unwrap();
    let mut writer = engine.store.writer().await.unwrap();

    // Another program takes the write lock, while one call has the writer and a second waits for it.
    other.execute("BEGIN IMMEDIATE").await.unwrap();
    let mut queued = std::pin::pin!(engine.store.writer());
    assert!(futures::poll!(&mut queued).is_pending());

    // The first call times out. The second must fail with the same error, without waiting for the lock itself.
    let first = writer.run_plain("BEGIN IMMEDIATE").await.map(drop).unwrap_err();
    assert!(first.to_string().contains("another program holds the SQLite file locked"), "{first}");
    drop(writer);
    assert_eq!(queued.await.map(drop), Err(first));
}

#[tokio::test]
async fn an_old_sqlite_copies_the_log_between_commits() {
    // Only from 3.51.3 on may a checkpoint run beside the writer, on another connection.
    for (version, beside) in
        [("3.40.1", false), ("3.51.2", false), ("3.9.9", false), ("3.51.3", true), ("3.100.0", true)]
    {
        assert_eq!(crate::wal::may_copy_beside(version), beside, "{version}");
    }

    let folder = tempdir().unwrap();
    let mut options = options(&folder);
    options.checkpoint_pages = 100;
    options.busy_timeout = std::time::Duration::from_millis(20);
    let mut opened = crate::open::open(&options, &Arc::default()).await.unwrap();

    // Pretend that SQLite is too old, and turn off the checkpoints of an idle store.
    assert!(std::mem::take(&mut opened.copies_beside));
    let clock = Arc::new(ManualClock::new(leasehold_backend_suite::START));
    let store = SqliteBackend::of(opened, &options, clock.clone(), Arc::default());
    store.idle_checkpointer.stop();
    let mut engine = Engine::on(Arc::new(store), clock, 1, &[1]).await;

    // This commit triggers a checkpoint. An immutable connection ignores the log, so it sees only what was copied.
    engine.created([1; 50]).await;
    let mut alone = crate::paths::immutable(&options.path).connect().await.unwrap();
    let count: i64 = sqlx::query_scalar("SELECT count(*) FROM executions").fetch_one(&mut alone).await.unwrap();
    assert_eq!(count, 50);

    // An application's commit could restart the log, so no checkpoint runs during its transaction.
    let mut application = crate::paths::connecting(&options.path).connect().await.unwrap();
    sqlx::raw_sql("BEGIN IMMEDIATE").execute(&mut application).await.unwrap();
    assert!(!engine.store.wal.copy_all(&engine.store.writer).await);
    sqlx::raw_sql("COMMIT").execute(&mut application).await.unwrap();
    assert!(engine.store.wal.copy_all(&engine.store.writer).await);
}
