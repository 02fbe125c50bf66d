//! One execution has one holder, and one slot of its quota has one handler.

use crate::fixture::{Fixture, cancellation, completion, settle, spawn};
use futures::TryStreamExt;
use leasehold_contract::{
    AppendFrame, ClaimPolicy, Controls, CreateExecution, CreateQuotaPolicy, Executions, FollowExecution, FollowItem,
    Frame, GiveBack, Leases, PollTasks, Quotas, ReadQuotaPolicyLimits, Streams, Task, Work,
};
use leasehold_core::command::SettleDelivery;
use leasehold_core::handle::{BackendTag, HandleKind};
use leasehold_core::ids::{QuotaPolicyId, RequestId, WorkerInstanceId};
use leasehold_memory::CommitFault;

const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::nil());

pub fn keyed(node: &Fixture) -> PollTasks {
    PollTasks {
        request_id: Some(RequestId::from_uuid(uuid::Uuid::max())),
        lease_ttl_ms: 60_000,
        ..node.poll(1, 30_000)
    }
}

/// Polls as another worker, without waiting.
pub async fn other(node: &Fixture) -> Vec<Task> {
    settle().await;
    let worker_instance_id = WorkerInstanceId::new("worker-2");
    node.engine.poll_tasks(PollTasks { worker_instance_id, ..node.poll(1, 0) }).await.unwrap()
}

/// Starts a poll that waits for work. It takes no task until it is polled again, and hangs up when it is dropped.
pub async fn stalled(node: &Fixture, poll: PollTasks) -> impl Sized {
    let mut polled = node.engine.poll_tasks(poll);
    tokio::select! {
        biased;
        tasks = &mut polled => panic!("{tasks:?}"),
        () = settle() => polled,
    }
}

#[tokio::test]
async fn a_poll_that_is_repeated_during_a_late_commit_leaves_one_holder() {
    for fault in [CommitFault::DelayAfter(700), CommitFault::DelayBefore(700)] {
        let node = Fixture::new().await;
        node.create().await;
        node.plan.next_commit(fault);
        let poll = || {
            let (engine, poll) = (node.engine.clone(), keyed(&node));
            spawn(async move { engine.poll_tasks(poll).await })
        };
        let first = poll();
        settle().await;
        first.abort();
        let repeat = poll();
        settle().await;
        node.clock.advance(700);
        let task = repeat.await.unwrap().unwrap().remove(0);
        node.pass(1).await;
        assert_eq!((other(&node).await.len(), task.claimed.kind), (0, HandleKind::Fresh), "{fault:?}");
        node.engine.complete_execution(completion(&task)).await.unwrap();
    }
}

#[tokio::test]
async fn a_claim_that_hangs_up_after_its_repeat_gives_nothing_back_even_to_the_next_owner() {
    let mut node = Fixture::new().await;
    let PollTasks { lanes, worker_id, worker_instance_id, capabilities, request_id, .. } = keyed(&node);
    let first = stalled(&node, keyed(&node)).await;
    let execution_id = node.create().await;
    let policy = ClaimPolicy { worker_id, worker_instance_id, lease_ttl_ms: 60_000, max_wait_ms: None, request_id };
    let handle = node.engine.claim(&lanes[0], &capabilities, &policy).await.unwrap().unwrap();
    let fence = node.engine.poll_tasks(keyed(&node)).await.unwrap()[0].claimed.fence();
    drop(first);
    node.pass(1).await;
    assert_eq!(other(&node).await.len(), 0);
    node.crash().await;
    let late = SettleDelivery { execution_id, fence, is_delivered: false };
    assert_eq!(node.engine.router().submit(late).await, Ok(false));
    node.engine.complete(&handle, None).await.unwrap();
}

async fn limited(rate: u64, count: usize, more: &str) -> Fixture {
    let node = Fixture::new().await;
    let policy =
        CreateQuotaPolicy { max_concurrent: 1, max_requests_per_window: rate, ..CreateQuotaPolicy::new(QUOTA) };
    node.engine.create_quota_policy(policy).await.unwrap();
    for _ in 0..count {
        create(&node, more).await;
    }
    node
}

async fn create(node: &Fixture, more: &str) {
    let policy_json = Some(format!(r#"{{"quota_policy_id":"{QUOTA}"{more}}}"#).into());
    node.engine.create_execution(CreateExecution { policy_json, ..node.create_args(node.id()) }).await.unwrap();
}

/// Returns the slots in use and the admissions within the window.
async fn load(node: &Fixture) -> [u64; 2] {
    settle().await;
    node.engine.limits_settled().await;
    let read = node.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id: QUOTA }).await;
    read.unwrap().policy.map(|policy| [policy.active, policy.in_window]).unwrap()
}

