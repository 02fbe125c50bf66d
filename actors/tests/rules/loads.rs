//! Counts what a restarted node reads for creates and for a backlog.

use crate::fixture::{Fixture, completion, settle, spawn};
use leasehold_contract::{ChangePriority, CreateExecution, CreateOutcome, Executions, Leases, Work};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKey;
use leasehold_memory::{CallFault, MemoryStore};

/// Starts a node whose partitions each have their default share of the cache.
async fn joint(partitions: u16) -> Fixture {
    Fixture::over(MemoryStore::new().with_joint_reads(), |options| {
        options.partitions.num_flow_partitions = partitions;
        options.cache_bytes = options.cache_bytes / 256 * usize::from(partitions);
    })
    .await
}

fn keyed(fixture: &Fixture, partition: u16, key: String) -> CreateExecution {
    CreateExecution {
        idempotency_key: Some(key.into()),
        policy_json: Some(r#"{"dedup_window_ms":600000}"#.into()),
        ..fixture.create_args(ExecutionId::from_parts(partition, fixture.entropy.uuid()))
    }
}

/// Stores runs of 16 executions in turn, each with 1 KiB made of its id, and restarts. Returns them in their order.
async fn backlog(fixture: &mut Fixture, runs: u16) -> Vec<ExecutionId> {
    let mut all = Vec::new();
    for run in 0..runs {
        let partition = run % fixture.options.partitions.num_flow_partitions;
        let mut ids = [(); 16].map(|()| ExecutionId::from_parts(partition, fixture.entropy.uuid()));
        let create = |id| CreateExecution { input_payload: payload(id).into(), ..fixture.create_args(id) };
        fixture.engine.create_under_new_ids(ids.map(create).into()).await.unwrap();
        fixture.clock.advance(1);
        ids.sort_unstable();
        all.extend(ids);
    }
    fixture.crash().await;
    all
}

fn payload(id: ExecutionId) -> Vec<u8> {
    id.uuid().as_bytes().repeat(64)
}

/// Claims and completes one batch, and returns its ids.
async fn work(fixture: &Fixture) -> Vec<ExecutionId> {
    let tasks = fixture.engine.poll_tasks(fixture.poll(16, 1000)).await.unwrap();
    assert!(tasks.iter().all(|task| task.payload == payload(task.claimed.execution_id)));
    let ends = tasks.iter().map(|task| fixture.engine.complete_execution(completion(task)));
    futures::future::try_join_all(ends).await.unwrap();
    tasks.iter().map(|task| task.claimed.execution_id).collect()
}

#[tokio::test]
async fn the_keys_of_500_creates_take_at_most_8_reads_and_their_new_ids_none() {
    let mut fixture = joint(64).await;
    fixture.crash().await;
    for is_repeat in [false, true] {
        let creates = (0..500).map(|number| keyed(&fixture, number % 64, number.to_string())).collect();
        let before = fixture.backend.reads();
        let outcomes = fixture.engine.create_under_new_ids(creates).await.unwrap();
        assert!(outcomes.into_iter().all(|one| matches!(one.unwrap(), CreateOutcome::Duplicate { .. }) == is_repeat));
        let reads = fixture.backend.reads() - before;
        // A repeat reads the holders of its keys, to compare their kinds.
        assert!(reads <= 8 && (is_repeat || fixture.backend.executions_read() == 0), "{reads}");
        fixture.crash().await;
    }
}

#[tokio::test]
async fn a_damaged_record_in_a_joint_load_fails_only_its_partition() {
    let mut fixture = joint(4).await;
    fixture.crash().await;
    let creates: Vec<_> = (0..4).map(|partition| keyed(&fixture, partition, "key".to_owned())).collect();
    fixture.plan.corrupt_record(RecordKey::Execution(creates[2].execution_id.uuid()));
    let outcomes = fixture.engine.create_executions(creates).await.unwrap();
    assert_eq!(outcomes.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, true, false, true]);
}

#[tokio::test]
async fn a_backlog_is_read_once_in_few_statements_and_before_its_claims() {
    let mut fixture = joint(16).await;
    let count = backlog(&mut fixture, 16 * 18).await.len() as u64;
    let counts = || (fixture.backend.reads(), fixture.engine.env().claims_and_waits());
    let (mut before, mut done) = (counts(), 0);
    while done < count {
        done += work(&fixture).await.len() as u64;
        // The first claim of each partition loads for itself, which a large backlog does not notice.
        if done <= 16 * 16 {
            settle().await;
            before = counts();
        }
    }
    let (reads, [claims, waits]) = (counts().0 - before.0, [0, 1].map(|at| counts().1[at] - before.1[at]));
    assert_eq!(fixture.backend.executions_read() - fixture.backend.entries_read(), count, "beside the first ends");
    assert!(reads * 100 <= count && waits * 20 <= claims, "{reads} reads, {waits} of {claims} claims waited");
}

