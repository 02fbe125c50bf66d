//! Tests that heartbeats depend on nothing slow, and their races with burials.

use crate::fencing::stuck;
use crate::support::{Engine, TestSchema, engine};
use leasehold_backend::prelude::*;
use leasehold_backend::{Clock, ManualClock, StoreError};
use leasehold_backend_suite::membership::assert_one_trip_per_heartbeat;
use leasehold_backend_suite::{START, TTL_MS};
use leasehold_core::partition::Partition;
use leasehold_postgres::PostgresBackend;
use leasehold_services::{Postgres, PostgresConfig};
use sqlx::Executor;
use std::sync::Arc;
use std::time::Duration;

/// Returns a node whose statements wait for locks for a minute.
async fn patient(place: &TestSchema, seed: u64) -> Engine {
    let clock = Arc::new(ManualClock::new(START));
    let mut options = place.options(&clock);
    options.timeouts.lock = Duration::from_mins(1);
    options.timeouts.statement = Duration::from_mins(1);
    Engine::on(Arc::new(PostgresBackend::open(options).await.unwrap()), clock, seed, &[]).await
}

#[tokio::test]
async fn a_heartbeat_takes_one_round_trip() {
    assert_one_trip_per_heartbeat(&engine(&TestSchema::fresh()).await, |store| store.stats().round_trips).await;
}

#[tokio::test]
async fn a_heartbeat_passes_a_commit_and_a_takeover_that_are_stuck() {
    let place = TestSchema::fresh();
    let engine = patient(&place, 1).await;
    let mut commit = place.raw().await;
    commit.execute("BEGIN; UPDATE nodes SET time = 1").await.unwrap();
    let beat = async {
        stuck(&place, 1).await;
        assert!(engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap().is_some());
        commit.execute("ROLLBACK").await.unwrap();
    };
    let wanted = [Partition::flow(1)];
    assert_eq!(tokio::join!(engine.store.take_partitions(engine.node, 1, &wanted, 0), beat).0.unwrap().len(), 1);
}

#[tokio::test]
async fn only_the_heartbeat_commits_without_the_disk() {
    // A deferred trigger sees the setting under which its transaction commits.
    const SPY: &str = "CREATE TABLE seen (at serial, setting text); \
        CREATE FUNCTION spy() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$ BEGIN \
            INSERT INTO seen (setting) VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$; \
        CREATE CONSTRAINT TRIGGER spy AFTER UPDATE OR DELETE ON leases INITIALLY DEFERRED \
            FOR EACH ROW EXECUTE FUNCTION spy()";
    for pooler in [false, true] {
        let (place, clock) = (TestSchema::fresh(), Arc::new(ManualClock::new(START)));
        let mut options = place.options(&clock);
        let separator = if options.url.contains('?') { '&' } else { '?' };
        options.url = format!("{}{separator}options=-c%20synchronous_commit=on", options.url);
        options.pooler = pooler;
        let mut engine = Engine::on(Arc::new(PostgresBackend::open(options).await.unwrap()), clock, 1, &[1]).await;
        let mut raw = place.raw().await;
        raw.execute(SPY).await.unwrap();
        engine.store.membership().unwrap().heartbeat_member(engine.node, TTL_MS).await.unwrap().unwrap();

        // After a lost commit, the next heartbeat buries the node over the same connection.
        engine.batches += 1;
        let create = engine.create(engine.id(1));
        let batch = engine.batch(vec![create]);
        engine.send(&batch).await.unwrap();
        assert_eq!(engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap(), None);
        let seen = sqlx::query_scalar::<_, String>("SELECT setting FROM seen ORDER BY at").fetch_all(&mut raw);
        assert_eq!(seen.await.unwrap(), ["off", "off", "on"], "pooler: {pooler}");
    }
}

#[tokio::test]
async fn a_heartbeat_without_a_login_borrows_a_connection() {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    server.sql("CREATE ROLE crowded LOGIN; ALTER DATABASE postgres OWNER TO crowded").unwrap();
    let url = server.url_of("postgres").replace("//postgres", "//crowded");
    let engine = patient(&TestSchema { url, schema: "leasehold".to_owned() }, 1).await;
    server.sql("ALTER ROLE crowded CONNECTION LIMIT 0").unwrap();
    assert!(engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap().is_some());
}