#[tokio::test]
async fn a_task_that_nobody_took_stays_fresh_and_returns_its_slot_and_its_rate() {
    let node = limited(1, 0, "").await;
    let first = stalled(&node, node.poll(1, 30_000)).await;
    create(&node, "").await;
    assert_eq!(load(&node).await, [1, 1]);
    drop(first);
    assert_eq!(load(&node).await, [0, 0]);
    let claimed = node.claim().await.claimed;
    assert_eq!((claimed.kind, claimed.attempt_index.0, claimed.lease_epoch.0), (HandleKind::Fresh, 0, 2));
    assert_eq!(load(&node).await, [1, 1]);
}

#[tokio::test]
async fn a_cancel_keeps_the_slot_until_the_handler_has_returned() {
    for renews in [true, false] {
        let node = limited(0, 2, "").await;
        let task = node.claim().await;
        node.engine.cancel_execution(cancellation(task.claimed.execution_id)).await.unwrap();
        assert_eq!((load(&node).await[0], other(&node).await.len()), (1, 0));
        let handle = task.claimed.handle(BackendTag::Memory);
        let told = if renews {
            node.engine.renew(&handle).await.err()
        } else {
            node.engine.complete(&handle, None).await.err()
        };
        assert_eq!(told.unwrap().code(), "execution_not_active");
        if renews {
            assert_eq!((load(&node).await[0], other(&node).await.len()), (1, 0));
            node.engine.give_back(GiveBack::new(task.claimed.execution_id, task.claimed.fence())).await.unwrap();
        }
        assert_eq!((load(&node).await[0], other(&node).await.len()), (0, 1));
    }
}

#[tokio::test]
async fn a_timeout_keeps_the_slot_through_audits_and_a_crash_until_the_lease_would_lapse() {
    let mut node = limited(0, 2, r#","timeout_policy":{"attempt_timeout_ms":1000}"#).await;
    let task = node.engine.poll_tasks(keyed(&node)).await.unwrap().remove(0);
    node.pass(2).await;
    let ended = node.engine.wait_terminal(task.claimed.execution_id, std::time::Duration::ZERO).await;
    assert!(ended.unwrap().is_some());
    node.crash().await;
    node.pass(37).await;
    assert_eq!((load(&node).await[0], other(&node).await.len()), (1, 0));
    node.pass(1).await;
    assert_eq!((load(&node).await[0], other(&node).await.len()), (0, 1));
}

#[tokio::test]
async fn a_timeout_keeps_the_slot_and_the_retry_until_the_worker_gives_the_lease_back() {
    let policy = r#","timeout_policy":{"attempt_timeout_ms":1000},"retry_policy":{"max_retries":1}"#;
    let node = limited(0, 2, policy).await;
    let claimed = node.claim().await.claimed;
    node.pass(4).await;
    let renewal = node.engine.renew(&claimed.handle(BackendTag::Memory)).await;
    assert_eq!(renewal.unwrap_err().code(), "execution_not_active");
    assert_eq!((load(&node).await[0], other(&node).await.len()), (1, 0));
    node.engine.give_back(GiveBack::new(claimed.execution_id, claimed.fence())).await.unwrap();
    assert_eq!((load(&node).await[0], other(&node).await.len()), (0, 1));
}

#[tokio::test]
async fn a_follower_gets_a_marker_before_the_output_of_a_run_from_the_top() {
    let node = Fixture::new().await;
    let id = node.create().await;
    let feed = spawn(node.engine.follow_execution(FollowExecution::new(id)).await.unwrap().try_collect::<Vec<_>>());
    let write = async |text| {
        let task = node.claim().await;
        node.engine.append_frame(AppendFrame::new(id, task.claimed.fence(), [Frame::new(text)])).await.unwrap();
        settle().await;
        task
    };
    let handle = write("The total is 4").await.claimed.handle(BackendTag::Memory);
    node.engine.delay(&handle, node.engine.env().time.now()).await.unwrap();
    node.pass(1).await;
    node.engine.complete_execution(completion(&write("The total is 42.").await)).await.unwrap();
    let seen = feed.await.unwrap().unwrap().into_iter().filter_map(|followed| match followed.item {
        FollowItem::Frame(frame) => Some(String::from_utf8_lossy(frame.payload.as_ref()).into_owned()),
        FollowItem::Closed { reason, .. } => Some(reason.as_str().to_owned()),
        _ => None,
    });
    assert_eq!(seen.collect::<Vec<_>>(), ["The total is 4", "reclaimed", "The total is 42.", "attempt_success"]);
}
