//! `leasehold migrate --to`. Most cases run only at full size, with `cargo xtask nightly migrate`.

mod interruptions;
mod live_state;
mod rejections;
mod replicas;
mod tags;
mod work;

use crate::stores::Configured;
use crate::stores::fixtures::Site;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use leasehold::store_move::{Counts, Move, Progress};
use leasehold::{PostgresOptions, RedisOptions, SqliteOptions};
use leasehold_backend::transfer::Transfer;
use leasehold_backend::{LoggedEvent, PAGE_MAX, StoreResult, SystemClock};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::record::RecordKind;
use leasehold_postgres::PostgresBackend;
use leasehold_redis::RedisBackend;
use leasehold_sqlite::SqliteBackend;
use serde::Deserialize as _;
use serde::de::value::U32Deserializer;
use sqlx::{AssertSqlSafe, Connection as _, SqliteConnection};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// The store that version 0.4.0 has written.
const RELEASED: &str = "format-6";

/// The tables whose rows differ after a move. Every other table must be filled by the fixture, and be copied.
const NOT_COMPARED: &str = "'nodes', 'partitions', 'meta', 'inbox', 'events', 'blobs', 'sqlite_sequence'";

/// Runs the cases that are too slow for CI. One failure does not hide the others.
async fn at_full_size(cases: Vec<LocalBoxFuture<'_, ()>>) {
    if std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_none() {
        return;
    }
    let mut passed = Vec::new();
    for case in cases {
        passed.push(AssertUnwindSafe(case).catch_unwind().await.is_ok());
    }
    assert!(!passed.contains(&false), "passed: {passed:?}");
}

fn url(site: &Site) -> String {
    if matches!(site, Site::Sqlite(_)) { format!("sqlite:{}", site.address()) } else { site.address() }
}

fn filled(site: Site, fixture: &str) -> Site {
    site.restore(fixture);
    site
}

async fn move_to(source: &Site, target: &Site) -> String {
    source.configured().done(&["migrate", "--to", &url(target)]).await
}

async fn fails(store: &Configured, args: &[&str], message: &str) {
    let ended = store.run(args).await;
    assert!(ended.code == Some(1) && ended.notes.contains(message), "{args:?}, {message}: {ended:?}");
}

async fn open(site: &Site) -> Box<dyn Transfer> {
    let address = site.address();
    let clock = Arc::new(SystemClock::default());
    match site {
        Site::Sqlite(_) => Box::new(SqliteBackend::open(SqliteOptions::new(address), clock).await.unwrap()),
        Site::Postgres(_) => Box::new(PostgresBackend::open(PostgresOptions::new(address)).await.unwrap()),
        Site::Redis(_) | Site::Cluster(..) => Box::new(RedisBackend::open(RedisOptions::new(address)).await.unwrap()),
    }
}

/// Runs a new move in this process, so that a test can act at an exact point.
async fn run(
    source: &dyn Transfer,
    target: &dyn Transfer,
    mut on: impl FnMut(Progress),
) -> StoreResult<Option<Counts>> {
    let config = PartitionConfig::default();
    let job = Move { source, source_name: "Ann's \\ old", target, target_name: "a@b?", target_exists: false, config };
    Box::pin(job.run(&mut on)).await
}

/// Holds a move still while other work runs.
fn meanwhile<T>(work: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(work))
}

/// Runs SQL on a connection of the application.
async fn sql(site: &Site, text: &str) -> Result<(), String> {
    if let Site::Postgres(server) = site {
        return server
            .sql(&format!("SET search_path TO leasehold; {text}"))
            .map(drop)
            .map_err(|error| error.to_string());
    }
    let mut connection = SqliteConnection::connect(&url(site)).await.unwrap();
    let result = sqlx::raw_sql(AssertSqlSafe(text)).execute(&mut connection).await;
    connection.close().await.unwrap();
    result.map(drop).map_err(|error| error.to_string())
}

async fn insert_into_inbox(site: &Site) -> Result<(), String> {
    let values = if matches!(site, Site::Sqlite(_)) { "randomblob(16), x'00'" } else { "gen_random_uuid(), '0'" };
    sql(site, &format!("INSERT INTO inbox (partition, execution, create_bytes) VALUES (0, {values})")).await
}

