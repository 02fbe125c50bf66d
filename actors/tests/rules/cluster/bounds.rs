//! Callers reach the bounds of forwarding, and of the wishes.

use super::Cluster;
use crate::fixture::{completion, settle, spawn};
use bytes::Bytes;
use futures::FutureExt;
use futures::stream::{FuturesUnordered, StreamExt};
use leasehold_actors::cluster::Wishes;
use leasehold_contract::{CompleteExecution, CreateExecution, EngineError, Executions};
use leasehold_core::command::Operation;
use leasehold_memory::CommitFault;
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
        let raced = |wishes: &mut Wishes| {
            let number = tries.replace(tries.get() + 1);
            if number < rivals {
                let rival = Wishes::change(&store, |wishes| drop(wishes.pins.insert(number, "rival".to_owned())));
                rival.now_or_never().unwrap().unwrap();
            }
            wishes.pins.insert(99, "own".to_owned());
        };
        match Wishes::change(&store, raced).await {
            Ok(wishes) => assert!(is_stored && wishes.pins.len() == 16, "{wishes:?}"),
            Err(error) => assert!(!is_stored && error.to_string().contains("others keep changing"), "{error}"),
        }
    }
}
