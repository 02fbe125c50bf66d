//! The reads after a restart: callers come first, and a lane is read when it is wanted.

mod surplus;

use crate::fixture::{Fixture, settle, spawn};
use crate::order::priorities;
use futures::FutureExt;
use leasehold_actors::apps::fleet::{FleetHandle, FleetOptions, HandlerContext};
use leasehold_backend::Clock;
use leasehold_contract::{CreateExecution, Executions, Task, Work};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_memory::{CallFault, CommitFault, MemoryStore};
use std::sync::Arc;

const PARTITIONS: u16 = 8;

/// Intents, leases, names of lanes, three kinds of unfinished flows, two kinds of timers, fair lanes, counts of ends.
const HEAD_READS: u64 = 10;

/// Intents, timers and alarms for each partition of limits. Intents, timers and bulk jobs for the system partition.
const OTHER_READS: u64 = 3 * (32 + 32) + 3;

/// Puts one execution into each lane of each partition, the most urgent into the last partition.
async fn filled(lanes: usize) -> Fixture {
    let fixture = Fixture::with(|options| options.partitions.num_flow_partitions = PARTITIONS).await;
    for partition in 0..PARTITIONS {
        let creates = (0..lanes).map(|lane| {
            let mut args = fixture.create_args(ExecutionId::from_parts(partition, fixture.entropy.uuid()));
            if lane > 0 {
                args.lane_id = LaneId::try_new(format!("lane-{lane}")).unwrap();
            }
            args.priority = partition.into();
            args
        });
        assert!(fixture.engine.create_executions(creates.collect()).await.unwrap().iter().all(Result::is_ok));
    }
    fixture
}

#[tokio::test]
async fn the_reads_up_to_the_first_claim_do_not_grow_with_the_lanes() {
    for lanes in [1, 60, 800] {
        let mut fixture = filled(lanes).await;
        fixture.crash().await;
        // One read lists the nodes.
        let heads = 1 + OTHER_READS + u64::from(PARTITIONS) * HEAD_READS;
        assert_eq!(fixture.backend.reads(), heads, "{lanes} lanes");
        let tasks = fixture.engine.poll_tasks(fixture.poll(1, 0)).await.unwrap();
        assert_eq!(tasks[0].claimed.execution_id.partition(), PARTITIONS - 1);
        assert_eq!(fixture.backend.reads(), heads + u64::from(PARTITIONS) + 1, "{lanes} lanes");
    }
}

#[tokio::test]
async fn a_submit_passes_the_heads_that_nobody_waits_for() {
    let mut fixture = filled(2).await;
    // The list of nodes comes at once, the first two heads take their time.
    fixture.plan.next_read(CallFault::Delay(0));
    (0..2 * HEAD_READS).for_each(|_| fixture.plan.next_read(CallFault::Delay(200)));
    fixture.crash().await;
    assert_eq!((fixture.engine.loading_partitions(), fixture.backend.reads()), (8, 1 + 2 * HEAD_READS));
    let id = ExecutionId::from_parts(PARTITIONS - 1, fixture.entropy.uuid());
    fixture.engine.create_execution(fixture.create_args(id)).await.unwrap();
    assert_eq!(fixture.engine.loading_partitions(), 7);
    fixture.pass(1).await;
    assert_eq!(fixture.engine.loading_partitions(), 0);
}

#[tokio::test]
async fn a_poll_that_does_not_wait_is_not_empty_while_its_lane_is_being_read() {
    let mut fixture = Fixture::new().await;
    fixture.create().await;
    fixture.crash().await;
    fixture.plan.next_read(CallFault::Delay(2000));
    let (engine, poll) = (fixture.engine.clone(), fixture.poll(1, 0));
    let polled = spawn(async move { engine.poll_tasks(poll).await });
    settle().await;
    fixture.pass(2).await;
    assert_eq!(polled.await.unwrap().unwrap().len(), 1);
}

/// Restarts a [`filled`] node, whose partitions then take these times to read their queues, two at a time.
async fn restarted_with_scans(scans_ms: [u64; PARTITIONS as usize]) -> Fixture {
    let mut fixture = filled(1).await;
    fixture.crash().await;
    for ms in scans_ms {
        fixture.plan.next_read(CallFault::Delay(ms));
    }
    fixture
}