#[tokio::test]
async fn a_silent_heartbeat_gets_a_second_try_and_its_late_answer_counts() {
    let place = TestSchema::fresh();
    let engine = patient(&place, 1).await;
    let mut raw = place.raw().await;
    raw.execute("BEGIN; SELECT FROM leases FOR UPDATE").await.unwrap();
    let release = async {
        stuck(&place, 2).await;
        raw.execute("ROLLBACK").await.unwrap();
    };
    let beat = async { engine.store.heartbeat_node(engine.node, 6000).await.unwrap() };
    assert!(tokio::join!(beat, release).0.is_some());
}

#[tokio::test]
async fn a_heartbeat_ends_with_the_lease() {
    let place = TestSchema::fresh();
    let engine = patient(&place, 1).await;
    let mut raw = place.raw().await;
    raw.execute("BEGIN; SELECT FROM leases FOR UPDATE").await.unwrap();
    let error = engine.store.heartbeat_node(engine.node, 300).await.unwrap_err();
    assert!(matches!(&error, StoreError::Busy { message, .. } if message.contains("within 300 ms")), "{error:?}");
    raw.execute("ROLLBACK").await.unwrap();
    assert!(engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap().is_some());
}

#[tokio::test]
async fn a_burial_that_waited_spares_a_renewed_node_and_confirms_a_buried_one() {
    for (first, dead) in [
        ("BEGIN; UPDATE leases SET expires_at = expires_at + 1", false),
        ("BEGIN; DELETE FROM leases; UPDATE nodes SET dead = true", true),
    ] {
        let place = TestSchema::fresh();
        let engine = patient(&place, 1).await;
        let mut raw = place.raw().await;
        raw.execute(first).await.unwrap();
        engine.clock.advance(TTL_MS);
        let release = async {
            stuck(&place, 1).await;
            raw.execute("COMMIT").await.unwrap();
        };
        assert_eq!(tokio::join!(engine.store.bury_node(engine.node, false), release).0.unwrap(), dead);
        assert_eq!(engine.store.nodes().await.unwrap()[0].dead, dead);
    }
}

#[tokio::test]
async fn a_heartbeat_that_waited_for_a_burial_renews_nothing() {
    let place = TestSchema::fresh();
    let engine = patient(&place, 1).await;
    engine.clock.advance(100);
    engine.store.heartbeat_node(engine.node, TTL_MS).await.unwrap();
    // Holds the burial between the lease and the node's row.
    let mut commit = place.raw().await;
    commit.execute("BEGIN; UPDATE nodes SET time = 1").await.unwrap();
    let beat = async {
        stuck(&place, 1).await;
        engine.store.heartbeat_node(engine.node, 10 * TTL_MS).await
    };
    let release = async {
        stuck(&place, 2).await;
        commit.execute("COMMIT").await.unwrap();
    };
    let (buried, renewed, ()) = tokio::join!(engine.store.bury_node(engine.node, true), beat, release);
    assert_eq!((buried.unwrap(), renewed.unwrap()), (true, None));
    let row = engine.store.nodes().await.unwrap().remove(0);
    assert_eq!((row.dead, row.expires_at), (true, engine.clock.now().plus(TTL_MS)));
}

#[tokio::test]
async fn a_node_frozen_inside_a_takeover_blocks_nobody_and_gets_its_partitions() {
    let place = TestSchema::fresh();
    let (frozen, other) = (patient(&place, 1).await, patient(&place, 2).await);
    let mut raw = place.raw().await;
    raw.execute("BEGIN; SELECT FROM meta FOR UPDATE").await.unwrap();
    let wanted: Vec<_> = (0..256).map(Partition::flow).collect();
    let mut takeover = frozen.store.take_partitions(frozen.node, 1, &wanted[1..], 0);
    tokio::select! {
        early = &mut takeover => panic!("{early:?}"),
        () = stuck(&place, 1) => {}
    }
    // The first takeover gets the lock and is not polled any more.
    let release = async {
        stuck(&place, 2).await;
        raw.execute("COMMIT").await.unwrap();
    };
    let both = async { tokio::join!(other.store.take_partitions(other.node, 2, &wanted, 0), release).0 };
    assert_eq!(tokio::time::timeout(Duration::from_secs(20), both).await.unwrap().unwrap().len(), 1);
    assert_eq!(takeover.await.unwrap().len(), 255);
}
