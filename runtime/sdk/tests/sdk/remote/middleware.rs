//! Middleware and reruns in a remote worker.

use crate::engine::steps::{Ended, ok};
use crate::remote::{PATIENCE, Rig};
use leasehold_sdk::{Json, Steps};
use std::sync::atomic::{AtomicU32, Ordering};
use tokio_util::sync::CancellationToken;

tokio::task_local! {
    static RUN: u32;
}

#[tokio::test]
async fn step_bodies_see_the_scope_of_a_middleware_in_each_rerun() {
    async fn count(steps: Steps) -> Ended<Vec<u32>> {
        let mut runs = Vec::new();
        // More reruns than the default `max_reclaim_count`.
        for number in 0..12_u32 {
            runs.push(steps.run(("count", number), |_| ok(RUN.get())).await?);
        }
        Ok(Json(runs))
    }
    let rig = Rig::start().await;
    let runs = AtomicU32::new(0);
    let worker = rig.worker().lease_ttl(PATIENCE).rerun().on("count", count);
    let worker = worker.middleware(move |call, next| RUN.scope(runs.fetch_add(1, Ordering::SeqCst), next.run(call)));
    tokio::spawn(worker.run(CancellationToken::new()));

    let id = rig.client.submit("count", "").await.unwrap().execution_id;
    let runs: Vec<u32> = rig.client.wait(id, PATIENCE).await.unwrap().json().unwrap();
    assert_eq!(runs, (0..12).collect::<Vec<_>>());
}