/// Returns the store's id, its first format and its events.
async fn identity_and_log(site: &Site) -> (String, u32, Vec<LoggedEvent>) {
    let config = PartitionConfig::default();
    let store = open(site).await;
    let identity = store.prepare_for_move(&config, None).await.unwrap();
    let mut events = Vec::new();
    for partition in config.all() {
        let mut page = store.read_events(partition, None, PAGE_MAX).await.unwrap();
        while let Some(last) = page.last().map(|event| event.id) {
            events.append(&mut page);
            page = store.read_events(partition, Some(last), PAGE_MAX).await.unwrap();
        }
    }
    store.close().await;
    (identity.store_id.to_string(), identity.born_format, events)
}

/// Compares two SQLite files without the code of the move.
async fn assert_same_rows(old: &Site, new: &Site) {
    let mut connection = SqliteConnection::connect(&url(new)).await.unwrap();
    sqlx::query("ATTACH ? AS old").bind(old.address()).execute(&mut connection).await.unwrap();
    let tables = format!("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT IN ({NOT_COMPARED})");
    let tables: Vec<String> = sqlx::query_scalar(AssertSqlSafe(tables)).fetch_all(&mut connection).await.unwrap();
    let mut count = async |rows: &str| -> i64 {
        let text = format!("SELECT count(*) FROM ({rows})");
        sqlx::query_scalar(AssertSqlSafe(text)).fetch_one(&mut connection).await.unwrap()
    };

    for table in tables {
        let [old, new] = ["old", "main"].map(|file| format!("SELECT * FROM {file}.{table}"));
        assert_ne!(count(&old).await, 0, "the fixture has no rows in {table}");
        assert_eq!(count(&format!("{old} EXCEPT {new}")).await, 0, "rows of {table} are lost");
        assert_eq!(count(&new).await, count(&old).await, "{table}");
    }

    let continued = "SELECT 1 FROM old.partitions AS o JOIN main.partitions AS p USING (partition) \
        JOIN main.nodes AS n ON n.node = p.owner WHERE p.epoch >= o.epoch AND max(p.time, n.time) >= o.time";
    assert_eq!(count(continued).await, PartitionConfig::default().all().count() as i64);
    connection.close().await.unwrap();
}

/// Moves a store from SQLite through the other stores, and returns the first and the last file.
async fn round_trip(first: Site) -> (Site, Site) {
    let sites = [first, Site::postgres(), Site::valkey(), Site::sqlite()];
    for [source, target] in sites.array_windows() {
        assert!(move_to(source, target).await.starts_with("moved "));
        source.configured().with("LOG__FILTER", "off").refused(&["was moved to"]).await;
    }

    let [first, .., last] = sites;
    assert_eq!(identity_and_log(&last).await, identity_and_log(&first).await);
    (first, last)
}

#[tokio::test]
async fn every_row_survives_a_move_through_all_stores() {
    let fixture = "format-7";
    let first = filled(Site::sqlite(), fixture);
    work::add(&first, 0).await;

    let (first, last) = round_trip(first).await;
    assert_same_rows(&first, &last).await;
    last.check(fixture, last.serve_with_keys().await).await;

    at_full_size(vec![
        stores_of_older_formats_move_and_finish_their_work().boxed_local(),
        large_payloads_take_many_commits_and_small_partitions_share_one().boxed_local(),
    ])
    .await;
}

async fn large_payloads_take_many_commits_and_small_partitions_share_one() {
    let large = Site::sqlite();
    work::add_large(&large, 48).await;
    for (source, expected) in [(large, 12..=16), (filled(Site::sqlite(), RELEASED), 1..=11)] {
        let site = Site::sqlite();
        let clock = Arc::new(SystemClock::default());
        let target = SqliteBackend::open(SqliteOptions::new(site.address()), clock).await.unwrap();
        run(&*open(&source).await, &target, drop).await.unwrap();

        let commits = target.stats().commits;
        assert!(expected.contains(&commits), "{commits} commits, expected {expected:?}");
    }
}

async fn stores_of_older_formats_move_and_finish_their_work() {
    for fixture in ["format-1-signals", "format-3", RELEASED] {
        let (_, last) = round_trip(filled(Site::sqlite(), fixture)).await;
        last.check(fixture, last.serve_with_keys().await).await;
    }
}

#[test]
fn the_copy_knows_every_kind_of_kept_record() {
    let variant = |index| RecordKind::deserialize(U32Deserializer::<serde::de::value::Error>::new(index)).ok();
    let mut all: Vec<_> = (0..=u8::MAX.into()).filter_map(variant).collect();
    all.sort();
    assert_eq!((0..=u8::MAX).filter_map(RecordKind::from_byte).collect::<Vec<_>>(), all);
}
