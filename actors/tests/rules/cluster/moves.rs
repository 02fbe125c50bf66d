//! A planned move fails no caller and loses nothing.

use super::{ALL, CONFIG, Cluster, LEASE_MS};
use crate::deferred::label;
use crate::delivery::stalled;
use crate::fixture::{START, settle, spawn};
use leasehold_contract::{CreateExecution, CreateQuotaPolicy, Executions, Quotas, Reads, Work};
use leasehold_core::command::Defer;
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::LimitId;
use leasehold_core::state::PublicState;
use leasehold_memory::{CallFault, CommitFault};
use std::time::Duration;

fn leave(cluster: &Cluster, node: usize) -> tokio::task::JoinHandle<leasehold_contract::EngineResult<()>> {
    let engine = cluster.engine(node);
    spawn(async move { engine.leave_cluster(Duration::from_secs(20)).await })
}

fn create(cluster: &Cluster, door: usize, id: ExecutionId) -> tokio::task::JoinHandle<Option<&'static str>> {
    let (engine, args) = (cluster.engine(door), cluster.nodes[door].create_args(id));
    spawn(async move { engine.create_execution(args).await.err().map(|error| error.code()) })
}

#[tokio::test]
async fn the_consent_waits_for_the_last_commit_and_later_commands_follow_the_partition() {
    let cluster = Cluster::of(2).await;
    let ids = [(); 3].map(|()| cluster.id_at(1));
    cluster.nodes[1].plan.next_commit(CommitFault::DelayBefore(500));
    let staged = create(&cluster, 1, ids[0]);
    settle().await;
    let left = leave(&cluster, 1);
    cluster.pass(100).await;
    assert!(!cluster.serves(1, ids[0].home()) && !cluster.serves(0, ids[0].home()), "the partition is paused");
    let held = [create(&cluster, 0, ids[1]), create(&cluster, 1, ids[2])];
    cluster.pass(200).await;
    assert!(!staged.is_finished() && !held.iter().any(tokio::task::JoinHandle::is_finished));

    for call in held.into_iter().chain([staged]) {
        assert_eq!(cluster.time(call).await.0.unwrap(), None);
    }
    cluster.time(left).await.0.unwrap().unwrap();
    assert_eq!(cluster.served(), [ALL, 0]);
    for id in ids {
        assert!(cluster.engine(0).describe_execution(id).await.unwrap().is_some());
    }
}

#[tokio::test]
async fn a_partition_with_a_slow_commit_does_not_pause_the_others_of_its_move() {
    let cluster = Cluster::of(2).await;
    let slow = cluster.id_at(1);
    let idle = CONFIG.flows().find(|at| cluster.serves(1, *at) && *at != slow.home()).unwrap();
    cluster.nodes[1].plan.next_commit(CommitFault::DelayBefore(3000));
    let staged = create(&cluster, 1, slow);
    settle().await;
    let left = leave(&cluster, 1);
    settle().await;
    let id = ExecutionId::from_parts(idle.index, cluster.entropy.uuid());
    let (failure, ms) = cluster.time(create(&cluster, 1, id)).await;
    assert_eq!((failure.unwrap(), ms), (None, 100));
    assert!(cluster.serves(0, idle) && !cluster.serves(0, slow.home()));
    assert_eq!(cluster.time(staged).await.0.unwrap(), None);
    cluster.time(left).await.0.unwrap().unwrap();
    assert_eq!(cluster.served(), [ALL, 0]);
}

#[tokio::test]
async fn a_partition_that_moves_on_while_its_arrival_is_still_loading_keeps_its_last_commit() {
    let mut cluster = Cluster::of(2).await;
    let arriving: Vec<_> = CONFIG.flows().filter(|at| cluster.serves(1, *at)).collect();
    cluster.nodes[0].plan.next_read(CallFault::Delay(500));
    let _first = leave(&cluster, 1);
    settle().await;
    assert_eq!(cluster.report(0).moving_in, arriving.len());
    cluster.nodes[0].plan.next_commit(CommitFault::DelayBefore(1500));
    let id_in = |at: &Partition| ExecutionId::from_parts(at.index, cluster.entropy.uuid());
    let calls: Vec<_> = arriving.iter().map(|at| create(&cluster, 0, id_in(at))).collect();
    cluster.join(|_| {}).await;
    let second = leave(&cluster, 0);
    for call in calls {
        assert_eq!(cluster.time(call).await.0.unwrap(), None);
    }
    cluster.time(second).await.0.unwrap().unwrap();
    assert_eq!(cluster.served()[0], 0);
}

