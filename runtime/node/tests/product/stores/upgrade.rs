//! Opens the stores of every format, and disturbs their upgrade.

use crate::stores::fixtures::{Site, terminate};
use leasehold_backend::upgrade::Move;
use leasehold_backend::{Ended, PAGE_MAX, kept_row};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{Record, RecordKind, WaitKey, WaitRecord};
use leasehold_services::Reply;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr};

const SIGNALS: &str = "format-1-signals";
const ALL: &[&str] = &["format-1", SIGNALS, "format-2", "format-3", "format-4", "format-5", "format-6", "format-7"];

/// The upgrade of [`SIGNALS`] logs more turns than this.
const TURNS: usize = 50;

const OLD_NODE: &str = "00000000-0000-4000-8000-000000000001";
const LATE_NODE: &str = "00000000-0000-4000-8000-000000000002";

/// A process and its log.
struct Logged(Child, Lines<BufReader<ChildStderr>>);

impl Logged {
    fn start(site: &Site, command: &str) -> Self {
        let store = site.configured().with("LOG__FILTER", "off,leasehold_backend=debug");
        let mut child = store.command(&[command]).spawn().unwrap();
        let log = BufReader::new(child.stderr.take().unwrap()).lines();
        Self(child, log)
    }

    /// Reads up to a line with this text. Returns false if the log ends first.
    async fn logs(&mut self, text: &str) -> bool {
        while let Some(line) = self.1.next_line().await.unwrap() {
            assert!(!line.starts_with("error: "), "{line}");
            if line.contains(text) {
                return true;
            }
        }
        false
    }

    async fn finishes(mut self) {
        assert!(self.logs("the store is upgraded").await);
        assert!(self.0.wait().await.unwrap().success());
    }
}

async fn remaining(site: &Site) -> Value {
    let plan = site.configured().done(&["migrate", "--dry-run", "--json"]).await;
    serde_json::from_str::<Value>(&plan).unwrap()["upgrade"].take()
}

/// Reads everything that the upgrade of [`SIGNALS`] has written, by way of each execution.
async fn contents(site: &Site) -> (Vec<Record>, Vec<Ended>) {
    use RecordKind::{Signal, SignalBytes, SignalDedup, SuspendDedup, Waitpoint};
    assert_eq!(remaining(site).await, Value::Null);
    let (store, config, mut records) = (site.open().await, PartitionConfig::default(), Vec::new());
    assert_eq!(store.prepare(&config).await.unwrap().born_format, 2);
    for partition in config.flows() {
        for execution in store.list_executions(partition, None, PAGE_MAX).await.unwrap() {
            assert!(store.old_records(partition, 2..=5, None).await.unwrap().rows.is_empty());
            for kind in [Waitpoint, Signal, SignalBytes, SignalDedup, SuspendDedup] {
                let range = kind.under(execution.id.uuid());
                records.extend(store.scan_kept(partition, range, None, PAGE_MAX).await.unwrap());
            }
        }
    }
    for record in &records {
        let Record::Wait(WaitRecord::Waitpoint(waitpoint)) = record else { continue };
        let key = WaitKey::WaitpointOwner(waitpoint.waitpoint_id).into();
        let found = store.load(waitpoint.execution_id.home(), &[key], &[]).await.unwrap().records;
        assert_eq!(found, [Some(Record::Wait(WaitRecord::WaitpointOwner(waitpoint.owner().into())))]);
    }
    assert_eq!(store.list_newest(false, None, PAGE_MAX).await.unwrap().len(), 32);
    let ended = store.list_ended(None, PAGE_MAX).await.unwrap();
    store.close().await;
    assert_eq!((records.len(), ended.len()), (51 * 2 + 150 * 3, 5), "51 suspensions, 150 signals, 5 ends");
    (records, ended)
}

/// Kills an upgrade after so many turns. Returns false if it was faster than the signal.
async fn killed_after(site: &Site, turns: usize) -> bool {
    site.restore(SIGNALS);
    let mut upgrade = Logged::start(site, "migrate");
    assert!(upgrade.logs("upgrading the store").await);
    for _ in 0..turns {
        assert!(upgrade.logs("a batch of upgraded records").await);
    }
    upgrade.0.kill().await.unwrap();
    !upgrade.logs("the store is upgraded").await
}

