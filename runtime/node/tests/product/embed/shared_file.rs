//! An application that has its own connections to the store's file. The test
//! runs itself as that application, and plays the other process.

use leasehold::embed::EngineOptions;
use leasehold::{Node, SqliteOptions};
use leasehold_core::partition::PartitionConfig;
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{ConnectOptions, Connection, Executor};
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

const STEPS: &str = "LEASEHOLD_TEST_STEPS";
const TEST: &str = "embed::shared_file::no_commit_is_lost_whoever_opens_the_file_in_whatever_order";

async fn open(path: impl AsRef<Path>) -> Result<Node, leasehold::EngineError> {
    // A short log, so that it is also copied and the database is flushed.
    let file = SqliteOptions { wal_reserve_bytes: 0, checkpoint_pages: 8, ..SqliteOptions::new(path.as_ref()) };
    let partitions = PartitionConfig { num_flow_partitions: 2, ..PartitionConfig::default() };
    Node::builder().sqlite_with(file).options(EngineOptions { partitions, ..EngineOptions::default() }).open().await
}

async fn connect(path: impl AsRef<Path>) -> SqliteConnection {
    let mut connection = SqliteConnectOptions::new().filename(path).connect().await.unwrap();
    connection.execute("CREATE TABLE IF NOT EXISTS orders (item)").await.unwrap();
    connection
}

/// Opens the file, counts the commits and closes it.
async fn count(path: &Path) -> i64 {
    let mut connection = connect(path).await;
    let sql = "SELECT (SELECT count(*) FROM executions WHERE lane = 'counted') + (SELECT count(*) FROM orders)";
    let count = sqlx::query_scalar(sql).fetch_one(&mut connection).await.unwrap();
    connection.close().await.unwrap();
    count
}

async fn pause() {
    std::io::stdout().write_all(b"\npaused\n").unwrap();
    tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await.unwrap().unwrap();
}

async fn application(steps: &str) {
    let (mut own, mut node) = (None, None::<Node>);
    for step in steps.split(' ') {
        match step {
            "connect" => own = Some(connect("work.db").await),
            "disconnect" => own.take().unwrap().close().await.unwrap(),
            "open" => node = Some(open("work.db").await.unwrap()),
            "submit" => drop(node.as_ref().unwrap().client().submit("k", "").await.unwrap()),
            "shutdown" => node.take().unwrap().shutdown().await,
            "again" => drop(open("work.db").await.unwrap_err()),
            "link" => {
                std::fs::hard_link("work.db", "link.db").unwrap();
                open("link.db").await.unwrap_err();
            }
            "inspect" => drop(leasehold_sqlite::inspect(Path::new("work.db")).await.unwrap()),
            "backup" => node.as_ref().unwrap().backup("copy.db").await.unwrap(),
            other => panic!("{other}"),
        }
    }
    pause().await;
    for _ in 0..100 {
        match &node {
            Some(node) => drop(node.client().submit("k", "").lane("counted").await.unwrap()),
            None => drop(own.as_mut().unwrap().execute("INSERT INTO orders VALUES (1)").await.unwrap()),
        }
    }
    pause().await;
}

#[tokio::test]
async fn no_commit_is_lost_whoever_opens_the_file_in_whatever_order() {
    if let Ok(steps) = std::env::var(STEPS) {
        return application(&steps).await;
    }
    for steps in [
        "connect open",
        "open connect disconnect",
        "open again link",
        "open inspect backup",
        "connect inspect",
        "open connect submit submit shutdown",
        "open connect submit submit shutdown open",
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("work.db");
        open(&path).await.unwrap().shutdown().await;
        assert_eq!(count(&path).await, 0);
        let mut command = tokio::process::Command::new(std::env::current_exe().unwrap());
        command.args([TEST, "--exact", "--nocapture"]).env(STEPS, steps).current_dir(&dir).kill_on_drop(true);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut paused = async || while lines.next_line().await.unwrap().expect(steps) != "paused" {};
        paused().await;
        crate::embed::older_sqlite::assert_log_is_safe(&path, steps);
        assert_eq!(count(&path).await, 0);
        child.stdin.as_mut().unwrap().write_all(b"\n").await.unwrap();
        paused().await;
        crate::embed::older_sqlite::assert_log_is_safe(&path, steps);
        child.kill().await.unwrap();
        assert_eq!(count(&path).await, 100, "{steps}");
    }
}
