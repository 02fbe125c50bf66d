//! Reads beyond the capacity of a store.

use crate::fixture::{Fixture, settle, spawn};
use futures::future::{join_all, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_backend::prelude::*;
use leasehold_backend::urgency;
use leasehold_contract::{
    EngineResult, Executions, ListFindings, ListSteps, Maintenance, Reads, Stats, Streams, Suspension, Work,
};
use leasehold_core::ids::ExecutionId;
use leasehold_memory::{Costs, MemoryStore, READERS};
use std::time::Duration;
use tokio::task::JoinHandle;

const TRIP_MS: u64 = 250;

/// Returns a node that is far from its store, and an execution there.
async fn far() -> (Fixture, ExecutionId) {
    let node = Fixture::new().await;
    let id = node.create().await;
    node.backend.wire().set_costs(Costs::of_trip(Duration::from_millis(TRIP_MS)));
    (node, id)
}

async fn pass_trips(node: &Fixture, trips: u64) {
    for _ in 0..2 * trips {
        settle().await;
        node.clock.advance(TRIP_MS / 2);
    }
    settle().await;
}

async fn within<T>(node: &Fixture, trips: u64, call: JoinHandle<T>) -> T {
    for _ in 0..trips {
        if !call.is_finished() {
            pass_trips(node, 1).await;
        }
    }
    assert!(call.is_finished(), "no answer within {trips} trips");
    call.await.unwrap()
}

fn reader(node: &Fixture, id: ExecutionId) -> JoinHandle<EngineResult<()>> {
    let engine = node.engine.clone();
    spawn(async move { engine.read_execution_state(id).await.map(drop) })
}

fn crowd(node: &Fixture, id: ExecutionId) -> Vec<JoinHandle<EngineResult<()>>> {
    (0..48).map(|_| reader(node, id)).collect()
}

#[tokio::test]
async fn a_burst_is_served_and_later_callers_are_refused_while_it_stands() {
    let (node, id) = far().await;
    let burst = crowd(&node, id);
    pass_trips(&node, 4).await;
    let refusal = within(&node, 1, reader(&node, id)).await.unwrap_err();
    assert_eq!((refusal.code(), refusal.retry_after_ms()), ("resource_exhausted", Some(1000)));
    assert_eq!(node.engine.store_trouble(), None);
    assert!(within(&node, 60, spawn(try_join_all(burst))).await.unwrap().iter().all(Result::is_ok));
    within(&node, 20, reader(&node, id)).await.unwrap();
}

#[tokio::test]
async fn a_burst_is_refused_at_once_beyond_what_the_store_answers_in_five_seconds() {
    let (node, id) = far().await;
    within(&node, 20, spawn(try_join_all(crowd(&node, id)))).await.unwrap();
    let burst: Vec<_> = (0..200).map(|_| reader(&node, id)).collect();
    settle().await;
    let (refused, waiting): (Vec<_>, Vec<_>) = burst.into_iter().partition(JoinHandle::is_finished);
    assert!((60..70).contains(&waiting.len()), "{}", waiting.len());
    for refusal in try_join_all(refused).await.unwrap() {
        assert_eq!(refusal.unwrap_err().code(), "resource_exhausted");
    }
    assert!(within(&node, 24, spawn(try_join_all(waiting))).await.unwrap().iter().all(Result::is_ok));
}

#[tokio::test]
async fn one_stall_of_a_near_store_does_not_cut_the_next_burst_off() {
    let node = Fixture::new().await;
    let id = node.create().await;
    node.backend.wire().stall(Duration::from_secs(3));
    within(&node, 13, reader(&node, id)).await.unwrap();
    node.backend.wire().stall(Duration::from_millis(100));
    let burst = try_join_all((0..1000).map(|_| reader(&node, id)));
    assert!(within(&node, 3, spawn(burst)).await.unwrap().iter().all(Result::is_ok));
}

#[tokio::test]
async fn a_far_store_that_answers_is_slow_and_a_silent_one_fails() {
    let store = MemoryStore::new().with_joint_reads();
    let node = Fixture::over(store, |options| options.partitions.num_flow_partitions = 64).await;
    node.engine.list_findings(ListFindings::default()).await.unwrap();
    settle().await;
    let codes = async || {
        let engine = node.engine.clone();
        let page = within(&node, 21, spawn(async move { engine.list_findings(ListFindings::default()).await })).await;
        page.unwrap().items.into_iter().map(|found| found.code).collect::<Vec<_>>()
    };
    node.backend.wire().set_costs(Costs::of_trip(Duration::from_millis(TRIP_MS)));
    assert_eq!(codes().await, ["store_slow"]);
    node.backend.wire().stall(Duration::from_secs(60));
    assert_eq!(codes().await, ["store_failing"]);
}

#[tokio::test]
async fn a_fan_out_is_no_crowd_and_a_crowd_does_not_cut_it_off() {
    let (node, id) = far().await;
    let engine = node.engine.clone();
    let fan_out = spawn(async move {
        stream::iter(0..64).map(|_| engine.read_execution_state(id)).buffered(24).try_collect::<Vec<_>>().await
    });
    pass_trips(&node, 8).await;
    let first = crowd(&node, id).remove(0);
    within(&node, 40, first).await.unwrap();
    within(&node, 120, fan_out).await.unwrap();
}

#[tokio::test]
async fn the_queue_of_one_caller_has_a_bound() {
    let (node, _) = far().await;
    let mut reads: stream::FuturesUnordered<_> = (0..17_000).map(|_| node.backend.ping()).collect();
    let first = tokio::time::timeout(Duration::from_secs(30), reads.next()).await.unwrap();
    assert!(first.unwrap().unwrap_err().is_surplus());
}

#[tokio::test]
async fn the_reads_of_running_work_and_of_probes_pass_a_crowd() {
    let (node, id) = far().await;
    crowd(&node, id);
    pass_trips(&node, 4).await;
    let engine = node.engine.clone();
    let needed = spawn(async move {
        engine.list_steps(ListSteps::new(id)).await?;
        engine.read_suspension(id).await?;
        leasehold_contract::Keystore::signing_secret(&engine).await?;
        engine.ping().await
    });
    within(&node, 16, needed).await.unwrap();
}

#[tokio::test]
async fn the_engine_passes_a_flood_of_needed_reads() {
    let (node, _) = far().await;
    let engine = node.engine.clone();
    spawn(async move { join_all((0..100).map(|_| engine.ping())).await });
    settle().await;
    let store = node.backend.clone();
    within(&node, 2, spawn(urgency::marked(true, async move { store.nodes().await }))).await.unwrap();
}

#[tokio::test]
async fn callers_that_leave_take_no_connection_along() {
    let (node, id) = far().await;
    let callers = crowd(&node, id);
    settle().await;
    callers.iter().for_each(JoinHandle::abort);
    pass_trips(&node, 1).await;
    crowd(&node, id);
    pass_trips(&node, 1).await;
    assert_eq!(node.backend.wire().traffic().logins, 0);
}

#[tokio::test]
async fn a_queue_before_a_silent_store_fails_after_one_timeout() {
    let (node, id) = far().await;
    node.backend.wire().stall(Duration::from_secs(60));
    let last = crowd(&node, id).pop().unwrap();
    assert_eq!(within(&node, 21, last).await.unwrap_err().code(), "retry_exhausted");
}

#[tokio::test]
async fn a_joint_read_keeps_its_size_while_it_gets_no_connection() {
    let store = MemoryStore::new().with_joint_reads();
    let mut node = Fixture::over(store, |options| options.partitions.num_flow_partitions = 128).await;
    let creates = (0..128).map(|index| node.create_args(ExecutionId::from_parts(index, node.entropy.uuid())));
    node.engine.create_executions(creates.collect()).await.unwrap();
    node.crash().await;
    node.pass(1).await;

    // Each call loses its connection after half a trip, and each login fails after as long.
    let mut costs = Costs::of_trip(Duration::from_secs(1));
    costs.timeout = Duration::from_millis(TRIP_MS / 2);
    node.backend.wire().set_costs(costs);
    let store = node.backend.clone();
    let pings = urgency::marked(true, async move { join_all((0..READERS).map(|_| store.ping())).await });
    within(&node, 2, spawn(pings)).await;
    let engine = node.engine.clone();
    let poll = node.poll(1, 0);
    spawn(async move { engine.poll_tasks(poll).await });
    pass_trips(&node, 1).await;

    costs = Costs::of_trip(Duration::from_millis(TRIP_MS));
    costs.login = Duration::ZERO;
    node.backend.wire().set_costs(costs);
    let before = node.backend.executions_read();
    pass_trips(&node, 1).await;
    assert_eq!(node.backend.executions_read() - before, 32);
}
