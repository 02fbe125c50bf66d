//! The prefetch that a worker earns by default.

use crate::engine::rig::{Rig, limited, plain};
use crate::engine::stage::{Signals, held, stage};
use leasehold_backend::Clock;
use leasehold_contract::{Reads, Work};
use leasehold_core::ids::{ExecutionId, LaneId, WorkerId, WorkerInstanceId};
use leasehold_core::policy::ExecutionPolicy;
use leasehold_core::state::PublicState::{self, Active, Completed, Expired, Waiting};
use leasehold_sdk::{FleetOptions, TaskInfo, Worker, WorkerBuilder};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Submits executions that are claimed in this order.
async fn backlog(rig: &Rig, kind: &str, count: usize, policy: &ExecutionPolicy) -> Vec<ExecutionId> {
    let mut ids = Vec::new();
    for _ in 0..count {
        ids.push(rig.submit(kind, policy).await);
        rig.clock.advance(1);
    }
    ids
}

async fn count(rig: &Rig, ids: &[ExecutionId], state: PublicState) -> usize {
    let mut count = 0;
    for id in ids {
        count += usize::from(rig.engine.read_execution_state(*id).await.unwrap() == Some(state));
    }
    count
}

/// Starts a worker of two slots whose `quick` handlers take no time, and waits until both slots are held.
async fn jammed(rig: &Rig, worker: WorkerBuilder) -> (Worker, Signals) {
    let (stage, mut signals) = stage();
    let worker = worker.slots(2).data(stage).on("quick", || async {}).on("held", held).start().await.unwrap();
    for _ in 0..2 {
        rig.at_once(signals.began.recv()).await;
    }
    rig.settle().await;
    (worker, signals)
}

#[tokio::test]
async fn a_queue_behind_slow_handlers_goes_back_unharmed_and_is_not_claimed_again() {
    let rig = Rig::start().await;
    backlog(&rig, "quick", 200, &plain()).await;
    let slow = backlog(&rig, "held", 20, &plain()).await;
    let (_worker, mut signals) = jammed(&rig, rig.worker()).await;
    let (active, waiting) = (count(&rig, &slow, Active).await, count(&rig, &slow, Waiting).await);
    assert!(active > 2 && active + waiting == 20, "{active} and {waiting}");
    rig.pass(Duration::from_millis(250)).await;
    assert_eq!(count(&rig, &slow, Active).await, 2);
    assert!(signals.began.try_recv().is_err());
    let mut attempts = 0;
    for id in slow {
        attempts += rig.attempts(id).await.len();
    }
    assert_eq!(attempts, 2, "as if the others had never been claimed");
}

#[tokio::test]
async fn a_prefetch_of_zero_earns_nothing() {
    let rig = Rig::start().await;
    backlog(&rig, "quick", 200, &plain()).await;
    let slow = backlog(&rig, "held", 20, &plain()).await;
    let _worker = jammed(&rig, rig.worker().prefetch(0)).await;
    assert_eq!(count(&rig, &slow, Active).await, 2);
}

#[tokio::test]
async fn a_task_that_must_start_at_its_claim_is_never_claimed_without_a_slot() {
    let at_most_once = ExecutionPolicy { max_reclaim_count: 0, ..plain() };
    for policy in [limited(9000), at_most_once] {
        let rig = Rig::start().await;
        backlog(&rig, "quick", 200, &plain()).await;
        let ids = backlog(&rig, "held", 20, &policy).await;
        let _worker = jammed(&rig, rig.worker()).await;
        assert_eq!(count(&rig, &ids, Waiting).await, 18);
        // A claim that was given back would have raised the epoch.
        let poll = FleetOptions::new(WorkerId::new("w"), WorkerInstanceId::new("w"), vec![LaneId::new("default")]);
        let tasks = rig.at_once(rig.engine.poll_tasks(poll.poll(20, Duration::ZERO))).await.unwrap();
        assert_eq!(tasks.iter().map(|task| task.claimed.lease_epoch.0).collect::<Vec<_>>(), [1; 18]);
    }
}

#[tokio::test]
async fn urgent_tasks_take_the_slots_and_none_waits_beside_less_urgent_work() {
    let rig = Rig::start().await;
    let mut ids = Vec::new();
    for (kind, priority, count) in [("quick", 9, 200), ("held", 5, 20), ("held", 0, 20)] {
        for _ in 0..count {
            ids.push(rig.client.submit(kind, "").priority(priority).await.unwrap().execution_id);
        }
    }
    let _worker = jammed(&rig, rig.worker()).await;
    let (urgent, others) = ids[200..].split_at(20);
    assert_eq!((count(&rig, urgent, Active).await, count(&rig, others, Active).await), (2, 0));
}

