//! Tests a store whose role may open only a few connections.

use crate::support::Engine;
use leasehold_backend::prelude::*;
use leasehold_backend::{ManualClock, StoreError};
use leasehold_backend_suite::{START, TTL_MS};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::PartitionConfig;
use leasehold_postgres::{PostgresBackend, PostgresOptions};
use leasehold_services::{Postgres, PostgresConfig};
use sqlx::{Connection, Executor, PgConnection};
use std::sync::Arc;
use std::time::Duration;

/// Starts a server, and opens a store on it under a role with this limit.
async fn limited(connections: u32) -> (Postgres, Arc<PostgresBackend>, Arc<ManualClock>) {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    let role = format!("CREATE ROLE shop LOGIN CONNECTION LIMIT {connections}; GRANT ALL ON DATABASE postgres TO shop");
    server.sql(&role).unwrap();

    let clock = Arc::new(ManualClock::new(START));
    let mut options = PostgresOptions::new(server.url().replace("//postgres", "//shop"));
    options.clock = Some(clock.clone());
    options.listen = false;
    options.timeouts.lock = Duration::from_mins(1);
    options.timeouts.statement = Duration::from_mins(1);
    options.timeouts.acquire = Duration::from_secs(30);
    (server, Arc::new(PostgresBackend::open(options).await.unwrap()), clock)
}

#[tokio::test]
async fn a_node_without_a_connection_for_each_purpose_does_not_register() {
    let (server, store, _) = limited(2).await;
    store.prepare(&PartitionConfig::default()).await.unwrap();
    let node = NodeId::from_uuid(uuid::Uuid::from_u128(1));

    let error = store.register_node(node, TTL_MS).await.unwrap_err();
    assert!(matches!(error, StoreError::Busy { .. }) && error.to_string().contains("connection limit"), "{error:?}");
    assert_eq!(server.sql("SELECT count(*) FROM leasehold.nodes").unwrap().trim(), "0");

    server.sql("ALTER ROLE shop CONNECTION LIMIT 3").unwrap();
    store.register_node(node, TTL_MS).await.unwrap();
}

#[tokio::test]
async fn calls_share_the_open_connections_once_the_server_refuses_new_ones() {
    let (server, store, clock) = limited(10).await;
    let mut engine = Engine::on(store.clone(), clock, 1, &[0]).await;
    server.sql("ALTER ROLE shop CONNECTION LIMIT 1").unwrap();

    let reads = futures::future::try_join_all((0..40).map(|_| store.nodes()));
    let (reads, ids) = tokio::join!(reads, engine.created([0]));
    assert!(reads.unwrap().iter().all(|nodes| nodes.len() == 1));
    assert!(engine.exists(ids[0]).await);
    assert!(store.heartbeat_node(engine.node, TTL_MS).await.unwrap().is_some());
}

#[tokio::test]
async fn slow_reads_at_the_limit_leave_commits_their_connection() {
    let (server, store, clock) = limited(10).await;
    let mut engine = Engine::on(store.clone(), clock, 1, &[0]).await;
    engine.created([0]).await; // Only the first commit reads the ownership.
    server.sql("ALTER ROLE shop CONNECTION LIMIT 1").unwrap();
    let mut blocker = PgConnection::connect(&server.url()).await.unwrap();
    blocker.execute("BEGIN; LOCK TABLE leasehold.inbox").await.unwrap();

    let connects = store.stats().connects;
    let commit = async {
        // Each further reader has been refused a connection twice, and has tried to borrow one in between.
        while store.stats().connects < connects + 4 {
            tokio::task::yield_now().await;
        }
        engine.created([0]).await;
        blocker.execute("ROLLBACK").await.unwrap();
    };
    tokio::join!(futures::future::try_join_all((0..3).map(|_| store.inbox(None, 1))), commit).0.unwrap();
}
