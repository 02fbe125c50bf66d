//! The file of an open store: linked, deleted, replaced, copied.

use super::{by_hand, clock, refusal};
use crate::support::{engine, engine_with, open, options, raw_options};
use leasehold_backend::prelude::*;
use leasehold_core::partition::Partition;
use leasehold_sqlite::{SqliteOptions, inspect, inspect_location};
use sqlx::{ConnectOptions, Connection, Executor};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;
use tempfile::tempdir;

/// Opens a file as a store and counts the executions of partition 1.
async fn executions(path: &Path) -> usize {
    let engine = engine_with(SqliteOptions { wal_reserve_bytes: 0, ..SqliteOptions::new(path) }, 2, &[]).await;
    let count = engine.store.list_executions(Partition::flow(1), None, 1000).await.unwrap().len();
    engine.store.close().await;
    count
}

#[tokio::test]
async fn the_lock_belongs_to_the_file_and_not_to_its_name() {
    let (folder, elsewhere) = (tempdir().unwrap(), tempdir().unwrap());
    let engine = engine(&folder).await;
    let link = options(&elsewhere);
    fs::hard_link(options(&folder).path, &link.path).unwrap();
    assert!(refusal(open(link.clone(), &clock()).await).contains("another name"));
    assert!(inspect_location(&link.path).warnings.iter().any(|risk| risk.what.contains("hard links")));
    fs::remove_file(folder.path().join("store.db.lock")).unwrap();
    assert!(inspect(&options(&folder).path).await.unwrap().owner.is_some());
    assert!(refusal(open(options(&folder), &clock()).await).contains("in use"));
    engine.store.close().await;
    open(link, &clock()).await.unwrap();
}

#[tokio::test]
async fn a_link_to_a_missing_file_is_followed() {
    let folder = tempdir().unwrap();
    std::os::unix::fs::symlink("real.db", options(&folder).path).unwrap();
    engine(&folder).await.created([1]).await;
    assert!(folder.path().join("real.db.lock").exists());
}

#[tokio::test]
async fn every_write_names_a_deleted_file_and_a_backup_saves_everything() {
    for name in ["store.db", "store.db-wal", "store.db-shm", ""] {
        let (folder, elsewhere) = (tempdir().unwrap(), tempdir().unwrap());
        let mut engine = engine(&folder).await;
        let ids = engine.created([1; 5]).await;
        if name.is_empty() { fs::remove_dir_all(&folder) } else { fs::remove_file(folder.path().join(name)) }.unwrap();
        let cause = refusal(engine.store.heartbeat_node(engine.node, 1000).await);
        assert!(cause.contains("deleted, moved or replaced"), "{name}: {cause}");
        let id = engine.id(1);
        let changes = vec![engine.create(id)];
        let batch = engine.batch(changes);
        assert_eq!(refusal(engine.send(&batch).await), cause);
        assert_eq!(refusal(engine.store.take_partitions(engine.node, 1, &[Partition::flow(1)], 0).await), cause);
        assert_eq!(refusal(engine.store.ping().await), cause);
        assert!(engine.exists(ids[0]).await);
        let copy = elsewhere.path().join("copy.db");
        std::io::copy(&mut engine.store.snapshot().await.unwrap(), &mut fs::File::create(&copy).unwrap()).unwrap();
        assert_eq!(executions(&copy).await, 5, "{name}");
    }
}

#[tokio::test]
async fn a_moved_file_is_complete_and_its_log_does_not_touch_the_replacement() {
    let folder = tempdir().unwrap();
    let [path, older, moved] = ["store.db", "older.db", "moved.db"].map(|name| folder.path().join(name));
    let mut engine = engine(&folder).await;
    engine.created([1; 2]).await;
    engine.store.backup(&older).await.unwrap();
    fs::rename(&path, &moved).unwrap();
    refusal(engine.store.heartbeat_node(engine.node, 1000).await);
    fs::rename(&moved, &path).unwrap();
    engine.created([1; 50]).await;
    fs::rename(&path, &moved).unwrap();
    fs::rename(&older, &path).unwrap();
    assert!(refusal(inspect(&path).await).contains("replaced while a server was using it"));
    engine.store.close().await;
    assert_eq!((executions(&path).await, executions(&moved).await), (2, 52));
}

