//! Tests the grace of leases after an outage. The fixture's lease of 9 s gets one of 14 s.

use crate::fixture::{Fixture, cancellation, completion, settle, spawn};
use crate::steps;
use leasehold_contract::{
    Controls, CreateExecution, CreateQuotaPolicy, Executions, GiveBack, Leases, Quotas, Reads, RenewLease, Streams,
    Task, Work,
};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::state::PublicState;
use leasehold_memory::CommitFault;

const TIMEOUT: &str = r#"{"timeout_policy":{"attempt_timeout_ms":5000}}"#;
const AT_MOST_ONCE: &str = r#"{"max_reclaim_count":0}"#;

#[derive(Clone, Copy, Debug)]
enum Outage {
    Crash,
    SilentStore,
    LateCommit,
    FullDisk,
}

impl Fixture {
    pub async fn create_under(&self, policy: &str) {
        let create = CreateExecution { policy_json: Some(policy.to_owned().into()), ..self.create_args(self.id()) };
        self.engine.create_execution(create).await.unwrap();
    }

    async fn run_under(&self, policy: &str) -> Task {
        self.create_under(policy).await;
        self.claim().await
    }

    /// Stores nothing for three minutes.
    async fn suffer(&mut self, outage: Outage) {
        match outage {
            Outage::Crash => {
                self.backend.crash();
                self.clock.advance(160_000);
                return self.crash().await;
            }
            Outage::SilentStore => self.backend.wire().stall(std::time::Duration::from_mins(3)),
            Outage::LateCommit => self.plan.next_commit(CommitFault::DelayBefore(180_000)),
            Outage::FullDisk => (0..10_000).for_each(|_| self.plan.next_commit(CommitFault::Full)),
        }
        let engine = self.engine.clone();
        let other = CreateExecution { lane_id: "other".parse().unwrap(), ..self.create_args(self.id()) };
        spawn(async move { engine.create_execution(other).await });
        settle().await;
        self.pass(180).await;
        self.plan.calm();
    }

    async fn offered(&self) -> Option<Task> {
        self.engine.poll_tasks(self.poll(1, 0)).await.unwrap().pop()
    }

    pub async fn state_of_task(&self, task: &Task) -> PublicState {
        self.engine.read_execution_state(task.claimed.execution_id).await.unwrap().unwrap()
    }
}

#[tokio::test]
async fn a_result_is_accepted_after_any_outage() {
    for outage in [Outage::Crash, Outage::SilentStore, Outage::LateCommit, Outage::FullDisk] {
        let mut node = Fixture::new().await;
        let mut tasks = Vec::new();
        for policy in ["{}", TIMEOUT, AT_MOST_ONCE, r#"{"timeout_policy":{"execution_deadline_ms":7000}}"#] {
            tasks.push(node.run_under(policy).await);
        }
        node.suffer(outage).await;
        node.pass(9).await;
        assert!(node.offered().await.is_none(), "{outage:?}");
        for task in &tasks {
            node.engine
                .complete_execution(completion(task))
                .await
                .unwrap_or_else(|error| panic!("{outage:?}: {error}"));
            assert_eq!(node.state_of_task(task).await, PublicState::Completed);
        }
    }
}

