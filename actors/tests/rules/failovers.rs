//! A store that loses its latest commits, as a whole or in one shard.

use crate::fixture::{Fixture, START, cancellation, completion, settle};
use crate::posts::spread;
use crate::steps::{claim, result, write};
use leasehold_contract::{
    EntryKind, Executions, Finding, Leases, ListFindings, ListSteps, ReplayExecution, Stats, Streams, Task,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{RecordKey, RecordKind};
use leasehold_core::state::PublicState;
use leasehold_core::time::Rfc3339;
use leasehold_memory::{CommitFault, HeartbeatFault, MemoryStore};

const HOME: Partition = Partition::flow(0);
const AWAY: Partition = Partition::flow(1);

/// Enough spread children for some to be in each partition.
const CHILDREN: usize = 8;

/// Returns a node on two shards, and a running parent in `HOME`.
async fn sharded() -> (Fixture, Task) {
    two_partitions(MemoryStore::new().sharded()).await
}

async fn two_partitions(store: MemoryStore) -> (Fixture, Task) {
    let mut node = Fixture::over(store, |options| options.partitions.num_flow_partitions = 2).await;
    // Only a partition with an earlier owner reads its marks, and so can be held up by failing reads.
    node.crash().await;
    node.create().await;
    let parent = claim(&node).await;
    (node, parent)
}

async fn spawn_children(node: &Fixture, parent: &Task) {
    spread(node, parent, 0, CHILDREN, 0).await.unwrap();
    settle().await;
}

fn executions(node: &Fixture, partition: Partition) -> usize {
    node.store.keys(partition).0.iter().filter(|key| matches!(key, RecordKey::Execution(_))).count()
}

fn children(node: &Fixture) -> usize {
    executions(node, HOME) + executions(node, AWAY) - 1
}

/// Lets the node notice a failover.
async fn begin_new_incarnation(node: &Fixture) {
    node.plan.next_heartbeat(HeartbeatFault::Lost);
    node.pass(6).await;
}

async fn findings(node: &Fixture, code: &str) -> Vec<Finding> {
    let page = node.engine.list_findings(ListFindings::default()).await.unwrap();
    page.items.into_iter().filter(|found| found.code == code).collect()
}

async fn ends(node: &Fixture, parent: ExecutionId) -> Vec<PublicState> {
    let page = node.engine.list_steps(ListSteps::new(parent)).await.unwrap();
    page.items.iter().filter(|entry| entry.kind == EntryKind::Ended).filter_map(|entry| entry.outcome).collect()
}

async fn replay(node: &Fixture, execution_id: ExecutionId) -> bool {
    node.engine.replay_execution(ReplayExecution::new(execution_id)).await.is_ok()
}

#[tokio::test]
async fn lost_commits_are_listed_with_their_period_for_a_day() {
    let mut node = Fixture::new().await;
    for _ in 0..40 {
        node.create().await;
        node.pass(1).await;
    }
    begin_new_incarnation(&node).await;
    assert_eq!(findings(&node, "commits_lost").await, []);

    let task = claim(&node).await;
    node.pass(2).await;
    let restore = node.store.back_up();
    node.engine.write_steps(write(&task, 0, result(1), None)).await.unwrap();
    node.pass(3).await;
    node.create().await;
    restore();
    begin_new_incarnation(&node).await;

    node.crash().await;
    let [from, until] = [48_000, 51_000].map(|ms| Rfc3339(START.plus(ms)));
    let summaries: Vec<_> = findings(&node, "commits_lost").await.into_iter().map(|found| found.summary).collect();
    assert_eq!(summaries, [format!("The store has lost commits from {from} to {until}.")]);

    node.clock.advance(86_400_000);
    node.crash().await;
    assert_eq!(findings(&node, "commits_lost").await, []);
}

#[tokio::test]
async fn children_wait_for_the_senders_replica_also_after_a_takeover() {
    let (mut node, parent) = sharded().await;
    node.store.set_lagging(Some(HOME));
    spawn_children(&node, &parent).await;
    node.crash().await;
    node.pass(31).await;
    assert_eq!(children(&node), 0);
    assert_eq!(findings(&node, "work_stranded").await, [], "a child that is on its way is not lost");

    node.store.set_lagging(None);
    node.pass(1).await;
    assert_eq!((children(&node), node.count_of(HOME, RecordKind::Intent)), (CHILDREN, 0));
}

#[tokio::test]
async fn children_that_the_targets_shard_loses_are_delivered_again() {
    let (mut node, parent) = sharded().await;
    let fail_over = node.store.back_up_partition(AWAY);
    node.store.set_lagging(Some(AWAY));
    spawn_children(&node, &parent).await;
    // The next owner's delivery is a duplicate, which must wait too.
    node.crash().await;
    node.pass(1).await;
    assert_eq!(children(&node), CHILDREN);

    fail_over();
    assert!(children(&node) < CHILDREN);
    begin_new_incarnation(&node).await;
    node.store.set_lagging(None);
    node.pass(1).await;
    assert_eq!((children(&node), node.count_of(HOME, RecordKind::Intent)), (CHILDREN, 0));
}

#[tokio::test]
async fn a_target_that_remembers_lost_children_does_not_acknowledge_them() {
    let (node, parent) = sharded().await;
    let fail_over = node.store.back_up_partition(AWAY);
    node.store.set_lagging(Some(AWAY));
    spawn_children(&node, &parent).await;
    fail_over();

    // Only the sender reloads, as if it were on a node that notices the failover first.
    node.plan.next_commit(CommitFault::Permanent);
    node.engine.create_execution(node.create_args(node.id())).await.unwrap_err();
    settle().await;
    node.store.set_lagging(None);
    node.pass(7).await;
    assert_eq!(children(&node), CHILDREN);
}

#[tokio::test]
async fn a_sender_does_not_deliver_children_whose_spawns_are_lost() {
    let (node, parent) = sharded().await;
    let fail_over = node.store.back_up_partition(HOME);
    node.no_reads();
    spawn_children(&node, &parent).await;

    fail_over();
    node.plan.calm();
    node.pass(3).await;
    assert_eq!(children(&node), 0);
}

#[tokio::test]
async fn a_parent_with_a_lost_child_is_listed_and_can_be_cancelled_and_replayed() {
    let (mut node, parent) = sharded().await;
    let id = parent.claimed.execution_id;
    let restore = node.store.back_up_partition(AWAY);
    spawn_children(&node, &parent).await;
    restore();
    node.crash().await;
    node.pass(31).await;
    let listed: Vec<_> = findings(&node, "work_stranded").await.iter().map(|found| found.execution_id).collect();
    assert_eq!(listed, [Some(id)]);

    node.engine.cancel_execution(cancellation(id)).await.unwrap();
    node.pass(2).await;
    assert_eq!(ends(&node, id).await, [PublicState::Cancelled; CHILDREN]);
    assert_eq!(findings(&node, "work_stranded").await, []);
    assert!(replay(&node, id).await);
}

#[tokio::test]
async fn a_parent_that_is_already_unwinding_stops_waiting_for_lost_children() {
    let (mut node, parent) = sharded().await;
    let id = parent.claimed.execution_id;
    let restore = node.store.back_up_partition(AWAY);
    spawn_children(&node, &parent).await;
    node.store.set_lagging(Some(AWAY));
    node.engine.cancel_execution(cancellation(id)).await.unwrap();
    node.pass(2).await;

    // The cancels count as delivered, although the shard has lost them and the ends that they caused.
    restore();
    node.store.set_lagging(None);
    node.pass(1).await;
    node.crash().await;
    node.pass(20).await;
    assert!(!replay(&node, id).await);

    node.pass(12).await;
    assert!(replay(&node, id).await);
}

#[tokio::test]
async fn lost_ends_are_reported_again_with_their_outcome() {
    let (mut node, parent) = sharded().await;
    let id = parent.claimed.execution_id;
    spawn_children(&node, &parent).await;
    let restore = node.store.back_up_partition(HOME);
    for _ in 0..CHILDREN {
        node.engine.complete_execution(completion(&claim(&node).await)).await.unwrap();
    }
    settle().await;
    restore();
    node.crash().await;
    assert_eq!(ends(&node, id).await, []);

    node.pass(32).await;
    assert_eq!(ends(&node, id).await, vec![PublicState::Completed; executions(&node, AWAY).max(1)]);
    assert_eq!(findings(&node, "work_stranded").await, []);
}

#[tokio::test]
async fn an_unreadable_child_does_not_hide_a_lost_one() {
    let (mut node, parent) = sharded().await;
    let restore = node.store.back_up_partition(AWAY);
    spawn_children(&node, &parent).await;
    restore();
    node.crash().await;

    let spawns = node.engine.list_steps(ListSteps::new(parent.claimed.execution_id)).await.unwrap().items;
    let near = spawns.iter().filter_map(|entry| entry.child_id).find(|child| child.home() == HOME).unwrap();
    node.plan.corrupt_record(RecordKey::Execution(near.uuid()));
    node.pass(31).await;

    let page = node.engine.list_findings(ListFindings::default()).await.unwrap();
    assert!(page.items.iter().any(|found| found.code == "work_stranded"), "{page:?}");
    assert!(page.unchecked.iter().any(|gap| gap.contains("lost children")), "{page:?}");
}

#[tokio::test]
async fn a_new_owner_does_not_deliver_inherited_spawns_that_are_lost() {
    let (mut node, parent) = sharded().await;
    let fail_over = node.store.back_up_partition(HOME);
    node.store.set_lagging(Some(HOME));
    spawn_children(&node, &parent).await;
    node.crash().await;
    node.pass(1).await;

    fail_over();
    node.store.set_lagging(None);
    node.pass(3).await;
    assert_eq!(children(&node), 0);
}

#[tokio::test]
async fn a_failover_just_before_the_targets_commit_delivers_no_lost_spawn() {
    for is_lost in [false, true] {
        let (node, parent) = two_partitions(MemoryStore::new()).await;
        let fail_over = node.store.back_up();
        node.plan.pass_commits(1);
        node.plan.next_commit(CommitFault::DelayBefore(1));
        spawn_children(&node, &parent).await;
        assert_eq!(children(&node), 0);

        if is_lost {
            fail_over();
        }
        node.clock.advance(1);
        settle().await;
        node.pass(7).await;
        assert_eq!(children(&node), if is_lost { 0 } else { CHILDREN });
    }
}

#[tokio::test]
async fn each_loss_has_a_series_of_its_own() {
    let node = Fixture::new().await;
    let mut known = Vec::new();
    for count in 1..=2 {
        let restore = node.store.back_up();
        node.create().await;
        restore();
        begin_new_incarnation(&node).await;
        node.engine.metrics().await;
        node.pass(70).await;

        let text = node.engine.metrics().await;
        let series: Vec<_> =
            text.lines().filter(|line| line.starts_with("leasehold_commit_losses{")).map(str::to_owned).collect();
        assert_eq!(series.len(), count, "{series:?}");
        assert!(series.starts_with(&known), "{series:?}");
        known = series;
    }
}