#[tokio::test]
async fn a_file_that_is_overwritten_in_place_is_noticed() {
    for source in ["backup.db", "cold.db", "empty.db"] {
        let folder = tempdir().unwrap();
        let path = options(&folder).path;
        executions(&path).await;
        fs::copy(&path, folder.path().join("cold.db")).unwrap();
        fs::write(folder.path().join("empty.db"), "").unwrap();
        let mut engine = engine(&folder).await;
        engine.created([1; 100]).await;
        until_the_file_alone_holds(&path, 100).await;
        engine.store.backup(&folder.path().join("backup.db")).await.unwrap();
        fs::copy(folder.path().join(source), &path).unwrap();
        assert!(refusal(engine.store.heartbeat_node(engine.node, 1000).await).contains("overwritten"), "{source}");
        assert!(refusal(engine.store.snapshot().await).contains("overwritten"));
    }
}

#[tokio::test]
async fn a_vacuum_by_another_program_is_no_overwriting() {
    let folder = tempdir().unwrap();
    let mut engine = engine(&folder).await;
    for sql in ["CREATE TABLE own AS SELECT zeroblob(500000)", "DELETE FROM own", "VACUUM"] {
        by_hand(&folder, sql).await;
        by_hand(&folder, "PRAGMA wal_checkpoint(TRUNCATE)").await;
        engine.created([1]).await;
    }
}

/// Waits for the store's own copying, which signals nothing.
async fn until_the_file_alone_holds(path: &Path, executions: i64) {
    let mut looks = tokio::time::interval(Duration::from_millis(50));
    for _ in 0..1200 {
        looks.tick().await;
        // A look during the copying may fail.
        let Ok(mut alone) = raw_options(path).immutable(true).read_only(true).connect().await else { continue };
        let count = sqlx::query_scalar::<_, i64>("SELECT count(*) FROM executions").fetch_one(&mut alone).await;
        alone.close().await.unwrap();
        if count.is_ok_and(|count| count == executions) {
            return;
        }
    }
    panic!("the log was not copied");
}

#[tokio::test]
async fn a_quiet_store_copies_its_log_into_the_file() {
    let folder = tempdir().unwrap();
    let mut engine = engine(&folder).await;
    engine.created([1]).await;
    until_the_file_alone_holds(&options(&folder).path, 1).await;
    // A long log is copied beside the commits first.
    by_hand(&folder, "CREATE TABLE own (x); PRAGMA wal_autocheckpoint = 0; INSERT INTO own VALUES (zeroblob(17e6))")
        .await;
    engine.created([1]).await;
    until_the_file_alone_holds(&options(&folder).path, 2).await;
}

#[tokio::test]
async fn a_backup_is_private_overwrites_nothing_and_leaves_nothing() {
    let folder = tempdir().unwrap();
    fs::write(folder.path().join("store.db.backup-partial"), "left by a crash").unwrap();
    fs::write(folder.path().join("old.db-wal"), "frames").unwrap();
    let store = engine(&folder).await.store;
    store.snapshot().await.unwrap();
    store.backup(&folder.path().join("copy.db")).await.unwrap();
    assert_eq!(folder.path().join("copy.db").metadata().unwrap().permissions().mode() & 0o077, 0);
    for (name, cause) in
        [("copy.db", "exists"), ("store.db", "exists"), ("old.db", "would apply"), ("no/a.db", "cannot create")]
    {
        assert!(refusal(store.backup(&folder.path().join(name)).await).contains(cause), "{name}");
    }
    store.close().await;
    let mut left: Vec<_> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    left.sort();
    assert_eq!(left, ["copy.db", "old.db-wal", "store.db", "store.db.lock"]);
}