/// Lets time pass until the work ends. Returns its outcome and the whole seconds that it took.
async fn timed<T>(fixture: &Fixture, work: impl Future<Output = T>) -> (T, u64) {
    let mut work = std::pin::pin!(work);
    for ms in (0..60_000).step_by(250) {
        tokio::select! {
            biased;
            done = &mut work => return (done, ms / 1000),
            () = settle() => fixture.clock.advance(250),
        }
    }
    panic!("it has not ended within a minute");
}

/// The most urgent partition is the last to finish, after 16 s or more.
const SLOW_SCANS_MS: [u64; PARTITIONS as usize] = [0, 0, 0, 0, 0, 0, 8000, 16_000];

#[tokio::test]
async fn polls_get_nothing_but_the_best_work_however_long_the_partitions_read() {
    let fixture = restarted_with_scans(SLOW_SCANS_MS).await;
    let (tasks, seconds) = timed(&fixture, fixture.engine.poll_tasks(fixture.poll(1, 0))).await;
    assert_eq!((priorities(&tasks.unwrap()), seconds), (vec![], 10));
    let (tasks, _) = timed(&fixture, fixture.engine.poll_tasks(fixture.poll(1, 0))).await;
    assert_eq!(priorities(&tasks.unwrap()), [7]);
}

#[tokio::test]
async fn a_fleet_starts_with_the_best_work_however_long_the_partitions_read() {
    let fixture = restarted_with_scans(SLOW_SCANS_MS).await;
    let (started, mut starts) = tokio::sync::mpsc::unbounded_channel();
    let handler = move |task: Task, _: HandlerContext| {
        started.send(task.priority).unwrap();
        std::future::pending().boxed()
    };
    let worker = fixture.poll(1, 0);
    let options =
        FleetOptions { slots: 1, ..FleetOptions::new(worker.worker_id, worker.worker_instance_id, worker.lanes) };
    let _fleet = FleetHandle::start(fixture.engine.clone(), options, Arc::new(handler)).await.unwrap();
    assert_eq!(timed(&fixture, starts.recv()).await.0, Some(7));
}

#[tokio::test]
async fn a_partition_that_hangs_holds_back_the_others_once() {
    let fixture = restarted_with_scans([0, 0, 0, 0, 0, 0, 0, 600_000]).await;
    for expected in [(vec![6], 10), (vec![5], 0)] {
        let (tasks, seconds) = timed(&fixture, fixture.engine.poll_tasks(fixture.poll(1, 0))).await;
        assert_eq!((priorities(&tasks.unwrap()), seconds), expected);
    }
}

#[tokio::test]
async fn a_create_in_a_lane_that_was_not_read_hides_nothing_stored() {
    let mut fixture = Fixture::new().await;
    fixture.create().await;
    fixture.crash().await;
    fixture.create().await;
    assert_eq!(fixture.engine.poll_tasks(fixture.poll(8, 0)).await.unwrap().len(), 2);
}

/// Starts a node with 256 flow partitions on a store that reads many at once. Each partition gets one execution.
async fn filled_jointly() -> Fixture {
    let store = MemoryStore::new().with_joint_reads();
    let fixture = Fixture::over(store, |options| options.partitions.num_flow_partitions = 256).await;
    assert!(create_everywhere(&fixture).await);
    fixture
}

async fn create_everywhere(fixture: &Fixture) -> bool {
    let creates = (0..256).map(|index| fixture.create_args(ExecutionId::from_parts(index, fixture.entropy.uuid())));
    fixture.engine.create_executions(creates.collect()).await.unwrap().iter().all(Result::is_ok)
}

/// Restarts the node. The list of nodes comes at once, and each later read takes 100 ms.
async fn restart_slowly(fixture: &mut Fixture) {
    fixture.plan.next_read(CallFault::Delay(0));
    (0..1000).for_each(|_| fixture.plan.next_read(CallFault::Delay(100)));
    fixture.crash().await;
}

