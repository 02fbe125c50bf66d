//! Tests timeouts that take effect at the worker's next renewal. The fixture's lease lasts 9 s, and its grace 14 s.

use crate::fixture::{Fixture, cancellation, completion};
use leasehold_contract::{
    Controls, CreateQuotaPolicy, EngineResult, Executions, GiveBack, Leases, PollTasks, Quotas, RenewLease,
    TIMEOUTS_CAPABILITY, Task, Work,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{QuotaPolicyId, RequestId};
use leasehold_core::state::PublicState;

fn timeout(seconds: u64) -> String {
    format!(r#"{{"timeout_policy":{{"attempt_timeout_ms":{}}}}}"#, seconds * 1000)
}

async fn poll(node: &Fixture, request_id: Option<RequestId>) -> Option<Task> {
    let capabilities = CapabilitySet::parse_offered([TIMEOUTS_CAPABILITY]).unwrap();
    node.engine.poll_tasks(PollTasks { capabilities, request_id, ..node.poll(1, 0) }).await.unwrap().pop()
}

async fn running(policy: &str) -> (Fixture, Task) {
    let node = Fixture::new().await;
    node.create_under(policy).await;
    let task = poll(&node, None).await.unwrap();
    (node, task)
}

async fn renew(node: &Fixture, task: &Task) -> EngineResult<()> {
    let renewal = RenewLease {
        execution_id: task.claimed.execution_id,
        attempt_index: task.claimed.attempt_index,
        fence: task.claimed.fence().into(),
        lease_ttl_ms: 9000,
    };
    node.engine.renew_lease(renewal).await.map(drop)
}

async fn give_back(node: &Fixture, task: &Task, started: bool) -> EngineResult<()> {
    let mut args = GiveBack::new(task.claimed.execution_id, task.claimed.fence());
    args.started = started;
    node.engine.give_back(args).await.map(drop)
}

/// Renews once a second, as the worker of a hung handler does, until the attempt times out.
async fn seconds_until_timeout(node: &Fixture, task: &Task) -> u64 {
    for second in 0..100 {
        if let Err(error) = renew(node, task).await {
            assert_eq!(error.code(), "execution_not_active");
            return second;
        }
        node.pass(1).await;
    }
    panic!("the attempt never timed out");
}

#[tokio::test]
async fn a_dead_workers_task_runs_again_with_its_whole_timeout() {
    for seconds in [5, 9, 20] {
        let (node, lost) = running(&timeout(seconds)).await;
        node.pass(30).await;
        assert_eq!(renew(&node, &lost).await.unwrap_err().code(), "lease_expired");

        let task = poll(&node, None).await.unwrap();
        assert_eq!((task.retry_count, task.lease_reclaim_count), (0, 1));
        assert_eq!(seconds_until_timeout(&node, &task).await, seconds);
        assert_eq!(node.state_of_task(&task).await, PublicState::Expired);
    }
}

#[tokio::test]
async fn a_worker_that_has_not_opted_in_keeps_the_timer() {
    let (node, _) = running(&timeout(5)).await;
    node.pass(9).await;
    let task = node.claim().await;
    node.pass(5).await;
    assert_eq!(node.state_of_task(&task).await, PublicState::Expired);
}

#[tokio::test]
async fn a_late_renewal_times_out_and_uses_a_retry() {
    let (node, task) =
        running(r#"{"retry_policy":{"max_retries":1},"timeout_policy":{"attempt_timeout_ms":5000}}"#).await;
    node.pass(6).await;
    assert_eq!(node.state_of_task(&task).await, PublicState::Active);
    assert_eq!(renew(&node, &task).await.unwrap_err().code(), "execution_not_active");
    node.pass(1).await;
    assert_eq!(poll(&node, None).await.unwrap().retry_count, 1);
}

#[tokio::test]
async fn reports_that_a_proxy_has_held_up_past_the_limit_are_accepted() {
    let (node, unstarted) = running(&timeout(5)).await;
    node.pass(6).await;
    give_back(&node, &unstarted, false).await.unwrap();

    let task = poll(&node, None).await.unwrap();
    node.pass(6).await;
    assert_eq!(renew(&node, &unstarted).await.unwrap_err().code(), "stale_lease");
    assert_eq!(node.state_of_task(&task).await, PublicState::Active, "an earlier holder triggers nothing");
    give_back(&node, &task, true).await.unwrap();

    let task = poll(&node, None).await.unwrap();
    node.pass(6).await;
    node.engine.complete_execution(completion(&task)).await.unwrap();
    assert_eq!(node.state_of_task(&task).await, PublicState::Completed);
}

#[tokio::test]
async fn runs_between_delays_time_out_once_they_have_used_the_limit_and_the_allowance() {
    let (node, mut task) = running(&timeout(5)).await;
    for run in 1..=9 {
        node.pass(4).await;
        let until = node.engine.env().time.now().plus(1000);
        let delayed = node.engine.delay(&task.claimed.handle(BackendTag::Memory), until).await;
        assert_eq!(delayed.is_ok(), run < 9, "run {run}");

        node.pass(1).await;
        task = poll(&node, None).await.unwrap_or(task);
    }
    assert_eq!(node.state_of_task(&task).await, PublicState::Expired);
}

#[tokio::test]
async fn a_deadline_needs_no_call() {
    let (node, task) = running(r#"{"timeout_policy":{"attempt_timeout_ms":2000,"execution_deadline_ms":5000}}"#).await;
    node.pass(5).await;
    assert_eq!(node.state_of_task(&task).await, PublicState::Expired);
}

#[tokio::test]
async fn a_server_restart_defers_a_timeout_by_one_grace() {
    // The restart takes 20 s.
    for (seconds, left) in [(5, 14), (60, 40 + 14)] {
        let (mut node, task) = running(&timeout(seconds)).await;
        node.crash().await;
        assert_eq!(seconds_until_timeout(&node, &task).await, left);
    }
}

#[tokio::test]
async fn a_run_that_an_outage_has_interrupted_starts_over() {
    let (mut node, task) = running(&timeout(5)).await;
    node.crash().await;
    give_back(&node, &task, true).await.unwrap();
    let task = poll(&node, None).await.unwrap();
    assert_eq!(seconds_until_timeout(&node, &task).await, 5);
}

#[tokio::test]
async fn a_delay_that_is_reported_late_does_not_shorten_the_next_run() {
    for (seconds, held_up, has_outage) in [(5, 4, false), (5, 8, false), (5, 1, true), (23, 1, true)] {
        let (mut node, task) = running(&timeout(seconds)).await;
        node.pass(held_up).await;
        if has_outage {
            node.crash().await;
        }
        let until = node.engine.env().time.now().plus(1000);
        node.engine.delay(&task.claimed.handle(BackendTag::Memory), until).await.unwrap();

        node.pass(1).await;
        let task = poll(&node, None).await.unwrap();
        assert_eq!(seconds_until_timeout(&node, &task).await, seconds);
    }
}

#[tokio::test]
async fn a_lost_poll_response_costs_none_of_the_timeout() {
    let node = Fixture::new().await;
    node.create_under(&timeout(3)).await;
    let request_id = Some(RequestId::from_uuid(node.entropy.uuid()));
    let timeout_at = |task: &Task| task.terms.as_ref().unwrap().attempt_timeout_at.unwrap();
    let lost = poll(&node, request_id).await.unwrap();

    for delay_ms in [4000, 8000] {
        node.pass(4).await;
        let task = poll(&node, request_id).await.unwrap();
        assert_eq!(timeout_at(&task), timeout_at(&lost).plus(delay_ms));
    }

    give_back(&node, &lost, true).await.unwrap();
    let task = poll(&node, None).await.unwrap();
    assert_eq!(seconds_until_timeout(&node, &task).await, 3);
}

#[tokio::test]
async fn the_start_deadline_applies_until_a_handler_has_started() {
    let (node, mut task) = running(r#"{"start_within_ms":5000}"#).await;
    for (started, is_first) in [(false, true), (true, false), (false, false)] {
        give_back(&node, &task, started).await.unwrap();
        task = poll(&node, None).await.unwrap();
        assert_eq!(task.terms.as_ref().unwrap().first_start, is_first);
    }

    let (node, late) = running(r#"{"start_within_ms":5000}"#).await;
    node.pass(6).await;
    give_back(&node, &late, false).await.unwrap();
    assert!(poll(&node, None).await.is_none());
    node.pass(1).await;
    assert_eq!(node.state_of_task(&late).await, PublicState::Expired);
}

#[tokio::test]
async fn a_quota_slot_stays_taken_until_a_cancelled_or_timed_out_handler_has_returned() {
    for is_cancelled in [true, false] {
        let node = Fixture::new().await;
        let quota = QuotaPolicyId::from_uuid(uuid::Uuid::nil());
        let terms = CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(quota) };
        node.engine.create_quota_policy(terms).await.unwrap();
        let policy = format!(r#"{{"quota_policy_id":"{quota}","timeout_policy":{{"attempt_timeout_ms":2000}}}}"#);
        node.create_under(&policy).await;
        let task = poll(&node, None).await.unwrap();
        node.create_under(&policy).await;

        if is_cancelled {
            node.engine.cancel_execution(cancellation(task.claimed.execution_id)).await.unwrap();
        }
        node.pass(2).await;
        renew(&node, &task).await.unwrap_err();
        node.pass(2).await;
        assert!(poll(&node, None).await.is_none());

        give_back(&node, &task, true).await.unwrap();
        node.pass(1).await;
        assert!(poll(&node, None).await.is_some());
    }
}
