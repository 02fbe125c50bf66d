//! Priority across partitions and behind a quota, for workers with several credits.

use crate::fixture::{Fixture, completion, settle};
use leasehold_actors::write::dispatcher::WorkerSpec;
use leasehold_backend::Clock;
use leasehold_contract::{
    Budgets, ClaimForWorker, ClaimPolicy, CreateExecution, CreateQuotaPolicy, Executions, Leases, PollTasks, Quotas,
    Task, Work,
};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{ExecutionId, LaneId, QuotaPolicyId};
use leasehold_core::record::Holder;
use leasehold_memory::CallFault;
use serde_json::json;
use std::time::Duration;

pub const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::nil());

async fn node(partitions: u16, ready_window: usize) -> Fixture {
    Fixture::with(|options| (options.partitions.num_flow_partitions, options.ready_window) = (partitions, ready_window))
        .await
}

pub fn job(node: &Fixture, partition: u16, priority: i32) -> CreateExecution {
    CreateExecution { priority, ..node.create_args(ExecutionId::from_parts(partition, node.entropy.uuid())) }
}

pub fn limited(job: CreateExecution) -> CreateExecution {
    CreateExecution { policy_json: Some(format!(r#"{{"quota_policy_id":"{QUOTA}"}}"#).into()), ..job }
}

pub fn an_hour(rate: u64) -> CreateQuotaPolicy {
    CreateQuotaPolicy { max_requests_per_window: rate, window_seconds: Some(3600), ..CreateQuotaPolicy::new(QUOTA) }
}

async fn at_once(node: &Fixture, max_concurrent: u64) {
    node.engine
        .create_quota_policy(CreateQuotaPolicy { max_concurrent, ..CreateQuotaPolicy::new(QUOTA) })
        .await
        .unwrap();
}

/// Creates the executions, each a millisecond after the one before.
pub async fn create(node: &Fixture, jobs: impl IntoIterator<Item = CreateExecution>) {
    for job in jobs {
        node.engine.create_execution(job).await.unwrap();
        node.clock.advance(1);
    }
    settle().await;
}

async fn poll(node: &Fixture, credits: u32) -> Vec<Task> {
    let tasks = node.engine.poll_tasks(PollTasks { lease_ttl_ms: 600_000, ..node.poll(credits, 0) }).await.unwrap();
    settle().await;
    tasks
}

/// Lets time pass whenever the work stands still.
async fn with_time<T>(node: &Fixture, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = settle() => node.clock.advance(50),
        }
    }
}

pub fn priorities(tasks: &[Task]) -> Vec<i32> {
    tasks.iter().map(|task| task.priority).collect()
}

#[tokio::test]
async fn four_credits_take_the_urgent_execution_of_each_of_four_partitions() {
    let node = node(4, 256).await;
    create(&node, (0..16).map(|at| job(&node, at / 4, if at % 4 == 0 { 9000 } else { 0 }))).await;
    assert_eq!(priorities(&poll(&node, 4).await), [9000; 4]);
}

#[tokio::test]
async fn any_number_of_credits_drains_mixed_priorities_in_order_and_in_full_polls() {
    for credits in [2, 8, 50] {
        let node = node(8, 256).await;
        let draw = |below: u64| node.entropy.next_u64() % below;
        let jobs: Vec<_> = (0..200).map(|_| job(&node, draw(8) as u16, draw(30) as i32 * 300)).collect();
        let mut expected: Vec<_> = jobs.iter().map(|job| job.priority).collect();
        expected.sort_unstable_by(|one, other| other.cmp(one));
        create(&node, jobs).await;
        for expected in expected.chunks(credits) {
            assert_eq!(priorities(&poll(&node, credits as u32).await), expected);
        }
    }
}

#[tokio::test]
async fn the_turn_of_a_lane_ends_before_a_priority_below_that_of_another_lane() {
    let node = node(1, 256).await;
    let other = |priority| CreateExecution { lane_id: LaneId::new("other"), ..job(&node, 0, priority) };
    create(&node, [9, 9, 0, 0].map(|priority| job(&node, 0, priority)).into_iter().chain([5, 5].map(other))).await;
    let both = PollTasks { lanes: ["lane", "other"].map(LaneId::new).into(), ..node.poll(4, 0) };
    assert_eq!(priorities(&node.engine.poll_tasks(both).await.unwrap()), [9, 9, 5, 5]);
}

#[tokio::test]
async fn lower_priorities_wait_while_a_partition_reads_on_in_urgent_work() {
    let node = node(2, 4).await;
    create(&node, (0..10).map(|_| job(&node, 0, 9)).chain((0..4).map(|_| job(&node, 1, 0)))).await;
    let mut served = Vec::new();
    for _ in 0..5 {
        served.extend(poll(&node, 8).await);
    }
    assert_eq!(priorities(&served), [[9; 10].as_slice(), &[0; 4]].concat());
}

/// Calls `claim` without a wait, and returns the partition of the task.
pub async fn claimed_partition(node: &Fixture) -> u16 {
    let PollTasks { lanes, worker_id, worker_instance_id, capabilities, .. } = node.poll(1, 0);
    let policy =
        ClaimPolicy { worker_id, worker_instance_id, lease_ttl_ms: 600_000, max_wait_ms: None, request_id: None };
    let claimed = node.engine.claim(&lanes[0], &capabilities, &policy).await.unwrap().unwrap();
    claimed.decode(BackendTag::Memory).unwrap().execution_id.partition()
}

async fn granted_partition(node: &Fixture) -> u16 {
    let PollTasks { lanes, worker_id, worker_instance_id, capabilities: worker_capabilities, .. } = node.poll(1, 0);
    let lane_id = lanes[0].clone();
    let grant = ClaimForWorker { lane_id, worker_id, worker_instance_id, worker_capabilities, grant_ttl_ms: 5000 };
    node.engine.claim_for_worker(grant).await.unwrap().unwrap().execution_id.partition()
}

async fn with_a_priority_for_each_partition() -> Fixture {
    let node = node(8, 256).await;
    let jobs = [3, 7, 1, 6, 2, 8, 4, 5].into_iter().zip(0..).map(|(priority, at)| job(&node, at, priority));
    create(&node, jobs).await;
    node
}

#[tokio::test]
async fn a_claim_and_a_grant_that_do_not_wait_find_the_most_urgent_partition() {
    let node = with_a_priority_for_each_partition().await;
    for expected in [(5, 1), (3, 7), (6, 0)] {
        assert_eq!((claimed_partition(&node).await, granted_partition(&node).await), expected);
    }
}

#[tokio::test]
async fn the_first_claim_after_a_restart_finds_the_most_urgent_partition() {
    let mut node = with_a_priority_for_each_partition().await;
    node.crash().await;
    assert_eq!([claimed_partition(&node).await, claimed_partition(&node).await], [5, 1]);
}

#[tokio::test]
async fn the_first_grant_after_a_restart_finds_the_most_urgent_partition() {
    let mut node = with_a_priority_for_each_partition().await;
    node.crash().await;
    assert_eq!([granted_partition(&node).await, granted_partition(&node).await], [5, 1]);
}

#[tokio::test]
async fn the_last_room_of_a_quota_goes_to_the_most_urgent_partition() {
    // A budget makes the way of the urgent claim longer.
    for (urgent, credits, budgets) in [(0, 2, json!([])), (7, 2, json!([QUOTA])), (3, 8, json!([QUOTA]))] {
        let node = node(8, 256).await;
        node.engine.create_quota_policy(an_hour(1)).await.unwrap();
        node.engine.create_budget(serde_json::from_value(json!({"budget_id": QUOTA})).unwrap()).await.unwrap();
        let policy_json = Some(json!({"quota_policy_id": QUOTA, "budget_ids": budgets}).to_string().into());
        let others = (0..8).filter(|at| *at != urgent).map(|at| limited(job(&node, at, 0)));
        create(&node, others.chain([CreateExecution { policy_json, ..job(&node, urgent, 9000) }])).await;
        assert_eq!(priorities(&poll(&node, credits).await), [9000]);
    }
}

#[tokio::test]
async fn a_quota_waits_a_second_for_an_urgent_claim_whose_records_are_slow() {
    for (delay_ms, winner) in [(500, 9000), (5000, 0)] {
        let mut node = node(2, 256).await;
        node.engine.create_quota_policy(an_hour(1)).await.unwrap();
        create(&node, [limited(job(&node, 0, 0)), limited(job(&node, 1, 9000))]).await;
        node.crash().await;
        let (sink, mut tasks) = tokio::sync::mpsc::channel(2);
        let dispatcher = node.engine.dispatcher().get();
        let worker = dispatcher.open(spec(&node), sink, 0);
        settle().await;
        node.plan.next_read(CallFault::Delay(delay_ms));
        dispatcher.credit(worker, 1);
        settle().await;
        dispatcher.credit(worker, 1);
        settle().await;
        node.clock.advance(500);
        settle().await;
        node.pass(1).await;
        assert_eq!(tasks.try_recv().unwrap().iter().map(|task| task.priority).collect::<Vec<_>>(), [winner]);
    }
}

#[tokio::test]
async fn a_waiter_that_woke_earlier_passes_no_more_urgent_one() {
    for (rest_ms, credits) in [(1000, 8), (0, 8), (0, 3)] {
        let node = node(12, 256).await;
        at_once(&node, 1).await;
        create(&node, (0..12).map(|at| limited(job(&node, at, 100 - i32::from(at))))).await;
        let mut served = Vec::new();
        for round in 0..12 {
            let tasks = with_time(&node, node.engine.poll_tasks(node.poll(credits, 60_000))).await.unwrap();
            served.extend(priorities(&tasks));
            with_time(&node, node.engine.limits_settled()).await;
            // The slot is free before the best waiter wakes.
            node.plan.next_read(CallFault::Delay(50));
            with_time(&node, node.engine.complete_execution(completion(&tasks[0]))).await.unwrap();
            // While no worker asks, the quota wakes ever more waiters.
            // tidy: sleep because the clock is manual, and `with_time` moves it
            with_time(&node, node.clock.sleep(Duration::from_millis(if round % 4 == 0 { 1000 } else { rest_ms })))
                .await;
            settle().await;
        }
        assert_eq!(served, (89..=100).rev().collect::<Vec<_>>(), "{rest_ms} {credits}");
    }
}

#[tokio::test]
async fn new_work_passes_the_waiters_of_a_lower_priority_and_no_others() {
    for (priority, first) in [(9, 9), (5, 5), (1, 5)] {
        let node = node(2, 256).await;
        at_once(&node, 1).await;
        create(&node, (0..4).map(|_| limited(job(&node, 0, 5)))).await;
        let running = poll(&node, 4).await;
        node.engine.complete_execution(completion(&running[0])).await.unwrap();
        create(&node, [limited(job(&node, 1, priority))]).await;
        node.engine.limits_settled().await;
        let next = poll(&node, 2).await;
        assert_eq!((priorities(&next), next[0].claimed.execution_id.partition()), (vec![first], u16::from(first == 9)));
    }
}

fn spec(node: &Fixture) -> WorkerSpec {
    let PollTasks { lanes, worker_id, worker_instance_id, capabilities, lease_ttl_ms, request_id, .. } =
        node.poll(1, 0);
    WorkerSpec { lanes, worker_id, worker_instance_id, holder: Holder::Remote, capabilities, lease_ttl_ms, request_id }
}

#[tokio::test]
async fn equal_priorities_drain_in_turns_of_sixteen() {
    for (priority, cap, most) in [(0, None, [16, 17]), (7, None, [16, 17]), (7, Some(1000), [16, 62])] {
        let node = node(4, 32).await;
        at_once(&node, cap.unwrap_or(1)).await;
        let jobs = (0..256).map(|at| job(&node, at % 4, priority));
        create(&node, jobs.map(|job| if cap.is_some() { limited(job) } else { job })).await;
        let writes = || node.backend.requests() - node.backend.reads();
        let (dispatcher, (sink, mut tasks)) = (node.engine.dispatcher().get(), tokio::sync::mpsc::channel(64));
        let (before, worker, mut turns, mut left) = (writes(), dispatcher.open(spec(&node), sink, 64), 0, 256);
        while left > 0 {
            let turn = with_time(&node, tasks.recv()).await.unwrap();
            let ends = turn.iter().map(|task| node.engine.complete_execution(completion(task)));
            futures::future::try_join_all(ends).await.unwrap();
            dispatcher.credit(worker, turn.len() as u32);
            (turns, left) = (turns + 1, left - turn.len());
        }
        let commits = writes() - before;
        assert!(turns <= most[0] && commits <= most[1], "{priority} {cap:?}: {turns} turns, {commits} commits");
    }
}
