//! Counts `fdatasync` calls to check that acknowledged writes reach the disk. A kill cannot distinguish the disk from
//! the kernel's cache.

use leasehold::embed::Synchronous;
use leasehold::{Node, SqliteOptions};
use leasehold_backend::SystemClock;
use leasehold_sqlite::SqliteBackend;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::{env, fs};

/// Creates per run.
const CREATES: u64 = 200;

/// Names the folder of the store to the traced process.
const FOLDER_VARIABLE: &str = "TRACED_FOLDER";

/// The counts from one run of the engine.
struct Run {
    commits: u64,
    syncs: u64,
}

/// Installs `strace` if it is missing. Panics if that fails.
fn strace() {
    let is_there = || Command::new("strace").arg("-V").output().is_ok_and(|output| output.status.success());
    if is_there() {
        return;
    }
    let installed = Command::new("apt-get").args(["install", "--yes", "strace"]).output();
    assert!(is_there(), "strace is missing, and installing it gave {installed:?}");
}

/// Runs the calling test once more under `strace`. There it only makes the creates, so many at a time.
fn run(synchronous: Synchronous, at_once: u64) -> Run {
    if let Some(folder) = env::var_os(FOLDER_VARIABLE) {
        leasehold::embed::runtime().unwrap().block_on(create(folder.as_ref(), synchronous, at_once));
        std::process::exit(0);
    }
    strace();
    let folder = tempfile::tempdir().unwrap();
    let output = Command::new("strace")
        .args(["-f", "-c", "-e", "trace=fdatasync,fsync", "-o"])
        .arg(folder.path().join("counts"))
        .arg(env::current_exe().unwrap())
        .args(["--exact", std::thread::current().name().unwrap()])
        .env(FOLDER_VARIABLE, folder.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let [commits, table] = ["commits", "counts"].map(|name| fs::read_to_string(folder.path().join(name)).unwrap());
    Run { commits: commits.parse().unwrap(), syncs: calls(&table, "fdatasync") + calls(&table, "fsync") }
}

/// Makes the creates, and writes the number of their commits to a file.
async fn create(folder: &Path, synchronous: Synchronous, at_once: u64) {
    let options = SqliteOptions { synchronous, ..SqliteOptions::new(folder.join("store.db")) };
    let backend = Arc::new(SqliteBackend::open(options, Arc::new(SystemClock::default())).await.unwrap());
    let node = Node::builder().backend(backend.clone()).open().await.unwrap();
    let (client, before) = (node.client(), backend.stats().commits);
    for _ in 0..CREATES / at_once {
        futures::future::try_join_all((0..at_once).map(|_| client.submit("any", "payload").send())).await.unwrap();
    }
    fs::write(folder.join("commits"), (backend.stats().commits - before).to_string()).unwrap();
    node.shutdown().await;
}

/// The fourth column of the call's row.
fn calls(table: &str, call: &str) -> u64 {
    let rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.filter(|row| row.last() == Some(&call)).map(|row| row[3].parse::<u64>().unwrap()).sum()
}

#[test]
fn every_acknowledged_create_waits_for_an_fdatasync_of_its_own_when_nothing_is_merged() {
    let run = run(Synchronous::Full, 1);
    assert!(run.commits >= CREATES, "{} commits for {CREATES} creates one by one", run.commits);
    assert!(run.syncs >= run.commits, "{} syncs for {} commits", run.syncs, run.commits);
}

#[test]
fn concurrent_creates_share_commits_and_every_commit_is_synced() {
    let run = run(Synchronous::Full, CREATES);
    assert!(run.commits > 0 && run.commits < CREATES, "{} commits for {CREATES} creates", run.commits);
    assert!(run.syncs >= run.commits, "{} syncs for {} commits", run.syncs, run.commits);
}

#[test]
fn the_count_tells_a_store_that_does_not_sync_its_commits() {
    let run = run(Synchronous::Normal, 1);
    assert!(run.commits >= CREATES, "{} commits for {CREATES} creates one by one", run.commits);
    assert!(run.syncs < run.commits, "{} syncs for {} commits", run.syncs, run.commits);
}