/// Makes a table whose index calls a function that no connection of the store has.
const WITH_FUNCTION: &str = "CREATE TABLE own (x); CREATE INDEX folded ON own (lower(x)); INSERT INTO own VALUES \
                             ('A'); PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = replace(sql, 'lower', \
                             'fold') WHERE name = 'folded'; CREATE TABLE filler (x)";

const WITH_COLLATION: &str =
    "CREATE TABLE own (x TEXT COLLATE fold UNIQUE); INSERT INTO own VALUES ('A'); CREATE TABLE filler (x)";

async fn application(path: &Path) -> sqlx::SqliteConnection {
    raw_options(path).collation("fold", str::cmp).connect().await.unwrap()
}

#[tokio::test]
async fn a_table_with_the_applications_collation_or_function_is_in_the_backup() {
    for schema in [WITH_COLLATION, WITH_FUNCTION] {
        let (folder, elsewhere) = (tempdir().unwrap(), tempdir().unwrap());
        let mut engine = engine(&folder).await;
        let mut own = application(&options(&folder).path).await;
        own.execute(schema).await.unwrap();
        // The log is in use, is copied, has started over, is empty, ends in an open transaction, or has lost its name.
        let steps = [
            (3, "SELECT 1"),
            (3, "PRAGMA wal_checkpoint(RESTART)"),
            (1, "SELECT 1"),
            (1, "PRAGMA wal_checkpoint(TRUNCATE)"),
            (1, "PRAGMA cache_size = 1; BEGIN IMMEDIATE; INSERT INTO filler VALUES (zeroblob(200000))"),
            (0, "ROLLBACK"),
        ];
        let mut count = 0;
        for (number, (creates, sql)) in steps.into_iter().enumerate() {
            for _ in 0..creates {
                count += engine.created([1]).await.len();
            }
            own.execute(sql).await.unwrap();
            if creates == 0 {
                fs::remove_dir_all(&folder).unwrap();
            }
            let copy = elsewhere.path().join(format!("{number}.db"));
            engine.store.backup(&copy).await.unwrap();
            let mut restored = application(&copy).await;
            let rows = sqlx::query_as("SELECT x, (SELECT count(*) FROM filler) FROM own").fetch_one(&mut restored);
            assert_eq!(rows.await.ok(), Some(("A".to_owned(), 0)), "{sql}");
            restored.close().await.unwrap();
            assert_eq!(executions(&copy).await, count, "{sql}");
        }
    }
}

#[tokio::test]
async fn a_copy_of_pages_is_whole_beside_commits_and_checkpoints_and_damage_is_refused() {
    let (folder, elsewhere) = (tempdir().unwrap(), tempdir().unwrap());
    let (store, path) = (engine(&folder).await.store, options(&folder).path);
    let mut own = application(&path).await;
    own.execute(WITH_COLLATION).await.unwrap();
    let write = "PRAGMA synchronous = OFF; BEGIN IMMEDIATE; DELETE FROM filler; \
        INSERT INTO filler VALUES (randomblob(abs(random() % 300000))); COMMIT; PRAGMA wal_checkpoint(PASSIVE)";
    let done = std::cell::Cell::new(false);
    let writes = async {
        while !done.get() {
            own.execute(write).await.unwrap();
        }
    };
    let copies = async {
        for number in 0..10 {
            let copy = elsewhere.path().join(format!("{number}.db"));
            store.backup(&copy).await.unwrap();
            let verdict = sqlx::query_scalar("PRAGMA integrity_check").fetch_one(&mut application(&copy).await).await;
            assert_eq!(verdict.ok(), Some("ok".to_owned()));
        }
        done.set(true);
    };
    tokio::join!(writes, copies);
    let damage = "INSERT INTO filler VALUES (NULL); PRAGMA writable_schema = ON; \
        UPDATE sqlite_schema SET sql = 'CREATE TABLE filler (x NOT NULL)' WHERE name = 'filler'";
    own.execute(damage).await.unwrap();
    assert!(refusal(store.snapshot().await).contains("the copy is damaged"));
}
