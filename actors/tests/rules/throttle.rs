//! Tests the admission of new work on a store that takes 10 ms for a row.

use crate::fixture::{Fixture, completion, settle, spawn};
use leasehold_contract::{EngineError, EngineResult, Executions, Leases};
use leasehold_memory::Costs;
use std::time::Duration;
use tokio::task::JoinHandle;

fn submit(node: &Fixture, count: usize) -> Vec<JoinHandle<EngineResult<()>>> {
    let one = |_| {
        let (engine, args) = (node.engine.clone(), node.create_args(node.id()));
        spawn(async move { engine.create_execution(args).await.map(drop) })
    };
    (0..count).map(one).collect()
}

async fn pass_ms(node: &Fixture, ms: u64) {
    for _ in 0..ms / 20 {
        settle().await;
        node.clock.advance(20);
    }
    settle().await;
}

#[tokio::test]
async fn a_burst_waits_a_standing_queue_refuses_and_a_report_passes_both() {
    let node = Fixture::new().await;
    node.create().await;
    let task = node.claim().await;
    let mut costs = Costs::of_trip(Duration::ZERO);
    costs.row_written = Duration::from_millis(10);
    node.backend.wire().set_costs(costs);
    let mut admitted = submit(&node, 80);
    pass_ms(&node, 3000).await;
    admitted.extend(submit(&node, 600));
    pass_ms(&node, 1200).await;

    let surplus = submit(&node, 1).remove(0);
    settle().await;
    assert!(surplus.is_finished());
    let refusal = surplus.await.unwrap().unwrap_err();
    assert!(matches!(refusal.root(), EngineError::ResourceExhausted { retry_after_ms: Some(2000), .. }), "{refusal}");
    let engine = node.engine.clone();
    let report = spawn(async move { engine.complete_execution(completion(&task)).await });
    pass_ms(&node, 1500).await;
    assert!(report.is_finished());
    report.await.unwrap().unwrap();

    node.backend.wire().set_costs(Costs::of_trip(Duration::ZERO));
    pass_ms(&node, 2000).await;
    for create in admitted {
        assert!(create.is_finished());
        create.await.unwrap().unwrap();
    }
}
