//! A cluster's store is upgraded only by `leasehold migrate`, once the older nodes have stopped.

use super::{Member, balanced, postgres, steer, valkey};
use crate::stores::{Configured, PATIENCE, assert_found};
use leasehold_backend::{Clock as _, SystemClock};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::timeout;

const OLDER: &str = "00000000-0000-4000-8000-000000000001";

/// Upgrades a store of format 7. `register` and `bury` write what an older program writes.
async fn upgrades(store: &Configured, register: impl Fn() -> bool, bury: impl Fn()) {
    let waits = "has format 7 and has not been upgraded to format 8; no node runs an older version";
    assert_found(&store.diagnosis("format", &[]).await, "warning", waits);
    assert!(register());
    assert_found(&store.diagnosis("format", &[]).await, "warning", &format!("older version: {OLDER}"));

    let steps = ["has format 7", "migrate --dry-run", "back up", "stop all nodes", "run `leasehold migrate`"];
    let refused = store.run(&["serve"]).await;
    assert!(refused.code == Some(1) && steps.iter().all(|step| refused.notes.contains(step)), "{}", refused.notes);
    assert!(store.done(&["migrate", "--dry-run"]).await.contains(&format!("would wait until node {OLDER}")));

    let mut migrate = store.with("LOG__FILTER", "off").command(&["migrate"]).spawn().unwrap();
    let mut notes = BufReader::new(migrate.stderr.take().unwrap()).lines();
    let note = timeout(PATIENCE, notes.next_line()).await.unwrap().unwrap().unwrap();
    assert!(note.contains(&format!("is waiting for node {OLDER}")), "{note}");
    assert_eq!(steer(store, &[]).await["format"], 7);

    bury();
    assert!(timeout(PATIENCE, migrate.wait()).await.unwrap().unwrap().success());
    assert!(!register());

    let members = [Member::start(store, "a").await, Member::start(store, "b").await];
    balanced(store, 2).await;
    for id in members[0].create_everywhere().await {
        assert_eq!(members[1].status(&format!("/v1/executions/{id}")).await, 200);
    }
    assert_eq!(steer(store, &[]).await["format"], 8);
    assert_eq!(store.diagnosis("format", &[]).await, []);
}

#[tokio::test]
async fn a_cluster_on_postgres_refuses_an_older_store_until_it_is_migrated() {
    let (server, store) = postgres();
    store.done(&["migrate"]).await;
    let sql = |text: &str| server.sql(&format!("SET search_path TO leasehold; {text}"));
    sql("DELETE FROM migrations WHERE version > 13").unwrap();
    sql(include_str!("../../../../../../migrations/postgres/0013_format_7.sql")).unwrap();

    let register = format!(
        "INSERT INTO nodes (node, expires_at, dead, commit_seq, fence, time, format, program) \
        VALUES ('{OLDER}', extract(epoch FROM now()) * 1000 + 200000, false, 0, 0, 0, 3, 13); \
        INSERT INTO leases SELECT node, expires_at FROM nodes WHERE program = 13"
    );
    let bury = format!("DELETE FROM leases WHERE node = '{OLDER}'; DELETE FROM nodes WHERE node = '{OLDER}'");
    upgrades(&store, || sql(&register).is_ok(), || drop(sql(&bury).unwrap())).await;
}

#[tokio::test]
async fn a_cluster_on_valkey_refuses_an_older_store_until_it_is_migrated() {
    let (server, store) = valkey();
    store.done(&["migrate"]).await;
    server.command(&["HSET", "leasehold:{s}:meta", "schema", "7"]).unwrap();

    let expires_at = SystemClock::default().now().plus(200_000).0;
    let put = |dead: u8| server.command(&["HSET", "leasehold:{s}:leases7", OLDER, &format!("{expires_at} {dead}")]);
    upgrades(&store, || put(0).is_ok(), || drop(put(1).unwrap())).await;
}