#[tokio::test]
async fn a_plain_backlog_does_not_starve_a_lane_whose_tasks_need_a_slot() {
    let rig = Rig::start().await;
    let quick = backlog(&rig, "quick", 1000, &plain()).await;
    let (client, engine) = (rig.client.clone(), rig.engine.clone());
    let (sender, mut seen) = tokio::sync::mpsc::unbounded_channel();
    let (trigger, last) = (quick[100], quick[999]);
    let submits = move |info: TaskInfo| {
        let client = client.clone();
        async move {
            if info.claimed.execution_id == trigger {
                client.submit("timed", "").lane("other").policy(&limited(9000)).await.unwrap();
            }
        }
    };
    let reports = move |info: TaskInfo| {
        let (engine, sender) = (engine.clone(), sender.clone());
        async move { sender.send((info.claimed.lease_epoch, engine.read_execution_state(last).await.unwrap())).unwrap() }
    };
    let worker = rig.worker().lanes(["default", "other"]).slots(2).on("quick", submits).on("timed", reports);
    let _worker = worker.start().await.unwrap();
    let (epoch, state_of_last) = rig.at_once(seen.recv()).await.unwrap();
    assert_eq!(state_of_last, Some(Waiting));
    assert_eq!(epoch.0, 1, "it was claimed once");
}

#[tokio::test]
async fn handlers_of_30_ms_leave_the_backlog_at_the_engine() {
    let rig = Rig::start().await;
    let ids = backlog(&rig, "slow", 40, &plain()).await;
    let clock = rig.clock.clone();
    // tidy: sleep because the clock is the test's own
    let slow = move || clock.sleep(Duration::from_millis(30));
    let _worker = rig.worker().slots(2).on("slow", slow).start().await.unwrap();
    while count(&rig, &ids, Completed).await < 40 {
        rig.settle().await;
        assert!(count(&rig, &ids, Active).await <= 2);
        rig.clock.advance(30);
    }
}

#[tokio::test]
async fn without_a_backlog_new_work_waits_at_the_engine_for_a_slot() {
    let rig = Rig::start().await;
    let quick = backlog(&rig, "quick", 200, &plain()).await;
    let worker = rig.worker().slots(2).on("quick", || async {});
    let _worker = worker.on("held", std::future::pending::<()>).start().await.unwrap();
    rig.outcome(quick[199]).await;
    rig.pass(Duration::from_millis(1)).await;
    let slow = backlog(&rig, "held", 5, &plain()).await;
    rig.settle().await;
    assert_eq!(count(&rig, &slow, Active).await, 2);
}

#[tokio::test]
async fn the_prefetch_returns_behind_the_last_task_that_needs_a_slot() {
    let rig = Rig::start().await;
    // So many that each partition has one.
    backlog(&rig, "quick", 200, &limited(9000)).await;
    backlog(&rig, "quick", 200, &plain()).await;
    let slow = backlog(&rig, "held", 200, &plain()).await;
    let _worker = jammed(&rig, rig.worker()).await;
    assert!(count(&rig, &slow, Active).await > 20);
}

#[tokio::test]
async fn large_payloads_do_not_fill_the_prefetch_that_small_ones_have_earned() {
    let rig = Rig::start().await;
    backlog(&rig, "quick", 200, &plain()).await;
    let (payload, mut large) = (bytes::Bytes::from(vec![0; 1 << 20]), Vec::new());
    for _ in 0..40 {
        large.push(rig.client.submit("held", payload.clone()).await.unwrap().execution_id);
    }
    let _worker = jammed(&rig, rig.worker()).await;
    let active = count(&rig, &large, Active).await;
    assert!((2..=12).contains(&active), "{active}");
}

#[tokio::test]
async fn a_prefetched_task_gets_its_whole_timeout_and_no_more() {
    for (run_ms, expected) in [(9950, Completed), (10_050, Expired), (60_000, Expired)] {
        let rig = Rig::start().await;
        backlog(&rig, "quick", 200, &limited(10_000)).await;
        let ids = backlog(&rig, "slow", 3, &limited(10_000)).await;
        let clock = rig.clock.clone();
        let starts = Arc::new(AtomicU32::new(0));
        let slow = move || {
            let is_queued = starts.fetch_add(1, Ordering::Relaxed) == 2;
            // tidy: sleep because the clock is the test's own
            clock.sleep(Duration::from_millis(if is_queued { run_ms } else { 200 }))
        };
        let _worker = rig.worker().slots(2).on("quick", || async {}).on("slow", slow).start().await.unwrap();
        rig.pass(Duration::from_millis(100)).await;
        assert_eq!(count(&rig, &ids, Active).await, 3);

        rig.pass(Duration::from_secs(10)).await;
        assert_eq!(count(&rig, &ids, Active).await, 1, "its timeout has passed only if the wait counts");
        rig.pass(Duration::from_secs(1)).await;
        assert_eq!(count(&rig, &ids, expected).await, if expected == Completed { 3 } else { 1 }, "{run_ms}");
    }
}
