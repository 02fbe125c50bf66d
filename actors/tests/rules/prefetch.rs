//! Tests which tasks fill a prefetch, and in which order.

use crate::fixture::{Fixture, settle};
use crate::order::{create, job};
use leasehold_contract::{CreateExecution, PollTasks, TIMEOUTS_CAPABILITY, Task, Work};
use leasehold_core::capability::CapabilitySet;
use std::collections::BTreeSet;

const SLOTS: u32 = 16;
const PREFETCH: u32 = 256;

pub fn opted_in(node: &Fixture) -> PollTasks {
    PollTasks { capabilities: CapabilitySet::parse_offered([TIMEOUTS_CAPABILITY]).unwrap(), ..released(node) }
}

fn released(node: &Fixture) -> PollTasks {
    node.poll(SLOTS + PREFETCH, 0)
}

pub async fn poll(node: &Fixture, args: PollTasks) -> Vec<Task> {
    let tasks = node.engine.poll_tasks(PollTasks { prefetch: PREFETCH, ..args }).await.unwrap();
    settle().await;
    tasks
}

pub fn timed(node: &Fixture, timeout_ms: u64) -> CreateExecution {
    let policy = format!(r#"{{"timeout_policy":{{"attempt_timeout_ms":{timeout_ms}}}}}"#);
    CreateExecution { policy_json: Some(policy.into()), ..job(node, 0, 0) }
}

#[tokio::test]
async fn a_timeout_is_prefetched_only_where_the_worker_can_make_up_for_the_wait() {
    for (timeout_ms, lease_ttl_ms, opts_in, is_prefetched) in [
        (10_000, 6000, true, true),
        (9999, 6000, true, false),
        (10_000, 5999, true, false),
        (10_000, 6000, false, false),
    ] {
        let node = Fixture::new().await;
        create(&node, (0..40).map(|_| timed(&node, timeout_ms))).await;
        let worker = if opts_in { opted_in(&node) } else { released(&node) };

        let tasks = poll(&node, PollTasks { lease_ttl_ms, ..worker }).await;
        let may_wait: Vec<_> = tasks.iter().map(Task::may_be_prefetched).collect();
        let expected = if is_prefetched { vec![true; 40] } else { vec![false; SLOTS as usize] };
        assert_eq!(may_wait, expected, "{timeout_ms} {lease_ttl_ms} {opts_in}");
    }
}

#[tokio::test]
async fn the_prefetch_of_a_killed_worker_runs_again_after_its_timeouts_have_passed() {
    let node = Fixture::new().await;
    create(&node, (0..40).map(|_| timed(&node, 10_000))).await;
    assert_eq!(poll(&node, PollTasks { lease_ttl_ms: 15_000, ..opted_in(&node) }).await.len(), 40);
    node.pass(20).await;

    let tasks = node.engine.poll_tasks(opted_in(&node)).await.unwrap();
    let time_left = |task: &Task| {
        let claimed_at = task.claimed.lease_expires_at.minus(task.claimed.lease_ttl_ms);
        task.terms.as_ref().unwrap().attempt_timeout_at.unwrap().since(claimed_at)
    };
    assert_eq!(tasks.iter().map(time_left).collect::<Vec<_>>(), [10_000; 40]);
}

#[tokio::test]
async fn the_highest_priority_is_prefetched_except_for_its_last_tasks() {
    let node = Fixture::with(|options| options.partitions.num_flow_partitions = 4).await;
    create(&node, (0..800).map(|at| job(&node, at / 200, i32::from(at % 2)))).await;
    assert_eq!(poll(&node, released(&node)).await.len(), SLOTS as usize);

    let mut polls = Vec::new();
    for _ in 0..9 {
        let tasks = poll(&node, opted_in(&node)).await;
        polls.push([1, 0].map(|priority| tasks.iter().filter(|task| task.priority == priority).count()));
    }
    assert!(matches!(polls[0], [256..=272, 0]), "{polls:?}");
    assert_eq!(polls[1..7], [[16, 0]; 6]);
    assert!(matches!(polls[8], [1..=16, 256..=271]), "the last urgent tasks travel with the next priority: {polls:?}");
}

/// Claims a backlog with this partition for each task. Returns the most older tasks that a poll has left behind.
async fn most_passed(partition_of: fn(u16) -> u16) -> usize {
    let node = Fixture::with(|options| options.partitions.num_flow_partitions = 128).await;
    let jobs: Vec<_> = (0..2400).map(|at| job(&node, partition_of(at) % 128, 0)).collect();
    let ids: Vec<_> = jobs.iter().map(|job| job.execution_id).collect();
    create(&node, jobs).await;

    let mut waiting: BTreeSet<_> = (0..ids.len()).collect();
    let mut most = 0;
    while !waiting.is_empty() {
        // These credits do not line up with the runs of a partition.
        let tasks = poll(&node, node.poll(PREFETCH + 5, 0)).await;
        let place = |task: &Task| ids.iter().position(|id| *id == task.claimed.execution_id).unwrap();
        let places: BTreeSet<_> = tasks.iter().map(place).collect();
        waiting = &waiting - &places;
        most = most.max(waiting.range(..places.last().unwrap()).count());
    }
    most
}

#[tokio::test]
async fn no_claim_passes_more_than_400_older_tasks_wherever_they_are_placed() {
    let scattered = most_passed(|at| at).await;
    let in_runs = most_passed(|at| at / 16).await;
    let in_bulks = most_passed(|at| at / 200 % 8).await;
    let beyond_a_window = most_passed(|at| at / 2000).await;
    let beside_a_window = most_passed(|at| u16::from(at % 300 == 0)).await;
    let all = [scattered, in_runs, in_bulks, beyond_a_window, beside_a_window];
    assert!(all.iter().all(|passed| *passed <= 400), "{all:?}");
}