#[tokio::test]
async fn the_first_claims_after_a_restart_read_only_the_next_partitions_in_full() {
    const RUN: usize = 192;
    let mut fixture = joint(256).await;
    let mut ids = Vec::new();
    for partition in 0..24 {
        let mut run = [(); RUN].map(|()| ExecutionId::from_parts(partition, fixture.entropy.uuid()));
        let create = |id| CreateExecution { input_payload: payload(id).into(), ..fixture.create_args(id) };
        fixture.engine.create_under_new_ids(run.into_iter().map(create).collect()).await.unwrap();
        fixture.clock.advance(1);
        run.sort_unstable();
        ids.extend(run);
    }
    fixture.crash().await;

    let mut claimed = work(&fixture).await;
    settle().await;
    let read = fixture.backend.executions_read() - fixture.backend.entries_read();
    assert_eq!(read, 8 * RUN as u64 + 16 * 48);

    let [_, waits] = fixture.engine.env().claims_and_waits();
    while claimed.len() < 2 * RUN {
        claimed.extend(work(&fixture).await);
        settle().await;
    }
    assert_eq!(claimed, ids[..2 * RUN]);
    assert_eq!(fixture.engine.env().claims_and_waits()[1], waits, "the second partition was prepared");
}

#[tokio::test]
async fn a_full_cache_keeps_the_record_of_a_lane_that_has_work() {
    let mut fixture = joint(1).await;
    let lane = backlog(&mut fixture, 12).await.first().map(|id| fixture.create_args(*id).lane_id).unwrap();
    work(&fixture).await;
    // Another load of it would fail the claim.
    fixture.plan.corrupt_record(RecordKey::Lane(lane));
    for _ in 0..300 {
        fixture.create().await;
    }
    assert_eq!(work(&fixture).await.len(), 16);
}

#[tokio::test]
async fn the_payloads_behind_a_window_are_read_when_its_next_scan_ends() {
    // Each scan brings 48 keys, so eleven of them fill a joint load.
    let mut fixture = joint(11).await;
    fixture.options.ready_window = 64;
    backlog(&mut fixture, 11 * 8).await;
    for _ in 0..11 * 3 {
        work(&fixture).await;
        settle().await;
    }
    let [_, waits] = fixture.engine.env().claims_and_waits();
    assert_eq!(fixture.engine.poll_tasks(fixture.poll(32, 1000)).await.unwrap().len(), 32);
    assert_eq!(fixture.engine.env().claims_and_waits()[1], waits);
}

#[tokio::test]
async fn a_large_poll_takes_the_oldest_work_of_several_partitions() {
    let mut fixture = joint(4).await;
    let all = backlog(&mut fixture, 4 * 8).await;
    // The first claims load the queues, and start to read ahead.
    for _ in 0..4 {
        work(&fixture).await;
        settle().await;
    }
    let tasks = fixture.engine.poll_tasks(fixture.poll(128, 1000)).await.unwrap();
    assert_eq!(tasks.len(), 128);
    assert!(tasks.iter().all(|task| all[64..192].contains(&task.claimed.execution_id)));
}

#[tokio::test]
async fn claims_keep_their_order_when_a_read_ahead_is_slow_or_fails() {
    for fault in [CallFault::Delay(100), CallFault::Busy] {
        let mut fixture = joint(1).await;
        let ids = backlog(&mut fixture, 3).await;
        // The scan and the first claim's own load come before it.
        for fault in [CallFault::Delay(0), CallFault::Delay(0), fault] {
            fixture.plan.next_read(fault);
        }
        assert_eq!(work(&fixture).await, ids[..16]);
        let clock = fixture.clock.clone();
        spawn(async move {
            settle().await;
            clock.advance(100);
        });
        assert_eq!([work(&fixture).await, work(&fixture).await].concat(), ids[16..]);
    }
}

#[tokio::test]
async fn a_change_outdates_what_was_read_ahead() {
    let mut fixture = joint(1).await;
    let execution_id = backlog(&mut fixture, 2).await[20];
    work(&fixture).await;
    fixture.engine.change_priority(ChangePriority { execution_id, new_priority: 7 }).await.unwrap();
    // These push the changed record out of the cache.
    for _ in 0..300 {
        fixture.create().await;
    }
    let task = fixture.claim().await;
    assert_eq!((task.claimed.execution_id, task.priority), (execution_id, 7));
}

#[tokio::test]
async fn generated_keys_are_deleted_when_they_lapse_and_those_of_users_stay() {
    let mut fixture = joint(1).await;
    let stored = |fixture: &Fixture| {
        fixture.store.keys(Partition::flow(0)).0.iter().filter(|key| matches!(key, RecordKey::Idempotency(_))).count()
    };
    let creates = (0..128).map(|number| keyed(&fixture, 0, format!("~lh{number}"))).collect();
    fixture.engine.create_under_new_ids(creates).await.unwrap();
    fixture.options.node_lease *= 1000;
    fixture.crash().await;
    for key in ["~lhalone", "order-17"] {
        fixture.engine.create_under_new_id(keyed(&fixture, 0, key.to_owned())).await.unwrap();
    }
    settle().await;
    let before = fixture.backend.executions_read();
    for (ms, left) in [(578_000, 130), (1000, 2), (25_000, 1)] {
        fixture.clock.advance(ms);
        settle().await;
        fixture.pass(1).await;
        assert_eq!(stored(&fixture), left);
    }
    assert_eq!(fixture.backend.executions_read(), before);
}
