//! Tests the pool of readers while the server stalls.

use crate::fencing::stuck;
use crate::support::{Engine, TestSchema};
use leasehold_backend::prelude::*;
use leasehold_backend::{ManualClock, urgency};
use leasehold_backend_suite::START;
use leasehold_postgres::PostgresBackend;
use sqlx::{Executor, PgConnection};
use std::sync::Arc;
use std::time::Duration;

/// Returns a store whose reads of the inbox wait for the returned transaction.
async fn stalled(place: &TestSchema, readers: u32) -> (Arc<PostgresBackend>, PgConnection) {
    let clock = Arc::new(ManualClock::new(START));
    let mut options = place.options(&clock);
    options.readers = readers;
    options.listen = false;
    options.timeouts.lock = Duration::from_mins(1);
    options.timeouts.statement = Duration::from_mins(1);
    options.timeouts.acquire = Duration::from_secs(30);
    let store = Arc::new(PostgresBackend::open(options).await.unwrap());
    Engine::on(store.clone(), clock, 1, &[]).await;
    let mut raw = place.raw().await;
    raw.execute("BEGIN; LOCK TABLE inbox").await.unwrap();
    (store, raw)
}

#[tokio::test]
async fn a_reader_that_leaves_costs_no_connection() {
    let place = TestSchema::fresh();
    let (store, mut raw) = stalled(&place, 1).await;
    tokio::select! {
        early = store.inbox(None, 1) => panic!("{early:?}"),
        () = stuck(&place, 1) => {}
    }
    let connects = store.stats().connects;
    raw.execute("ROLLBACK").await.unwrap();
    store.inbox(None, 1).await.unwrap();
    assert_eq!(store.stats().connects, connects);
}

#[tokio::test]
async fn an_urgent_read_passes_the_waiting_reads_of_callers() {
    let place = TestSchema::fresh();
    let (store, mut raw) = stalled(&place, 2).await;
    let callers = futures::future::try_join_all((0..20).map(|_| store.inbox(None, 1)));
    let engine = async {
        urgency::marked(true, store.nodes()).await.unwrap();
        raw.execute("ROLLBACK").await.unwrap();
    };
    futures::future::join(callers, engine).await.0.unwrap();
}