/// `LEASEHOLD_UPGRADE_KILLS` sets the number of points.
async fn kills(site: &Site) {
    let (store, points) =
        (site.configured(), std::env::var("LEASEHOLD_UPGRADE_KILLS").map_or(2, |text| text.parse().unwrap()));
    site.restore(SIGNALS);
    store.done(&["migrate"]).await;
    let whole = contents(site).await;

    // The turn of a process that stalled arrives after the end.
    let opened = site.open().await;
    let late = Move { from: vec![2; 17], to: (kept_row(&whole.0[0]).unwrap().0, b"stale".to_vec()), listed: true };
    opened.apply_moves(Partition::flow(0), &[late]).await.unwrap();
    opened.close().await;
    assert!(contents(site).await == whole);

    for mut turns in (0..points).map(|point| point * TURNS / points) {
        while !killed_after(site, turns).await {
            turns = turns.saturating_sub(5);
        }
        if let Site::Sqlite(_) = site {
            store.done(&["migrate"]).await;
        } else {
            tokio::join!(store.done(&["migrate"]), store.done(&["migrate"]));
        }
        assert!(contents(site).await == whole, "killed after {turns} turns");
    }
}

macro_rules! on_each {
    ($($site:ident: $fixtures:expr;)+) => {$(
        mod $site {
            use super::*;

            #[tokio::test]
            async fn every_format_opens_whole_and_its_work_goes_on() {
                let site = Site::$site();
                for &fixture in $fixtures {
                    site.restore(fixture);
                    site.check(fixture, site.serve_with_keys().await).await;
                    assert_eq!(remaining(&site).await, Value::Null, "{fixture} is switched");
                }
            }

            #[tokio::test]
            async fn a_killed_upgrade_loses_nothing() {
                kills(&Site::$site()).await;
            }
        }
    )+};
}

on_each! {
    sqlite: all_or(&["format-1", "format-4", "format-7"]);
    postgres: all_or(&["format-2", "format-5", "format-7"]);
    valkey: all_or(&["format-3", "format-6", "format-7"]);
    redis: &[SIGNALS];
    cluster: &[SIGNALS];
}

/// Returns all fixtures with `LEASEHOLD_TEST_FULL_SIZE`, and otherwise a sample.
fn all_or(sample: &'static [&'static str]) -> &'static [&'static str] {
    if std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_some() { ALL } else { sample }
}

async fn open_in_cluster(site: &Site, fixtures: &[&str]) {
    for &fixture in fixtures {
        site.restore(fixture);
        let before = remaining(site).await;
        let refused = site.configured().with("CLUSTER__LISTEN", "127.0.0.1:0").run(&["serve"]).await;
        assert!(refused.code == Some(1) && refused.notes.contains("stop all nodes"), "{fixture}: {}", refused.notes);
        assert_eq!(remaining(site).await, before, "{fixture}: a node in a cluster changes no older store");

        site.configured().done(&["migrate"]).await;
        site.check(fixture, site.serve_in_cluster().await).await;
    }
}

#[tokio::test]
async fn every_format_opens_whole_in_a_cluster_after_migrate() {
    open_in_cluster(&Site::postgres(), all_or(&["format-6"])).await;
    open_in_cluster(&Site::valkey(), all_or(&["format-7"])).await;
}

/// `register` and `bury` send what an older program sends.
async fn older_nodes(site: &Site, register: impl Fn(&str) -> bool, bury: impl Fn()) {
    assert!(register(OLD_NODE));
    let before = remaining(site).await;
    assert_eq!((&before["to_format"], &before["waits_for"]), (&json!(8), &json!([OLD_NODE])));

    assert!(site.configured().done(&["migrate", "--dry-run"]).await.contains(OLD_NODE));

    let mut waiting = ["serve", "migrate", "migrate"].map(|command| Logged::start(site, command));
    for process in &mut waiting {
        assert!(process.logs(OLD_NODE).await);
    }
    let [mut server, first, second] = waiting;
    terminate(&mut server.0).await;
    assert_eq!(remaining(site).await, before);

    bury();
    tokio::join!(first.finishes(), second.finishes());
    assert!(!register(LATE_NODE));
    contents(site).await;
}