/// Lets round trips of 100 ms pass until `is_done`.
async fn trips_until(fixture: &Fixture, is_done: impl Fn() -> bool) {
    for _ in 0..40 {
        settle().await;
        if is_done() {
            return;
        }
        fixture.clock.advance(100);
    }
    panic!("not done after 40 round trips");
}

#[tokio::test]
async fn loaded_partitions_serve_while_the_others_wait_and_a_caller_goes_first() {
    let mut fixture = filled_jointly().await;
    restart_slowly(&mut fixture).await;
    let args = fixture.create_args(ExecutionId::from_parts(255, fixture.entropy.uuid()));
    let engine = fixture.engine.clone();
    let created = spawn(async move { engine.create_execution(args).await });
    trips_until(&fixture, || created.is_finished()).await;
    assert!(fixture.engine.loading_partitions() > 100, "{}", fixture.engine.loading_partitions());
    created.await.unwrap().unwrap();
}

#[tokio::test]
async fn heads_queues_and_new_epochs_of_many_partitions_share_their_calls() {
    let mut fixture = filled_jointly().await;
    restart_slowly(&mut fixture).await;
    let (engine, poll) = (fixture.engine.clone(), fixture.poll(1, 5000));
    let polled = spawn(async move { engine.poll_tasks(poll).await });
    trips_until(&fixture, || polled.is_finished() && fixture.engine.loading_partitions() == 0).await;
    assert_eq!(polled.await.unwrap().unwrap().len(), 1);
    assert!(fixture.backend.reads() < 40, "{}", fixture.backend.reads());

    // Failed commits make their partitions take new epochs.
    (0..256).for_each(|_| fixture.plan.next_ownership(CallFault::Delay(100)));
    (0..1000).for_each(|_| fixture.plan.next_commit(CommitFault::Full));
    let refused = create_everywhere(&fixture);
    let reloading = trips_until(&fixture, || fixture.engine.loading_partitions() > 200);
    let counted = async {
        reloading.await;
        let before = fixture.backend.requests();
        trips_until(&fixture, || fixture.engine.loading_partitions() == 0).await;
        fixture.backend.requests() - before
    };
    let (created, calls) = tokio::join!(refused, counted);
    assert!(!created && calls < 100, "{calls}");
}

#[tokio::test]
async fn a_failed_read_is_the_only_one_that_is_repeated() {
    let mut fixture = filled(1).await;
    for fault in [CallFault::Delay(0), CallFault::Delay(0), CallFault::Delay(0), CallFault::Busy] {
        fixture.plan.next_read(fault);
    }
    fixture.crash().await;
    fixture.pass(1).await;
    let heads = 1 + OTHER_READS + u64::from(PARTITIONS) * HEAD_READS;
    assert_eq!((fixture.engine.loading_partitions(), fixture.backend.reads()), (0, heads + 1));
}

#[tokio::test]
async fn timers_and_leases_beyond_the_first_page_are_found_after_a_restart() {
    for store in [MemoryStore::new(), MemoryStore::new().with_joint_reads()] {
        let mut fixture = Fixture::over(store, |options| options.due_turn = 2000).await;
        let delay_until = Some(fixture.clock.now().plus(21_000));
        let create = |number| CreateExecution {
            delay_until: delay_until.filter(|_| number >= 300),
            ..fixture.create_args(fixture.id())
        };
        for numbers in [0..700, 700..1310] {
            let created = fixture.engine.create_executions(numbers.map(create).collect()).await.unwrap();
            assert!(created.iter().all(Result::is_ok));
        }
        assert_eq!(claim_all(&fixture).await, 300);
        fixture.crash().await;
        // The delays end, and the leases lapse after their grace.
        fixture.pass(14).await;
        assert_eq!(claim_all(&fixture).await, 1310);
    }
}

async fn claim_all(fixture: &Fixture) -> usize {
    let mut count = 0;
    loop {
        settle().await;
        match fixture.engine.poll_tasks(fixture.poll(100, 0)).await.unwrap().len() {
            0 => return count,
            more => count += more,
        }
    }
}
