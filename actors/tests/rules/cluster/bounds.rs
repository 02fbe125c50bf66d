//! Callers reach the bounds of forwarding, and of the placement overrides.

use super::{CONFIG, Cluster};
use crate::fixture::{completion, settle, spawn};
use bytes::Bytes;
use futures::FutureExt;
use futures::stream::{FuturesUnordered, StreamExt};
use leasehold_actors::cluster::PlacementOverrides;
use leasehold_contract::{Budgets, CompleteExecution, CreateExecution, EngineError, Executions, Reads};
use leasehold_core::command::Operation;
use leasehold_core::partition::PartitionFamily;
use leasehold_core::state::PublicState;
use leasehold_memory::CommitFault;
use serde_json::{from_value, json};
use tokio::task::JoinHandle;

/// Starts creates for the partitions of node 1 at node 0. Each call yields its refusal.
fn start(cluster: &Cluster, count: usize) -> FuturesUnordered<JoinHandle<Option<EngineError>>> {
    let call = |args| {
        let engine = cluster.engine(0);
        spawn(async move { engine.create_execution(args).await.err() })
    };
    creates(cluster, count).into_iter().map(call).collect()
}

fn creates(cluster: &Cluster, count: usize) -> Vec<CreateExecution> {
    (0..count).map(|_| cluster.nodes[0].create_args(cluster.id_at(1))).collect()
}

#[tokio::test]
async fn ten_thousand_callers_are_held_for_two_seconds_and_the_next_is_refused_at_once() {
    let cluster = Cluster::of(2).await;
    cluster.pipes.cut("0", "1");
    cluster.pass(3000).await;
    let mut calls = start(&cluster, 10_001);
    let is_unserved = |refusal: Option<EngineError>| refusal.unwrap().code() == "partition_unavailable";
    let holds =
        async |count| cluster.engine(0).metrics().await.contains(&format!("\nleasehold_held_callers {count}\n"));
    assert!(is_unserved(calls.next().await.unwrap().unwrap()));
    cluster.clock.advance(1999);
    settle().await;
    assert!(holds(10_000).await);
    cluster.clock.advance(101);
    let (refusals, ms) = cluster.time(calls.collect::<Vec<_>>()).await;
    assert!(ms <= 200, "{ms}");
    assert!(refusals.into_iter().map(Result::unwrap).all(is_unserved) && holds(0).await);
}

#[tokio::test]
async fn a_call_beyond_the_room_of_a_link_is_refused_with_its_bound() {
    let cluster = Cluster::of(2).await;
    cluster.nodes[1].plan.next_commit(CommitFault::DelayBefore(2500));
    let (refusals, _) = cluster.time(start(&cluster, 1025).collect::<Vec<_>>()).await;
    let crowded = EngineError::ResourceExhausted { pool: "peer", max: 1024, retry_after_ms: Some(1000) };
    assert_eq!(refusals.into_iter().filter_map(Result::unwrap).filter(|error| *error == crowded).count(), 1);
}

#[tokio::test]
async fn a_breach_that_is_counted_but_cannot_stop_its_task_is_not_reported_as_overload() {
    let cluster = Cluster::of(2).await;
    let budget_id = uuid::Uuid::nil();
    let near = usize::from(cluster.serves(1, CONFIG.partition_of(PartitionFamily::Budget, budget_id.as_bytes())));
    let far = 1 - near;
    let engine = cluster.engine(near);
    let budget = json!({"budget_id": budget_id, "hard_limits": {"tokens": 100}, "stop_work": "fail"});
    engine.create_budget(from_value(budget).unwrap()).await.unwrap();

    let id = cluster.id_at(far);
    let policy_json = Some(json!({"budget_ids": [budget_id]}).to_string().into());
    engine.create_execution(CreateExecution { policy_json, ..cluster.nodes[far].create_args(id) }).await.unwrap();
    let (task, _) = cluster.time(cluster.nodes[far].claim()).await;

    // These creates fill the link from the budget's node to the task's node.
    cluster.nodes[far].plan.next_commit(CommitFault::DelayBefore(2500));
    let create = |_| {
        let engine = engine.clone();
        let args = cluster.nodes[near].create_args(cluster.id_at(far));
        spawn(async move { engine.create_execution(args).await })
    };
    let flood: FuturesUnordered<_> = (0..1024).map(create).collect();
    settle().await;

    let report = json!({
        "budget_id": budget_id, "execution_id": id, "lease_epoch": task.claimed.lease_epoch,
        "dimensions": {"tokens": 300},
    });
    let (response, _) = cluster.time(engine.report_usage(from_value(report).unwrap())).await;
    assert_eq!(response, Err(EngineError::OutcomeUnknown { op: "report_usage" }));

    // The report has taken effect once, and the stored intent stops the task when the link has room again.
    cluster.time(flood.count()).await;
    cluster.pass(5000).await;
    let status = engine.get_budget_status(from_value(json!({"budget_id": budget_id})).unwrap()).await.unwrap();
    assert_eq!(status.refused["tokens"], 300);
    assert_eq!(engine.read_execution_state(id).await, Ok(Some(PublicState::Failed)));
}

#[tokio::test]
async fn a_bulk_beyond_eight_mebibytes_travels_as_two_requests() {
    let cluster = Cluster::of(2).await;
    let large = |args| CreateExecution { input_payload: Bytes::from(vec![7; 1 << 20]), ..args };
    let (engine, bulk) = (cluster.engine(0), creates(&cluster, 9).into_iter().map(large).collect());
    let created = cluster.time(engine.create_executions(bulk)).await.0.unwrap();
    assert_eq!(created.iter().flatten().count(), 9, "{created:?}");
    let text = engine.metrics().await;
    assert!(text.contains("\nleasehold_forward_seconds_count 2\n"), "{text}");
}

#[tokio::test]
async fn results_count_towards_the_bytes_of_a_request() {
    let cluster = Cluster::of(2).await;
    let mut bulk = Vec::new();
    for _ in 0..9 {
        cluster.create(1, 1).await;
        let (task, result_payload) = (cluster.nodes[1].claim().await, Some(Bytes::from(vec![7; 1 << 20])));
        bulk.push((CompleteExecution { result_payload, ..completion(&task) }.into_command(), false));
    }
    let engine = cluster.engine(0);
    let completed = cluster.time(engine.router().submit_bulk(bulk)).await.0;
    assert_eq!(completed.iter().flatten().count(), 9, "{completed:?}");
    assert!(engine.metrics().await.contains("\nleasehold_forward_seconds_count 2\n"));
}

#[tokio::test]
async fn a_change_of_the_wishes_outlasts_fifteen_rivals_and_names_the_sixteenth() {
    for (rivals, is_stored) in [(15, true), (16, false)] {
        let store = Cluster::of(1).await.nodes[0].store_view();
        let tries = std::cell::Cell::new(0);
        let raced = |wishes: &mut PlacementOverrides| {
            let number = tries.replace(tries.get() + 1);
            if number < rivals {
                let rival =
                    PlacementOverrides::change(&store, |wishes| drop(wishes.pins.insert(number, "rival".to_owned())));
                rival.now_or_never().unwrap().unwrap();
            }
            wishes.pins.insert(99, "own".to_owned());
        };
        match PlacementOverrides::change(&store, raced).await {
            Ok(wishes) => assert!(is_stored && wishes.pins.len() == 16, "{wishes:?}"),
            Err(error) => assert!(!is_stored && error.to_string().contains("being changed concurrently"), "{error}"),
        }
    }
}
