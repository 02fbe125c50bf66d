//! Tests the store behind a pooler. No session state survives, so each call uses a transaction.

use crate::support::{Engine, TestSchema};
use leasehold_backend::prelude::*;
use leasehold_backend::{ManualClock, PartOutcome, StoreError};
use leasehold_backend_suite::START;
use leasehold_core::partition::Partition;
use leasehold_postgres::{PostgresBackend, PostgresOptions};
use leasehold_services::{Pooler, Postgres, PostgresConfig, StartupSettings};
use sqlx::{Executor, Row};
use std::sync::Arc;
use std::time::Duration;

async fn pooled(place: &TestSchema) -> Engine {
    let clock = Arc::new(ManualClock::new(START));
    let mut options = place.options(&clock);
    options.pooler = true;
    let store = Arc::new(PostgresBackend::open(options).await.unwrap());
    Engine::on(store, clock, 1, &[0, 1, 2]).await
}

#[tokio::test]
async fn every_call_works_and_prepares_nothing_that_stays() {
    let place = TestSchema::fresh();
    let mut engine = pooled(&place).await;
    for _ in 0..3 {
        let ids = engine.created([0, 1]).await;
        let claims = ids.iter().map(|id| engine.claim(*id)).collect();
        engine.commit(claims).await;
        assert!(engine.store.heartbeat_node(engine.node, 10_000).await.unwrap().is_some());
        let complete = engine.complete(ids[0]);
        engine.commit(vec![complete]).await;
        assert!(engine.store.stored_index(ids[1]).await.unwrap().is_some());
    }
    assert_eq!(engine.store.scan_active(Partition::flow(1), None, 10).await.unwrap().len(), 3);
    let mut raw = place.raw().await;
    let row = sqlx::query("SELECT count(*) FROM pg_prepared_xacts").fetch_one(&mut raw).await.unwrap();
    assert_eq!(row.get::<i64, _>(0), 0);
}

#[tokio::test]
async fn a_call_takes_four_trips() {
    let place = TestSchema::fresh();
    let mut engine = pooled(&place).await;
    engine.created([0]).await;
    let before = engine.store.stats();
    engine.created([0]).await;
    assert_eq!(engine.store.stats().round_trips - before.round_trips, 4);
}

#[tokio::test]
async fn a_refused_part_and_a_failed_batch_leave_the_connection_usable() {
    let place = TestSchema::fresh();
    let mut engine = pooled(&place).await;
    let known = engine.created([1]).await[0];
    engine.forget_records();
    let again = engine.create(known);
    let batch = engine.batch(vec![again]);
    engine.send(&batch).await.unwrap_err();
    let id = engine.id(2);
    let create = engine.create(id);
    let batch = engine.batch(vec![create]);
    engine.store.take_partitions(engine.node, 99, &[Partition::flow(2)], 0).await.unwrap();
    assert_eq!(engine.send(&batch).await.unwrap(), [PartOutcome::Refused]);
    engine.created([0]).await;
}

#[tokio::test]
async fn a_pooler_is_detected_whether_it_refuses_or_drops_settings() {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    for (settings, schema) in [(StartupSettings::Refused, "refused"), (StartupSettings::Dropped, "dropped")] {
        let pooler = Pooler::start(server.port(), settings).unwrap();
        let mut engine = Engine::at(&TestSchema { url: pooler.url(), schema: schema.to_owned() }).await;
        let id = engine.created([0]).await[0];
        let claim = engine.claim(id);
        let before = engine.store.stats();
        engine.commit(vec![claim]).await;
        assert_eq!(engine.store.stats().round_trips - before.round_trips, 4);
        assert_eq!(engine.store.scan_active(Partition::flow(0), None, 10).await.unwrap().len(), 1);
    }
}

#[tokio::test]
async fn a_full_pool_in_session_mode_is_named() {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    for settings in [StartupSettings::Refused, StartupSettings::Dropped] {
        let pooler = Pooler::in_session_mode(server.port(), settings, 1).unwrap();
        let mut options = PostgresOptions::new(pooler.url());
        options.timeouts.connect = Duration::from_secs(60);
        let _first = PostgresBackend::open(options.clone()).await.unwrap();
        (options.timeouts.statement, options.timeouts.answer) = (Duration::from_millis(50), Duration::ZERO);
        let error = PostgresBackend::open(options).await.unwrap_err();
        assert!(matches!(&error, StoreError::Busy { message, .. } if message.contains("default_pool_size")), "{error}");
    }
}

/// Makes two reads at once. A lock keeps the first from ending before the second has begun.
async fn read_twice(place: &TestSchema, engine: &Engine) {
    let mut raw = place.raw().await;
    raw.execute("BEGIN; LOCK TABLE executions").await.unwrap();
    let scan = || engine.store.scan_due(Partition::flow(0), None, 1);
    let (first, second, unlocked) = tokio::join!(biased; scan(), scan(), raw.execute("COMMIT"));
    assert!(first.is_ok() && second.is_ok() && unlocked.is_ok());
}

#[tokio::test]
async fn a_spare_reader_is_closed_only_behind_a_pooler() {
    for is_pooled in [true, false] {
        let place = TestSchema::fresh();
        let engine = if is_pooled { pooled(&place).await } else { Engine::at(&place).await };
        read_twice(&place, &engine).await;
        for (idle_ms, connects) in [(9999, 0), (10_000, u64::from(is_pooled))] {
            let before = engine.store.stats().connects;
            engine.clock.advance(idle_ms);
            read_twice(&place, &engine).await;
            assert_eq!(engine.store.stats().connects - before, connects, "{idle_ms}");
        }
    }
}
