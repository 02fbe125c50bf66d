//! `leasehold migrate` switches a store of format 6 while a cluster serves it. Nodes upgrade an older store themselves.

use super::{Member, balanced, logged, postgres, steer, valkey};
use crate::stores::{Configured, PATIENCE, assert_found};
use leasehold_backend::{Clock as _, SystemClock};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::timeout;

const OLDER: &str = "00000000-0000-4000-8000-000000000001";

/// Starts two nodes together on a store below format 6. `register` and `bury` write what an older program writes.
async fn upgrades_at_start(store: &Configured, register: impl Fn() -> bool, bury: impl Fn()) {
    assert!(register());
    let plan = async || store.done(&["migrate", "--dry-run"]).await;
    let before = plan().await;

    let mut starting = ["a", "b"].map(|label| Member::spawn(store, label));
    for (_, log) in &mut starting {
        assert!(logged(log, "stop that node").await.contains(OLDER));
    }
    assert_eq!(plan().await, before);

    bury();
    let members = futures::future::join_all(starting.map(Member::listening)).await;
    balanced(store, 2).await;
    for id in members[0].create_everywhere().await {
        assert_eq!(members[1].status(&format!("/v1/executions/{id}")).await, 200);
    }
    assert_eq!(steer(store, &[]).await["format"], 7);
    assert!(!register());
}

/// Starts two nodes on a store of format 6, and switches it while they serve.
async fn switches(store: &Configured, register: impl Fn() -> bool, bury: impl Fn()) {
    let mut members = [Member::start(store, "a").await, Member::start(store, "b").await];
    let before = balanced(store, 2).await;
    let made = members[0].create_everywhere().await;
    let waits = "has format 6 and has not been upgraded to format 7";
    assert!(store.done(&["cluster"]).await.contains(waits));
    assert_found(&store.diagnosis("format", &[]).await, "warning", &format!("{waits}; no node runs an older version"));

    assert!(register());
    assert_found(&store.diagnosis("format", &[]).await, "warning", &format!("older version: {OLDER}"));
    let mut migrate = store.with("LOG__FILTER", "off").command(&["migrate"]).spawn().unwrap();
    let mut notes = BufReader::new(migrate.stderr.take().unwrap()).lines();
    let note = timeout(PATIENCE, notes.next_line()).await.unwrap().unwrap().unwrap();
    assert!(note.contains(&format!("is waiting for node {OLDER}")), "{note}");
    assert_eq!(steer(store, &[]).await["format"], 6);

    bury();
    assert!(timeout(PATIENCE, migrate.wait()).await.unwrap().unwrap().success());
    assert!(!register());
    for member in &mut members {
        member.logged("the store has format 7").await;
        member.create_everywhere().await;
        for id in &made {
            assert_eq!(member.status(&format!("/v1/executions/{id}")).await, 200);
        }
    }
    let after = balanced(store, 2).await;
    assert!(before.iter().map(|one| &one["node"]).eq(after.iter().map(|one| &one["node"])), "no life has ended");
    assert_eq!(steer(store, &[]).await["awaits_switch"], false);
    assert_eq!(store.diagnosis("format", &[]).await, []);
}

#[tokio::test]
async fn a_cluster_on_postgres_upgrades_an_old_store_and_serves_format_6_through_the_switch() {
    for (format, program) in [(4, 10), (6, 12)] {
        let (server, store) = postgres();
        store.done(&["migrate"]).await;
        let sql = |text: &str| server.sql(&format!("SET search_path TO leasehold; {text}"));
        sql("DROP FUNCTION keep_heads CASCADE; DROP TABLE heads, claims CASCADE").unwrap();
        sql(&format!("DROP FUNCTION refuse_older_program CASCADE; DELETE FROM migrations WHERE version > {program}"))
            .unwrap();
        if format == 6 {
            sql(include_str!("../../../../../../migrations/postgres/0011_format_5.sql")).unwrap();
            sql(include_str!("../../../../../../migrations/postgres/0012_format_6.sql")).unwrap();
        }
        let register = format!(
            "INSERT INTO nodes (node, expires_at, dead, commit_seq, fence, time, format, program) \
            VALUES ('{OLDER}', extract(epoch FROM now()) * 1000 + 200000, false, 0, 0, 0, 3, {program}); \
            INSERT INTO leases SELECT node, expires_at FROM nodes WHERE program = {program}"
        );
        let bury = format!("DELETE FROM leases WHERE node = '{OLDER}'; DELETE FROM nodes WHERE node = '{OLDER}'");
        let register = || sql(&register).is_ok();
        let bury = || drop(sql(&bury).unwrap());
        if format == 6 {
            switches(&store, register, bury).await;
        } else {
            upgrades_at_start(&store, register, bury).await;
        }
    }
}

#[tokio::test]
async fn a_cluster_on_valkey_upgrades_an_old_store_and_serves_format_6_through_the_switch() {
    for (format, nodes) in [(5, "leasehold:{s}:leases5"), (6, "leasehold:{s}:leases6")] {
        let (server, store) = valkey();
        store.done(&["migrate"]).await;
        server.command(&["HSET", "leasehold:{s}:meta", "schema", &format.to_string()]).unwrap();
        let expires_at = SystemClock::default().now().plus(200_000).0;
        let put = |dead: u8| server.command(&["HSET", nodes, OLDER, &format!("{expires_at} {dead}")]);
        let register = || put(0).is_ok();
        let bury = || drop(put(1).unwrap());
        if format == 6 {
            switches(&store, register, bury).await;
        } else {
            upgrades_at_start(&store, register, bury).await;
        }
    }
}
