//! Tests the conditions under which a store opens or is refused.

mod hosted;

use crate::support;
use crate::support::{BACK_TO_8, Engine, TestSchema, engine};
use leasehold_backend::prelude::*;
use leasehold_backend::upgrade::Upgrade as _;
use leasehold_backend::{ManualClock, StoreError};
use leasehold_backend_suite::START;
use leasehold_backend_suite::kept;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{RecordKey, RecordKind};
use leasehold_postgres::inspect::{Contents, inspect};
use leasehold_postgres::{PostgresBackend, PostgresOptions};
use sqlx::{AssertSqlSafe, Executor};
use std::sync::Arc;

fn clock() -> Arc<ManualClock> {
    Arc::new(ManualClock::new(START))
}

async fn by_hand(place: &TestSchema, sql: &str) {
    place.raw().await.execute(AssertSqlSafe(sql)).await.unwrap();
}

fn refusal<T: std::fmt::Debug>(result: Result<T, StoreError>) -> String {
    match result.unwrap_err() {
        StoreError::Refused { message } => {
            assert!(!message.contains('\n'), "one paragraph: {message}");
            message
        }
        other => panic!("{other:?}"),
    }
}

async fn prepare(place: &TestSchema) -> Result<leasehold_backend::StoreIdentity, StoreError> {
    place.open(&clock()).await.unwrap().prepare(&PartitionConfig::default()).await
}

#[tokio::test]
async fn a_store_that_was_closed_has_its_data_when_it_is_opened_again() {
    let place = TestSchema::fresh();
    let mut first = engine(&place).await;
    let ids = first.created([1, 2]).await;
    let identity = first.store.prepare(&PartitionConfig::default()).await.unwrap();
    first.store.close().await;

    let store = place.open(&clock()).await.unwrap();
    assert_eq!(store.prepare(&PartitionConfig::default()).await.unwrap(), identity);
    for id in ids {
        let loaded = store.load(id.home(), &[RecordKey::Execution(id.uuid())], &[]).await.unwrap();
        assert_eq!(loaded.records[0].as_ref().unwrap().as_execution().unwrap(), &first.execution(id));
    }
}

#[tokio::test]
async fn a_store_keeps_its_location_and_another_schema_has_its_own() {
    let location = async |place: &TestSchema| {
        let store = place.open(&clock()).await.unwrap();
        store.prepare(&PartitionConfig::default()).await.unwrap();
        store.location().await.unwrap()
    };
    let (one, other) = (TestSchema::fresh(), TestSchema::fresh());
    let first = location(&one).await;
    assert_eq!(location(&one).await, first);
    assert_ne!(location(&other).await, first);
}

#[tokio::test]
async fn preparing_twice_gives_the_same_identity() {
    let place = TestSchema::fresh();
    let one = prepare(&place).await.unwrap();
    assert_eq!(prepare(&place).await.unwrap(), one);
    assert_eq!(one.schema_version, 14);
    assert_eq!(one.store_id.get_version_num(), 4);
    assert_ne!(prepare(&TestSchema::fresh()).await.unwrap().store_id, one.store_id);
}

#[tokio::test]
async fn nodes_that_prepare_at_the_same_time_find_one_store() {
    let place = TestSchema::fresh();
    let stores = futures::future::join_all((0..4).map(|_| prepare(&place))).await;
    let first = stores[0].clone().unwrap();
    for store in stores {
        assert_eq!(store.unwrap(), first);
    }
}

#[tokio::test]
async fn a_schema_made_beforehand_is_used() {
    let place = TestSchema::fresh();
    by_hand(&place, &format!("CREATE SCHEMA {}", place.schema)).await;
    prepare(&place).await.unwrap();
}

#[tokio::test]
async fn a_closed_store_answers_with_an_error() {
    let place = TestSchema::fresh();
    let engine = engine(&place).await;
    engine.store.close().await;
    assert!(engine.store.ping().await.is_err());
    let node = NodeId::from_uuid(uuid::Uuid::from_u128(1));
    assert!(matches!(engine.store.register_node(node, 1).await, Err(StoreError::Permanent { .. })));
}

#[tokio::test]
async fn a_store_of_the_second_version_gets_a_place_for_kept_records() {
    let place = TestSchema::fresh();
    let mut before = engine(&place).await;
    let id = before.created([1]).await[0];
    let identity = before.store.prepare(&PartitionConfig::default()).await.unwrap();
    before.store.close().await;
    by_hand(&place, BACK_TO_8).await;
    by_hand(
        &place,
        "DROP INDEX executions_ended, executions_waiting; ALTER TABLE nodes DROP format; DELETE FROM nodes",
    )
    .await;
    by_hand(&place, "DROP TABLE kept; DELETE FROM migrations WHERE version > 2").await;

    let mut after = Engine::with(&place, 2, &[9]).await;
    assert_eq!(
        after.store.prepare(&PartitionConfig::default()).await.unwrap(),
        leasehold_backend::StoreIdentity { born_format: 2, schema_version: 9, ..identity }
    );
    after.store.switch_format(&[]).await.unwrap();
    assert!(after.exists(id).await);
    kept::write(&mut after, 9, vec![kept::made(kept::suspended(1, 1))]).await;
    let listed = after.store.scan_kept(Partition::flow(9), RecordKind::Suspended.into(), None, 10).await.unwrap();
    assert_eq!(listed, [kept::suspended(1, 1)]);
}

