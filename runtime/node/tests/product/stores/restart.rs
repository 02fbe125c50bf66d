//! The round trips of a restart on PostgreSQL, which decide its length when the server is far away.

use crate::stores::PATIENCE;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Entropy, ManualClock, SeededEntropy};
use leasehold_contract::{CreateExecution, Executions, PollTasks, Work};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace, WorkerId, WorkerInstanceId};
use leasehold_core::time::TimestampMs;
use leasehold_postgres::{PostgresBackend, PostgresOptions};
use leasehold_services::{Postgres, PostgresConfig};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const START: TimestampMs = TimestampMs(1_800_000_000_000);

/// Starts a node with the default partitions. Its clock stands still, so a slow machine adds no heartbeats.
async fn start(server: &Postgres, seed: u64) -> (EngineHandle, Arc<PostgresBackend>) {
    let clock = Arc::new(ManualClock::new(START));
    let mut options = PostgresOptions::new(server.url());
    options.clock = Some(clock.clone());
    (options.timeouts.connect, options.timeouts.acquire, options.timeouts.statement) = (PATIENCE, PATIENCE, PATIENCE);
    let store = Arc::new(PostgresBackend::open(options).await.unwrap());
    let env = Env::new(store.clone(), clock, Arc::new(SeededEntropy::new(seed)), EngineOptions::default());
    (EngineHandle::start(env).await.unwrap(), store)
}

fn create(execution_id: ExecutionId, is_delayed: bool) -> CreateExecution {
    CreateExecution {
        execution_id,
        namespace: Namespace::new("test"),
        lane_id: LaneId::new("lane"),
        execution_kind: "work".into(),
        input_payload: "payload".into(),
        payload_encoding: None,
        priority: execution_id.partition().into(),
        creator_identity: "test".into(),
        idempotency_key: None,
        tags: BTreeMap::new(),
        policy_json: None,
        delay_until: is_delayed.then_some(START.plus(3_600_000)),
        execution_deadline_at: None,
    }
}

#[test]
fn a_node_with_a_thousand_executions_is_whole_within_300_round_trips() {
    // Sockets are polled only when no task can run. So each round trip outlasts all computing, as a slow one does.
    let runtime = tokio::runtime::Builder::new_current_thread().event_interval(u32::MAX).enable_all().build();
    let trips = runtime.unwrap().block_on(trips_of_a_restart());
    assert!(trips <= 300, "{trips}");
}

async fn trips_of_a_restart() -> u64 {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    let ((engine, _), entropy) = (start(&server, 1).await, SeededEntropy::new(3));
    // Every partition has ready and delayed executions.
    let creates = (0..1000).map(|number| create(ExecutionId::from_parts(number % 256, entropy.uuid()), number >= 512));
    assert!(engine.create_executions(creates.collect()).await.unwrap().iter().all(Result::is_ok));
    engine.shutdown().await;

    let (engine, store) = start(&server, 2).await;
    let poll = PollTasks {
        lanes: vec![LaneId::new("lane")],
        worker_id: WorkerId::try_new("worker").unwrap(),
        worker_instance_id: WorkerInstanceId::try_new("worker-1").unwrap(),
        capabilities: CapabilitySet::default(),
        credits: 1,
        prefetch: 0,
        lease_ttl_ms: 9000,
        max_wait: Duration::from_secs(1),
        request_id: None,
    };
    // The first poll of a lane waits for the head and the queue of every partition, so the count includes both.
    let tasks = tokio::time::timeout(PATIENCE, engine.poll_tasks(poll)).await.unwrap().unwrap();
    assert_eq!((tasks[0].claimed.execution_id.partition(), engine.loading_partitions()), (255, 0));
    let trips = store.stats().round_trips;
    engine.shutdown().await;
    trips
}