#[tokio::test]
async fn postgres_waits_for_an_older_node_and_admits_none_afterwards() {
    let site = Site::postgres();
    let Site::Postgres(server) = &site else { unreachable!() };
    for (fixture, column, value) in [(SIGNALS, "", ""), ("format-2", ", format", ", 2")] {
        site.restore(fixture);
        assert_eq!(remaining(&site).await["partitions"].as_u64().unwrap() >= 25, fixture == SIGNALS);
        let register = |node: &str| {
            let columns = format!("leasehold.nodes (node, expires_at, dead, commit_seq, fence, time{column})");
            let expiry = "extract(epoch FROM now()) * 1000 + 200000";
            server.sql(&format!("INSERT INTO {columns} VALUES ('{node}', {expiry}, false, 0, 0, 0{value})")).is_ok()
        };
        older_nodes(&site, register, || drop(server.sql("UPDATE leasehold.nodes SET dead = true").unwrap())).await;
    }
}

#[tokio::test]
async fn valkey_waits_for_an_older_node_and_admits_none_afterwards() {
    let site = Site::valkey();
    let Site::Redis(server) = &site else { unreachable!() };
    let send = |line: &str| server.command(&line.split(' ').collect::<Vec<_>>());
    for (fixture, version, nodes) in [(SIGNALS, 2, "leasehold:{s}:nodes"), ("format-2", 3, "leasehold:{s}:roster")] {
        site.restore(fixture);
        assert_eq!(remaining(&site).await["partitions"], 256);
        // The fixture holds the functions of its program. Two spaces enclose an empty argument.
        let call = |line: &str| send(&format!("FCALL leasehold_v{version}_{line}"));
        let commit = || call("commit 2 leasehold:{p0}:head leasehold:{p0}:execution 7 7 0 0 1   0 0");
        send("HSET leasehold:{p0}:head epoch 7 nonce 7 seq 0").unwrap();
        assert_eq!(commit().unwrap(), Reply::Integer(1));
        let register = |node: &str| call(&format!("register 1 {nodes} {node}  200000 1")).is_ok();
        older_nodes(&site, register, || drop(call(&format!("bury 1 {nodes} {OLD_NODE}  1")).unwrap())).await;
        assert_eq!(commit().unwrap(), Reply::Integer(0), "a node that thaws writes nothing");
    }
}

#[tokio::test]
async fn a_partition_whose_upgrade_was_lost_is_not_taken_before_it_is_converted_again() {
    let site = Site::valkey();
    let Site::Redis(server) = &site else { unreachable!() };
    site.restore(SIGNALS);
    let (store, node) = (site.open().await, LATE_NODE.parse().unwrap());
    store.prepare(&PartitionConfig::default()).await.unwrap();
    store.register_node(node, 200_000).await.unwrap();
    server.command(&["HDEL", "leasehold:{p0}:head", "format"]).unwrap();
    let take = async || store.take_partitions(node, 1, &[Partition::flow(0)], 0).await;
    assert!(take().await.unwrap_err().to_string().contains("leasehold migrate"));
    assert_eq!(remaining(&site).await, json!({"to_format": 8, "partitions": 1, "waits_for": []}));
    Logged::start(&site, "migrate").finishes().await;
    assert_eq!(take().await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_damaged_record_stays_and_the_others_are_converted() {
    let site = Site::postgres();
    let Site::Postgres(server) = &site else { unreachable!() };
    site.restore(SIGNALS);
    server.sql(r"INSERT INTO leasehold.kept VALUES (0, '\x0200', 'damaged')").unwrap();
    let mut upgrade = Logged::start(&site, "migrate");
    assert!(upgrade.logs("skipped a damaged record").await);
    upgrade.finishes().await;
    let left = server.sql("DELETE FROM leasehold.kept WHERE record = 'damaged' RETURNING partition").unwrap();
    assert_eq!(left.trim(), "0");
    contents(&site).await;
}