#[tokio::test]
async fn a_newer_schema_is_refused_and_left_alone() {
    let place = TestSchema::fresh();
    prepare(&place).await.unwrap();
    by_hand(&place, "INSERT INTO migrations VALUES (99)").await;
    let message = refusal(prepare(&place).await);
    assert!(message.contains("99"), "{message}");
    assert_eq!(refusal(prepare(&place).await), message);
}

#[tokio::test]
async fn a_newer_schema_is_served_while_every_migration_admits_this_program() {
    let place = TestSchema::fresh();
    prepare(&place).await.unwrap();
    by_hand(&place, "INSERT INTO migrations (version, oldest_program) VALUES (15, 14)").await;
    assert_eq!(prepare(&place).await.unwrap().schema_version, 15);
    engine(&place).await.created([1]).await;
    let report = inspect(place.options(&clock())).await.unwrap();
    assert_eq!((report.obstacle(&PartitionConfig::default()), report.upgrade), (None, None));

    by_hand(&place, "INSERT INTO migrations (version, oldest_program) VALUES (16, 15), (17, 14)").await;
    let message = refusal(prepare(&place).await);
    assert!(message.contains("version 17") && message.contains("does not admit this one"), "{message}");
}

#[tokio::test]
async fn the_upgrade_from_version_8_waits_for_its_nodes_and_admits_none_afterwards() {
    const REGISTER: &str = "INSERT INTO nodes (node, expires_at, dead, commit_seq, fence, time, format) \
        VALUES (gen_random_uuid(), 4000000000000, false, 0, 0, 0, 3)";
    let place = TestSchema::fresh();
    let mut before = engine(&place).await;
    let (id, store) = (before.created([1]).await[0], &before.store);
    by_hand(&place, BACK_TO_8).await;
    let report = async || inspect(place.options(&clock())).await.unwrap();
    let by_store = store.shut_out(&[]).await.unwrap();
    assert_eq!(by_store.iter().map(|row| row.node).collect::<Vec<_>>(), [before.node]);
    assert!(matches!(report().await.contents, Contents::Store { version: 8, .. }));

    by_hand(&place, "UPDATE nodes SET expires_at = 0").await;
    let identity = prepare(&place).await.unwrap();
    assert_eq!((identity.schema_version, identity.born_format), (9, 3));
    let late = place.raw().await.execute(REGISTER).await.unwrap_err();
    assert!(late.to_string().contains("this_store_needs_a_newer_program"), "{late}");
    let mut after = Engine::with(&place, 2, &[1]).await;
    after.store.switch_format(&[]).await.unwrap();
    assert!(after.exists(id).await && after.epochs.contains_key(&1));
    after.created([1]).await;
}

#[tokio::test]
async fn other_partition_counts_are_refused_and_the_stored_ones_stay() {
    let place = TestSchema::fresh();
    prepare(&place).await.unwrap();
    let store = place.open(&clock()).await.unwrap();
    let other = PartitionConfig { num_flow_partitions: 16, ..PartitionConfig::default() };
    let message = refusal(store.prepare(&other).await);
    assert!(message.contains("256/32/32") && message.contains("16/32/32"), "{message}");
    prepare(&place).await.unwrap();
    let none = PartitionConfig { num_flow_partitions: 0, ..PartitionConfig::default() };
    assert!(refusal(store.prepare(&none).await).contains("num_flow_partitions"));
}

#[tokio::test]
async fn the_schema_of_another_program_is_refused_and_left_alone() {
    let place = TestSchema::fresh();
    by_hand(&place, &format!("CREATE SCHEMA {0}; CREATE TABLE {0}.executions (theirs int)", place.schema)).await;
    assert!(refusal(prepare(&place).await).contains("another program"));
    by_hand(&place, "INSERT INTO executions (theirs) VALUES (1)").await;
    let mut raw = place.raw().await;
    let tables: i64 = sqlx::query_scalar("SELECT count(*) FROM pg_tables WHERE schemaname = $1")
        .bind(&place.schema)
        .fetch_one(&mut raw)
        .await
        .unwrap();
    assert_eq!(tables, 1);
}

#[tokio::test]
async fn a_server_that_takes_no_writes_is_refused() {
    let place = TestSchema::fresh();
    let mut options = place.options(&clock());
    let separator = if options.url.contains('?') { '&' } else { '?' };
    options.url = format!("{}{separator}options=-c%20default_transaction_read_only=on", options.url);
    let store = PostgresBackend::open(options).await.unwrap();
    assert!(refusal(store.prepare(&PartitionConfig::default()).await).contains("does not accept writes"));
}

