//! A Valkey that runs out of memory while work is created and ended.

use crate::stores::node::{NEVER, PARTITIONS, claim, complete, create, id, soon, start, valkey};
use futures::future::join_all;
use leasehold_backend::prelude::*;
use leasehold_backend::{Clock, ManualClock, SystemClock};
use leasehold_contract::{Engine, EngineResult, Reads};
use leasehold_core::error::EngineError;
use leasehold_core::state::PublicState;
use leasehold_redis::{RedisBackend, RedisOptions};
use leasehold_services::Redis;
use serde_json::{from_value, json};
use std::sync::Arc;

const RUNNING: u16 = 24;

fn limit(server: &Redis, bytes: u64) {
    server.command(&["CONFIG", "SET", "maxmemory", &bytes.to_string()]).unwrap();
}

fn used(server: &Redis) -> u64 {
    server.info("used_memory").unwrap().unwrap().parse().unwrap()
}

fn refused_for_room(outcome: &EngineResult<()>) -> bool {
    matches!(outcome, Err(EngineError::ResourceExhausted { pool: "store", retry_after_ms: Some(_), .. }))
}

#[tokio::test]
async fn work_that_runs_ends_while_a_flood_of_creates_fills_the_memory() {
    let server = valkey();
    let backend = Arc::new(RedisBackend::open(RedisOptions::new(server.url())).await.unwrap());
    let engine = start(backend.clone(), Arc::new(SystemClock::default()), |_| {}).await;
    let mut tasks = Vec::new();
    for number in 0..RUNNING {
        create(&engine, id(number % PARTITIONS), b"payload".to_vec()).await.unwrap();
        tasks.push(soon(claim(&engine)).await);
    }
    limit(&server, used(&server) + (4 << 20));

    // Creates until each of many callers is refused; meanwhile work ends in
    // the same partitions, and so in the same commits.
    let flood = (0..PARTITIONS * 8).map(|caller| {
        let engine = engine.clone();
        async move {
            for created in 0_u32.. {
                let outcome = create(&engine, id(caller % PARTITIONS), vec![7; 32 << 10]).await;
                if outcome.is_err() {
                    return (created, outcome);
                }
            }
            unreachable!("memory is limited")
        }
    });
    let ends = tasks.iter().map(|task| async {
        while !backend.is_full() {
            tokio::task::yield_now().await;
        }
        complete(&engine, task).await
    });
    let (flood, ends) = soon(async { tokio::join!(join_all(flood), join_all(ends)) }).await;

    assert!(flood.iter().any(|(created, _)| *created > 0), "nothing could be created at all");
    for (_, outcome) in &flood {
        assert!(refused_for_room(outcome), "{outcome:?}");
    }
    for (task, end) in tasks.iter().zip(ends) {
        assert_eq!(end, Ok(()), "{}", task.claimed.execution_id);
        let state = engine.read_execution_state(task.claimed.execution_id).await.unwrap();
        assert_eq!(state, Some(PublicState::Completed));
    }

    limit(&server, 0);
    // The heartbeat looks for room.
    backend.heartbeat_node(engine.identity().unwrap(), 15_000).await.unwrap();
    create(&engine, id(0), b"payload".to_vec()).await.unwrap();
    engine.shutdown().await;
}

#[tokio::test]
async fn an_end_that_waits_behind_a_create_without_room_goes_through() {
    let server = valkey();
    let backend = Arc::new(RedisBackend::open(RedisOptions::new(server.url())).await.unwrap());
    let engine = start(backend.clone(), Arc::new(SystemClock::default()), |_| {}).await;
    create(&engine, id(0), b"payload".to_vec()).await.unwrap();
    create(&engine, id(1), b"payload".to_vec()).await.unwrap();
    let tasks = [soon(claim(&engine)).await, soon(claim(&engine)).await];
    limit(&server, 100 << 10);
    // The first create is on its way to a server that does not answer, and
    // everything else gathers behind it into the next commit.
    server.pause().unwrap();
    let first = tokio::spawn({
        let engine = engine.clone();
        async move { create(&engine, id(0), b"payload".to_vec()).await }
    });
    let rest = async {
        let ends = join_all(tasks.iter().map(|task| complete(&engine, task)));
        let creates = join_all([0, 1, 2].map(|partition| create(&engine, id(partition), b"payload".to_vec())));
        tokio::join!(ends, creates)
    };
    let resume = async {
        for _ in 0..1000 {
            tokio::task::yield_now().await;
        }
        server.resume().unwrap();
    };
    let ((ends, creates), ()) = soon(async { tokio::join!(rest, resume) }).await;
    assert!(refused_for_room(&soon(first).await.unwrap()));
    assert_eq!(ends, [Ok(()), Ok(())]);
    for outcome in &creates {
        assert!(refused_for_room(outcome), "{outcome:?}");
    }
    engine.shutdown().await;
}

#[tokio::test]
async fn a_finding_says_when_the_memory_is_full_until_the_retention_fits() {
    let (server, clock) = (valkey(), Arc::new(ManualClock::new(SystemClock::default().now())));
    let mut options = RedisOptions::new(server.url());
    options.clock = Some(clock.clone());
    let backend = Arc::new(RedisBackend::open(options).await.unwrap());
    let node = start(backend, clock.clone(), |options| options.node_lease = NEVER).await;
    for number in 0..100 {
        create(&node, id(number % PARTITIONS), vec![7; 1024]).await.unwrap();
        complete(&node, &soon(claim(&node)).await).await.unwrap();
    }
    clock.advance(60_000);
    let engine: &dyn Engine = &node;
    soon(engine.read_stats(from_value(json!({"wait_ms": 1000})).unwrap())).await.unwrap();
    let forecast = async |args| {
        let page = soon(engine.list_findings(from_value(args).unwrap())).await.unwrap();
        assert_eq!(page.unchecked, [""; 0]);
        page.items.into_iter().find(|found| found.code == "store_filling")
    };
    assert!(forecast(json!({})).await.is_none(), "the server has no limit");
    // One minute has filled two sevenths.
    limit(&server, used(&server) * 7 / 2);
    assert!(forecast(json!({"namespace": "test"})).await.is_none());
    let found = forecast(json!({})).await.unwrap();
    assert_eq!(found.summary, "At the current rate, the store will be full in about 2 min.");
    assert_eq!(found.command.unwrap(), "leasehold retention set --max-age=2m --dry-run");
    for (rule, advised) in [
        (json!({"max_age_ms": 120_000}), Some("--events")),
        (json!({"max_age_ms": 120_000, "events": true}), None),
        (json!({"lane_id": "lane", "forever": true}), Some("--lane=lane")),
        (json!({"lane_id": "lane", "max_count": 200}), None),
    ] {
        soon(engine.set_retention(from_value(rule).unwrap())).await.unwrap();
        let command = forecast(json!({})).await.and_then(|found| found.command);
        assert_eq!(command.as_deref().and_then(|line| line.rsplit(' ').next()), advised);
    }
}