#[tokio::test]
async fn a_task_that_goes_back_during_a_move_overwrites_no_intent() {
    let (cluster, quota) = (Cluster::of(2).await, QuotaPolicyId::from_uuid(uuid::Uuid::nil()));
    let taker = usize::from(cluster.serves(1, LimitId::Quota(quota).home(&CONFIG)));
    let (previous_owner, node) = (1 - taker, &cluster.nodes[1 - taker]);
    let (limited, labelled) = (cluster.id_at(previous_owner), cluster.id_at(taker));
    let policy_json = Some(format!(r#"{{"quota_policy_id":"{quota}"}}"#).into());
    let later = CreateExecution { delay_until: Some(START.plus(3_600_000)), ..node.create_args(labelled) };
    node.engine.create_quota_policy(CreateQuotaPolicy::new(quota)).await.unwrap();
    node.engine.create_execution(later).await.unwrap();
    node.engine.create_execution(CreateExecution { policy_json, ..node.create_args(limited) }).await.unwrap();

    // The claim and the intent become durable only once the move has begun. The claim's caller is gone by then.
    node.plan.next_commit(CommitFault::DelayBefore(500));
    drop(stalled(node, node.poll(1, 30_000)).await);
    let (engine, intent) = (cluster.engine(previous_owner), Defer::new(limited.home()).send(label(labelled, "kept")));
    let sent = spawn(async move { engine.router().submit(intent).await });
    settle().await;
    cluster.leave(previous_owner).await;
    sent.await.unwrap().unwrap();
    cluster.pass(1000).await;
    assert_eq!(node.label_of(labelled).await.as_deref(), Some("kept"));
    assert_eq!(cluster.nodes[taker].claim().await.claimed.lease_epoch.0, 2, "the task has gone back");
}

#[tokio::test]
async fn a_lease_and_a_wait_outlast_a_move() {
    let cluster = Cluster::of(3).await;
    let id = cluster.create(0, 1).await;
    let task = cluster.nodes[1].claim().await;
    let waits = [0, 1].map(|door| {
        let engine = cluster.engine(door);
        spawn(async move { engine.wait_terminal(id, Duration::from_secs(60)).await })
    });
    cluster.pass(3000).await;
    cluster.leave(1).await;
    cluster.complete(1, &task).await.unwrap();
    for wait in waits {
        assert_eq!(cluster.time(wait).await.0.unwrap(), Ok(Some(PublicState::Completed)));
    }
}

#[tokio::test]
async fn a_giver_whose_receiver_hangs_serves_again_after_a_second() {
    let cluster = Cluster::of(2).await;
    let id = cluster.id_at(1);
    cluster.nodes[0].backend.freeze();
    let _left = leave(&cluster, 1);
    settle().await;
    assert!(!cluster.serves(1, id.home()));
    let (failure, ms) = cluster.time(create(&cluster, 1, id)).await;
    assert_eq!((failure.unwrap(), ms), (None, 1000));
    // The receiver's late try names an epoch that no longer stands.
    cluster.nodes[0].backend.thaw();
    settle().await;
    assert!(cluster.serves(1, id.home()) && !cluster.serves(0, id.home()));
    cluster.pass(LEASE_MS).await;
    assert_eq!(cluster.served(), [ALL, 0]);
}

#[tokio::test]
async fn a_receiver_keeps_no_room_for_a_previous_owner_that_has_died() {
    let cluster = Cluster::of(2).await;
    // After a slow call, the receiver would wait longer for a consent than the previous owner's lease lasts.
    cluster.nodes[0].plan.next_commit(CommitFault::DelayBefore(2000));
    cluster.time(cluster.create(0, 0)).await;
    cluster.nodes[1].plan.next_commit(CommitFault::DelayBefore(2000));
    let _staged = create(&cluster, 1, cluster.id_at(1));
    settle().await;
    let _left = leave(&cluster, 1);
    cluster.pass(500).await;
    assert_eq!(cluster.report(0).moving_in, 1);
    cluster.kill(1).await;
    cluster.pass(LEASE_MS + LEASE_MS / 2).await;
    assert_eq!((cluster.served()[0], cluster.report(0).moving_in), (ALL, 0));
}

#[tokio::test]
async fn a_failed_consent_costs_a_slower_partition_of_the_move_no_commit() {
    let cluster = Cluster::of(2).await;
    cluster.nodes[1].plan.next_commit(CommitFault::DelayBefore(2000));
    let staged = create(&cluster, 1, cluster.id_at(1));
    settle().await;
    cluster.nodes[0].backend.freeze();
    let _left = leave(&cluster, 1);
    cluster.pass(1500).await;
    assert_eq!(cluster.report(1).moving_out, 1, "only the slow partition still waits");
    assert_eq!(cluster.time(staged).await.0.unwrap(), None);
}

#[tokio::test]
async fn a_move_that_fails_halfway_counts_each_partition_by_its_own_result() {
    let cluster = Cluster::of(2).await;
    let before = cluster.served()[0];
    cluster.nodes[1].plan.next_commit(CommitFault::DelayBefore(300));
    let _staged = create(&cluster, 1, cluster.id_at(1));
    settle().await;
    let _left = leave(&cluster, 1);
    cluster.pass(200).await;
    let moved = cluster.served()[0] - before;
    cluster.nodes[0].backend.freeze();
    // The commit ends, and the previous owner waits eight times its length.
    cluster.pass(100 + 8 * 300).await;
    assert_eq!(cluster.offered_to_leave(1).await, ["failed 1", &format!("moved {moved}")]);
}

#[tokio::test]
async fn the_last_node_leaves_without_waiting() {
    let cluster = Cluster::of(1).await;
    assert_eq!(cluster.time(leave(&cluster, 0)).await.1, 0);
    assert!(!cluster.report(0).is_ready);
    cluster.create(0, 0).await;
}