#[tokio::test]
async fn a_role_that_may_not_create_a_schema_is_told_how_to_mend_it() {
    let place = TestSchema::fresh();
    let role = format!("r_{}", &place.schema[2..]);
    by_hand(&place, &format!("CREATE ROLE {role} LOGIN PASSWORD 'secret'")).await;
    let mut options = place.options(&clock());
    let (_, host) = options.url.rsplit_once('@').expect("the URL names a role");
    options.url = format!("postgres://{role}:secret@{host}");
    let store = PostgresBackend::open(options).await.unwrap();
    let message = refusal(store.prepare(&PartitionConfig::default()).await);
    assert!(message.contains("CREATE on the database"), "{message}");
    assert!(message.contains("`leasehold migrate` with a role that owns the schema"), "{message}");
}

#[tokio::test]
async fn what_cannot_be_entered_is_refused_without_showing_the_password() {
    let url = support::server();
    let (_, host) = url.rsplit_once('@').expect("the URL names a role");
    let (server, _) = host.split_once('/').unwrap_or((host, ""));
    for (url, part) in [
        (format!("postgres://nobody_here:geheim@{host}"), "role"),
        (format!("postgres://nobody_here:geheim@{server}/nowhere"), "cannot be used"),
        ("postgres://me:geheim@127.0.0.1:notaport/db".to_owned(), "cannot be read"),
        ("mysql://me:geheim@127.0.0.1/db".to_owned(), "not a PostgreSQL URL"),
    ] {
        let message = refusal(PostgresBackend::open(PostgresOptions::new(url)).await);
        assert!(message.contains(part) && !message.contains("geheim"), "{message}");
    }
}

#[tokio::test]
async fn without_a_clock_the_server_tells_the_time() {
    let place = TestSchema::fresh();
    let mut options = place.options(&clock());
    options.clock = None;
    let store = PostgresBackend::open(options).await.unwrap();
    store.prepare(&PartitionConfig::default()).await.unwrap();
    let mut raw = place.raw().await;
    let mut server = async || -> i64 {
        sqlx::query_scalar("SELECT (extract(epoch FROM clock_timestamp()) * 1000)::int8")
            .fetch_one(&mut raw)
            .await
            .unwrap()
    };
    let before = server().await;
    let node = NodeId::from_uuid(uuid::Uuid::from_u128(1));
    store.register_node(node, 10_000).await.unwrap();
    let renewed = store.heartbeat_node(node, 10_000).await.unwrap().unwrap();
    let after = server().await;
    assert!((before - 1..=after).contains(&renewed.0), "{before} {renewed} {after}");
    assert_eq!(store.nodes().await.unwrap()[0].expires_at, renewed.plus(10_000));
}

#[tokio::test]
async fn an_upgrade_outlasts_a_backup_and_lets_readers_pass() {
    let place = TestSchema::fresh();
    let store = engine(&place).await.store;
    by_hand(&place, BACK_TO_8).await;
    by_hand(&place, "DROP INDEX executions_ended, executions_waiting; ALTER TABLE nodes DROP format").await;
    by_hand(&place, "DELETE FROM nodes; DELETE FROM migrations WHERE version > 4").await;
    let mut backup = place.raw().await;
    backup.execute("BEGIN; LOCK TABLE nodes IN ACCESS SHARE MODE").await.unwrap();
    let others = async {
        let waiting = "SELECT 1 FROM pg_locks WHERE relation = 'nodes'::regclass AND NOT granted";
        while backup.fetch_optional(waiting).await.unwrap().is_none() {}
        by_hand(&place, "SET lock_timeout = 0; SET statement_timeout = 0; SELECT * FROM nodes").await;
        backup.execute("COMMIT").await.unwrap();
    };
    let config = PartitionConfig::default();
    assert_eq!(tokio::join!(store.prepare(&config), others).0.unwrap().schema_version, 9);
}

#[tokio::test]
async fn an_inspection_does_not_deadlock_with_an_upgrade() {
    let place = TestSchema::fresh();
    engine(&place).await.store.close().await;
    by_hand(&place, BACK_TO_8).await;
    let mut upgrade = place.raw().await;
    upgrade.execute("BEGIN; LOCK TABLE nodes IN ACCESS EXCLUSIVE MODE").await.unwrap();
    let upgrading = async {
        let waiting = "SELECT 1 FROM pg_locks WHERE relation = 'nodes'::regclass AND NOT granted";
        while upgrade.fetch_optional(waiting).await.unwrap().is_none() {}
        upgrade.execute("LOCK TABLE migrations IN ACCESS EXCLUSIVE MODE NOWAIT; COMMIT").await.unwrap();
    };
    let (report, ()) = tokio::join!(inspect(place.options(&clock())), upgrading);
    assert!(report.unwrap().upgrade.is_some());
}
