//! `leasehold cluster` on a running cluster, and on stores without one.

use super::{Member, PARTITIONS, balanced, owners, postgres, steer, until, valkey};
use crate::stores::Configured;
use tokio::io::{AsyncBufReadExt, BufReader};

async fn assert_refused(store: &Configured, args: &[&str], words: &str) {
    let ended = store.run(&[&["cluster"], args].concat()).await;
    assert!(ended.code == Some(1) && ended.notes.contains(words), "{ended:?}");
}

#[tokio::test]
async fn an_operator_holds_drains_and_pins() {
    let (_server, store) = valkey();
    let a = Member::start(&store, "a").await;
    assert_refused(&store, &["drain", "a"], "no other node can take").await;
    store.done(&["cluster", "hold", "new \u{1b}[2J disks"]).await;
    let b = Member::start(&store.with("CLUSTER__ZONE", "\u{1b}[2J"), "b").await;
    let view = until(&store, &[], |view| view["links"]["up"] == 2).await;
    assert_eq!(view["nodes"][0]["partitions"], PARTITIONS, "{view}");
    let (why, table) = (store.done(&["cluster", "why"]).await, store.done(&["cluster"]).await);
    assert!(why.starts_with("not balanced\n  held by ") && why.contains("\"new \\u{1b}[2J disks\""), "{why}");
    assert!(table.contains("8: 8 served, 0 moving, 0 free    links  2 of 2") && !table.contains('\u{1b}'), "{table}");

    store.done(&["cluster", "drain", &a.address, "--wait"]).await;
    assert_eq!(owners(&steer(&store, &["partitions"]).await), ["b"; PARTITIONS as usize]);
    assert_refused(&store, &["move", "0", "a"], "is drained and cannot take partitions").await;
    assert_refused(&store, &["move", "fp:4", "b"], "no partition fp:4").await;
    assert_refused(&store, &["drain", "x"], "no live node").await;
    store.done(&["cluster", "drain", &view["nodes"][0]["node"].as_str().unwrap()[..8], "--undo"]).await;

    assert_eq!(steer(&store, &["move", "{fp:1}", "a"]).await["pins"]["fp:1"], "a");
    until(&store, &["partitions"], |partitions| owners(partitions)[..4] == ["b", "a", "b", "b"]).await;
    assert_eq!(steer(&store, &["unpin", "1"]).await["pins"], serde_json::json!({}));
    store.done(&["cluster", "release"]).await;
    balanced(&store, 2).await;

    // The store alone still names the nodes.
    for mut member in [a, b] {
        member.child.kill().await.unwrap();
    }
    let mut watch = store.command(&["cluster", "--watch", "--json"]).spawn().unwrap();
    let line = BufReader::new(watch.stdout.take().unwrap()).lines().next_line().await.unwrap().unwrap();
    assert_eq!(line.matches(r#""state":"silent""#).count(), 2, "{line}");
    assert!(tokio::time::timeout(crate::stores::PATIENCE, watch.wait()).await.unwrap().unwrap().success());
}

#[tokio::test]
async fn the_command_neither_creates_nor_upgrades_a_store() {
    let (server, store) = postgres();
    assert_refused(&store, &["hold", "x"], "is not set up").await;
    assert_eq!(store.steps(&["migrate"]).await[0].0, None);
    assert!(store.done(&["cluster"]).await.starts_with("no node is running\npartitions  8: 0 served"));
    server.sql("DELETE FROM leasehold.migrations WHERE version > 8").unwrap();
    assert_refused(&store, &[], "older format than this binary").await;
}