#[tokio::test]
async fn a_dead_workers_task_returns_after_the_grace_without_a_reclaim_or_a_timeout() {
    let mut node = Fixture::new().await;
    node.run_under(r#"{"max_reclaim_count":1,"timeout_policy":{"attempt_timeout_ms":60000}}"#).await;
    node.pass(9).await;
    let lost = node.offered().await.unwrap();
    assert_eq!(lost.lease_reclaim_count, 1);
    node.suffer(Outage::Crash).await;
    node.pass(13).await;
    assert!(node.offered().await.is_none());
    node.pass(1).await;
    let unstarted = node.offered().await.unwrap().claimed;
    node.engine.give_back(GiveBack::new(unstarted.execution_id, unstarted.fence())).await.unwrap();
    assert_eq!(node.offered().await.unwrap().lease_reclaim_count, 1);
    assert_eq!(node.engine.complete_execution(completion(&lost)).await.unwrap_err().code(), "stale_lease");
    node.pass(9).await;
    assert!(node.offered().await.is_none());
    assert_eq!(node.state_of_task(&lost).await, PublicState::Failed, "the next lapse is its own");
}

#[tokio::test]
async fn at_most_once_holds_through_an_outage() {
    let mut node = Fixture::new().await;
    let task = node.run_under(AT_MOST_ONCE).await;
    node.suffer(Outage::Crash).await;
    node.pass(14).await;
    assert!(node.offered().await.is_none());
    assert_eq!(node.state_of_task(&task).await, PublicState::Failed);
}

#[tokio::test]
async fn renewals_do_not_put_off_a_timeout_beyond_the_grace() {
    let mut node = Fixture::new().await;
    let task = node.run_under(TIMEOUT).await;
    node.suffer(Outage::Crash).await;
    let renew = RenewLease {
        execution_id: task.claimed.execution_id,
        attempt_index: task.claimed.attempt_index,
        fence: task.claimed.fence().into(),
        lease_ttl_ms: 9000,
    };
    for _ in 0..7 {
        node.engine.renew_lease(renew.clone()).await.unwrap();
        node.pass(2).await;
    }
    assert_eq!(node.state_of_task(&task).await, PublicState::Expired);
}

#[tokio::test]
async fn a_handler_that_is_given_back_times_out_only_if_it_ran_too_long() {
    for (timeout_ms, state) in [(5000, PublicState::Expired), (60_000, PublicState::Resumable)] {
        let mut node = Fixture::new().await;
        let task = node.run_under(&format!(r#"{{"timeout_policy":{{"attempt_timeout_ms":{timeout_ms}}}}}"#)).await;
        node.suffer(Outage::Crash).await;
        let mut args = GiveBack::new(task.claimed.execution_id, task.claimed.fence());
        args.started = true;
        assert_eq!(node.engine.give_back(args).await.unwrap().public_state, state);
    }
}

#[tokio::test]
async fn repeated_takeovers_give_three_graces_and_revive_nothing() {
    let mut node = Fixture::new().await;
    let task = node.run_under("{}").await;
    for _ in 0..3 {
        node.crash().await;
        node.pass(1).await;
        assert!(node.offered().await.is_none());
    }
    for _ in 0..2 {
        node.crash().await;
        assert_eq!(node.engine.complete_execution(completion(&task)).await.unwrap_err().code(), "lease_expired");
    }
    assert!(node.offered().await.is_some());
}

#[tokio::test]
async fn a_lingering_lease_still_stores_its_step() {
    for (seconds, is_stored) in [(34, true), (36, false)] {
        let mut node = Fixture::new().await;
        let id = node.create().await;
        let task = steps::claim(&node).await;
        node.engine.write_steps(steps::write(&task, 0, steps::result(1), None)).await.unwrap();
        node.engine.cancel_execution(cancellation(id)).await.unwrap();
        node.suffer(Outage::Crash).await;
        node.pass(seconds).await;
        let mut write = steps::write(&task, 1, steps::result(1), None);
        write.linger_ms = Some(9000);
        assert_eq!(node.engine.write_steps(write).await.is_ok(), is_stored);
    }
}

#[tokio::test]
async fn a_kept_slot_stays_kept() {
    let mut node = Fixture::new().await;
    let quota = QuotaPolicyId::from_uuid(uuid::Uuid::nil());
    let terms = CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(quota) };
    node.engine.create_quota_policy(terms).await.unwrap();
    let policy = format!(r#"{{"quota_policy_id":"{quota}"}}"#);
    let task = node.run_under(&policy).await;
    node.create_under(&policy).await;
    node.engine.cancel_execution(cancellation(task.claimed.execution_id)).await.unwrap();
    node.suffer(Outage::Crash).await;
    node.pass(34).await;
    assert!(node.offered().await.is_none());
    node.pass(2).await;
    assert!(node.offered().await.is_some());
}
