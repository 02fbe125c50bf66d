//! Few slots: the commit that a completion shares with the next claim, and tasks that wait in a worker.

use crate::engine::rig::{Rig, limited, plain};
use crate::engine::stage::{Signals, held, stage};
use leasehold_contract::Reads;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState::{self, Active, Waiting};
use leasehold_sdk::{SLOTS_MAX, Worker};
use std::time::Duration;

const LEASE: Duration = Duration::from_secs(3);

/// Starts a worker with one slot and a prefetch of two. It runs the first of four executions, and holds the next two.
async fn holding(rig: &Rig) -> (Worker, Signals, Vec<ExecutionId>) {
    let (stage, mut signals) = stage();
    let worker = rig.worker().slots(1).prefetch(2).lease_ttl(LEASE).data(stage).on("held", held);
    let (worker, mut ids) = (worker.start().await.unwrap(), Vec::new());
    for priority in [0, 0, 5, 9] {
        ids.push(rig.client.submit("held", "").priority(priority).await.unwrap().execution_id);
        rig.settle().await;
    }
    assert_eq!(rig.at_once(signals.began.recv()).await, Some(ids[0]));
    assert_eq!(states(rig, &ids).await, [Active, Active, Active, Waiting]);
    (worker, signals, ids)
}

async fn states(rig: &Rig, ids: &[ExecutionId]) -> Vec<PublicState> {
    let mut states = Vec::new();
    for id in ids {
        states.push(rig.engine.read_execution_state(*id).await.unwrap().unwrap());
    }
    states
}

#[tokio::test]
async fn one_slot_needs_one_commit_for_each_execution() {
    let (rig, mut ids) = (Rig::start().await, Vec::new());
    for _ in 0..1000 {
        ids.push(rig.submit("quick", &plain()).await);
        // The oldest execution is then mostly in another partition than the one before it.
        rig.clock.advance(1);
    }
    let commits = || rig.backend.requests() - rig.backend.reads();
    let before = commits();
    let worker = rig.worker().slots(1).on("quick", || async {}).start().await.unwrap();
    rig.client.wait(ids[999], Duration::from_mins(1)).await.unwrap();
    worker.drain(Duration::from_mins(1)).await;
    assert_eq!(states(&rig, &ids).await, [PublicState::Completed; 1000]);
    let commits = commits() - before;
    assert!((1001..1020).contains(&commits), "{commits}");
}

#[tokio::test]
async fn waiting_tasks_keep_their_leases_and_start_by_priority() {
    let rig = Rig::start().await;
    let (worker, mut signals, ids) = holding(&rig).await;
    rig.pass(5 * LEASE).await;
    assert!(signals.began.try_recv().is_err(), "there is one slot");
    assert_eq!(worker.status().running, 1);
    worker.resize(2).unwrap();
    assert_eq!(rig.at_once(signals.began.recv()).await, Some(ids[2]));
    rig.settle().await;
    worker.resize(4).unwrap();
    assert_eq!(rig.at_once(signals.began.recv()).await, Some(ids[3]));
    assert_eq!(rig.at_once(signals.began.recv()).await, Some(ids[1]));
    assert_eq!(rig.attempts(ids[1]).await.len(), 1);
}

#[tokio::test]
async fn a_drain_and_a_pause_give_waiting_tasks_back_at_once_and_unharmed() {
    for drains in [true, false] {
        let rig = Rig::start().await;
        let (worker, mut signals, ids) = holding(&rig).await;
        if drains {
            tokio::spawn(async move { worker.drain(Duration::from_mins(1)).await });
        } else {
            worker.pause();
        }
        rig.settle().await;
        assert_eq!(states(&rig, &ids).await, [Active, Waiting, Waiting, Waiting]);
        assert!(signals.began.try_recv().is_err());
        assert!(rig.attempts(ids[1]).await.is_empty(), "as if it had never been claimed");
    }
}

#[tokio::test]
async fn a_waiting_task_that_has_lost_its_lease_never_starts_and_frees_its_place() {
    let rig = Rig::start().await;
    let (worker, mut signals, ids) = holding(&rig).await;
    rig.client.cancel(ids[2], "unwanted").await.unwrap();
    rig.pass(LEASE).await;
    assert_eq!(states(&rig, &ids[3..]).await, [Active]);
    worker.resize(4).unwrap();
    rig.settle().await;
    let began: Vec<_> = std::iter::from_fn(|| signals.began.try_recv().ok()).collect();
    assert_eq!(began, [ids[3], ids[1]]);
}

#[tokio::test]
async fn a_waiting_task_does_not_start_once_its_time_is_over() {
    let rig = Rig::start().await;
    let (worker, mut signals, _) = holding(&rig).await;
    // The process stands still, and no renewal comes before the free slot.
    rig.clock.advance(LEASE.as_millis() as u64);
    worker.resize(3).unwrap();
    worker.pause();
    rig.settle().await;
    assert!(signals.began.try_recv().is_err());
}

#[tokio::test]
async fn too_large_a_prefetch_is_refused() {
    let error = Rig::start().await.worker().prefetch(SLOTS_MAX + 1).start().await.unwrap_err();
    assert!(error.to_string().contains("prefetch: must be 0 to 65536, got 65537"), "{error}");
}

#[tokio::test]
async fn a_task_with_a_time_limit_or_a_quota_waits_at_the_engine() {
    for has_quota in [false, true] {
        let (rig, (stage, mut signals)) = (Rig::start().await, stage());
        let worker = rig.worker().slots(1).prefetch(5).data(stage).on("held", held).start().await.unwrap();
        rig.submit("held", &plain()).await;
        rig.at_once(signals.began.recv()).await;
        let next = rig.client.submit("held", "");
        let next =
            if has_quota { next.quota(rig.quota(uuid::Uuid::nil().into()).await) } else { next.policy(&limited(1000)) };
        let id = next.await.unwrap().execution_id;
        rig.pass(LEASE).await;
        assert_eq!(states(&rig, &[id]).await, [Waiting]);
        worker.resize(2).unwrap();
        assert_eq!(rig.until(signals.began.recv()).await, Some(id));
    }
}

#[tokio::test]
async fn a_task_that_was_replaced_while_it_waited_does_not_start() {
    let (rig, (stage, mut signals)) = (Rig::start().await, stage());
    let worker = rig.worker().slots(1).prefetch(5).data(stage).on("held", held).start().await.unwrap();
    rig.submit("held", &plain()).await;
    let mut last = rig.at_once(signals.began.recv()).await;
    for _ in 0..3 {
        last = Some(rig.client.submit("held", "").replacing("k").await.unwrap().execution_id);
        rig.settle().await;
    }
    rig.pass(Duration::from_secs(2)).await;
    worker.resize(2).unwrap();
    assert_eq!(rig.until(signals.began.recv()).await, last);
}
