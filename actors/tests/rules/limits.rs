//! Admission when a node dies or a limit cannot be reached.

use crate::fixture::{Fixture, cancellation, settle, spawn};
use leasehold_contract::{
    Budgets, ClaimForWorker, CreateBudget, CreateExecution, CreateQuotaPolicy, Executions, Leases, QuotaStatus, Quotas,
    ReadQuotaPolicyLimits, Reads, ReportUsageAdmin, Work,
};
use leasehold_contract::{ExplainExecution, Looking, ResumeBudget, ResumeQuotaPolicy, StopBudget, StopQuotaPolicy};
use leasehold_core::command::limits::{Admitted, ApplyEffects, NEEDS_ADMISSION, TakeSlots};
use leasehold_core::command::{IssueGrantAndClaim, Operation};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{BudgetId, ExecutionId, LaneId, QuotaPolicyId};
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{AdmissionState, Effect, LimitId};
use leasehold_core::record::{RecordKey, RecordKind};
use leasehold_core::state::PublicState;
use leasehold_memory::CommitFault;

const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::nil());

/// Starts a node with a quota policy and so many executions under it.
async fn limited(count: usize) -> (Fixture, Partition, Vec<ExecutionId>) {
    let node = Fixture::new().await;
    let policy = CreateQuotaPolicy { max_requests_per_window: 100, ..CreateQuotaPolicy::new(QUOTA) };
    node.engine.create_quota_policy(policy).await.unwrap();
    let ids: Vec<_> = (0..count).map(|_| node.id()).collect();
    for id in &ids {
        let policy_json = Some(format!(r#"{{"quota_policy_id":"{QUOTA}"}}"#).into());
        node.engine
            .create_execution(CreateExecution { policy_json, priority: 1, ..node.create_args(*id) })
            .await
            .unwrap();
    }
    let home = LimitId::Quota(QUOTA).home(&node.engine.env().options.partitions);
    (node, home, ids)
}

async fn load(node: &Fixture) -> [u64; 2] {
    settle().await;
    node.engine.limits_settled().await;
    let read = node.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id: QUOTA }).await;
    let QuotaStatus { active, in_window, .. } = read.unwrap().policy.unwrap();
    [active, in_window]
}

fn seize(node: &Fixture, execution_id: ExecutionId) -> IssueGrantAndClaim {
    let (lease_id, attempt_id) = (node.entropy.uuid().into(), node.entropy.uuid().into());
    IssueGrantAndClaim { execution_id, lane_id: LaneId::new("lane"), lease_id, attempt_id, lease_duration_ms: 9000 }
}

#[tokio::test]
async fn a_slot_whose_claim_never_came_returns_and_its_ticket_is_void() {
    for crashes in [true, false] {
        let (mut node, home, ids) = limited(1).await;
        let take =
            TakeSlots { home, id: QUOTA, asks: vec![(ids[0], AdmissionState::default()); 2], ranks: None, key: None };
        assert_eq!(node.engine.router().submit(take).await.unwrap(), [Ok(Some(1)), Ok(Some(1))]);
        assert_eq!(load(&node).await, [1, 1]);
        let apply = |effect| ApplyEffects { home, effects: vec![effect] };
        if crashes {
            node.crash().await;
            node.pass(1).await;
        } else {
            node.engine.router().submit(apply(Effect::Doubt(QUOTA, ids[0]))).await.unwrap();
        }
        assert_eq!(load(&node).await, [0, 0]);
        let late = Admitted { execution_id: ids[0], ticket: Some(1), command: seize(&node, ids[0]).into_command() };
        assert_eq!(node.engine.router().submit(late).await, Err(NEEDS_ADMISSION));
        node.claim().await;
        node.engine.router().submit(apply(Effect::Release(QUOTA, ids[0], 1))).await.unwrap();
        assert_eq!(load(&node).await, [1, 1], "a late release leaves the slot of the next lease");
    }
}

#[tokio::test]
async fn one_intent_carries_the_ends_of_a_commit_and_outlives_its_node() {
    let (mut node, home, _) = limited(8).await;
    let tasks = node.engine.poll_tasks(node.poll(8, 1000)).await.unwrap();
    let handles: Vec<_> = tasks.iter().map(|task| task.claimed.handle(BackendTag::Memory)).collect();
    node.engine.router().routes().set(home, None);
    futures::future::try_join_all(handles.iter().map(|handle| node.engine.complete(handle, None))).await.unwrap();
    let intents = |node: &Fixture| {
        let (keys, _) = node.store.keys(Partition::flow(0));
        keys.iter().filter(|key| matches!(key, RecordKey::Named(key) if key.kind == RecordKind::Intent)).count()
    };
    assert_eq!((handles.len(), intents(&node)), (8, 1));
    node.crash().await;
    node.pass(2).await;
    assert_eq!(load(&node).await, [0, 8]);
    // Without another commit, the intent goes after a heartbeat.
    node.pass(4).await;
    assert_eq!(intents(&node), 0);
}

#[tokio::test]
async fn a_limit_that_does_not_answer_admits_nothing_and_holds_up_no_other_work() {
    let (node, home, ids) = limited(1).await;
    let (routes, behind) = (node.engine.router().routes(), node.create().await);
    let route = routes.get(home);
    routes.set(home, None);
    let refused = node.engine.issue_grant_and_claim(seize(&node, ids[0])).await.unwrap_err();
    assert_eq!((refused.code(), node.claim().await.claimed.execution_id), ("partition_unavailable", behind));
    routes.set(home, route);
    node.pass(1).await;
    assert_eq!(node.claim().await.claimed.execution_id, ids[0]);
}

#[tokio::test]
async fn a_claim_that_fails_after_its_admission_gives_slot_and_window_back() {
    let (node, _, ids) = limited(1).await;
    assert_eq!(load(&node).await, [0, 0]);
    // The cancellation overtakes the answer of the quota policy.
    node.plan.next_commit(CommitFault::DelayAfter(1000));
    let (engine, args) = (node.engine.clone(), seize(&node, ids[0]));
    let claimed = spawn(async move { engine.issue_grant_and_claim(args).await });
    settle().await;
    let read = node.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id: QUOTA }).await;
    assert_eq!(read.unwrap().policy.unwrap().active, 1);
    let engine = node.engine.clone();
    let args = cancellation(ids[0]);
    let cancelled = spawn(async move { engine.cancel_execution(args).await });
    settle().await;
    node.pass(1).await;
    cancelled.await.unwrap().unwrap();
    assert!(claimed.await.unwrap().is_err());
    assert_eq!(load(&node).await, [0, 0]);
}

#[tokio::test]
async fn a_budget_that_does_not_answer_admits_nothing_and_frees_no_waiter() {
    let (node, budget) = (Fixture::new().await, BudgetId::from_uuid(uuid::Uuid::nil()));
    let tokens = std::collections::BTreeMap::from([("tokens".to_owned(), 1)]);
    node.engine.create_budget(CreateBudget { hard_limits: tokens.clone(), ..CreateBudget::new(budget) }).await.unwrap();
    node.engine.report_usage_admin(ReportUsageAdmin::new(budget, tokens)).await.unwrap();
    let [waiter, newcomer] = [node.id(), node.id()];
    for id in [waiter, newcomer] {
        let policy_json = Some(format!(r#"{{"budget_ids":["{budget}"]}}"#).into());
        node.engine.create_execution(CreateExecution { policy_json, ..node.create_args(id) }).await.unwrap();
    }
    let refusal = async |id| node.engine.issue_grant_and_claim(seize(&node, id)).await.unwrap_err().code();
    assert_eq!(refusal(waiter).await, "execution_not_eligible");
    settle().await;
    node.engine.router().routes().set(LimitId::Budget(budget).home(&node.engine.env().options.partitions), None);
    assert_eq!(refusal(newcomer).await, "partition_unavailable");
    let poll = node.poll(1, 0);
    let args = ClaimForWorker {
        lane_id: LaneId::new("lane"),
        worker_id: poll.worker_id,
        worker_instance_id: poll.worker_instance_id,
        worker_capabilities: poll.capabilities,
        grant_ttl_ms: 5000,
    };
    assert_eq!(node.engine.claim_for_worker(args.clone()).await.unwrap_err().code(), "partition_unavailable");
    node.clock.advance(1);
    let unlimited = node.create().await;
    assert_eq!(node.engine.claim_for_worker(args).await.unwrap().unwrap().execution_id, unlimited);
    node.pass(10).await;
    assert_eq!(node.engine.read_execution_state(waiter).await, Ok(Some(PublicState::RateLimited)));
}

#[tokio::test]
async fn a_quota_that_stays_full_of_urgent_work_wakes_each_lower_priority_once_it_is_old() {
    let node = Fixture::with(|options| options.node_lease = std::time::Duration::from_secs(3600)).await;
    let policy = CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(QUOTA) };
    node.engine.create_quota_policy(policy).await.unwrap();
    for priority in [0, 3].into_iter().chain([5; 60]) {
        let policy_json = Some(format!(r#"{{"quota_policy_id":"{QUOTA}"}}"#).into());
        let args = CreateExecution { policy_json, priority, ..node.create_args(node.id()) };
        node.engine.create_execution(args).await.unwrap();
    }
    let waiting = async || {
        load(&node).await;
        let read = node.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id: QUOTA }).await;
        read.unwrap().policy.unwrap().waiting
    };
    let mut served = Vec::new();
    for number in 0..38 {
        if number == 20 {
            node.clock.advance(300_000);
        }
        let task = node.claim().await;
        // A second worker finds the quota full, so that all others wait.
        while waiting().await < 61 - number {
            assert_eq!(node.engine.poll_tasks(node.poll(64, 0)).await.unwrap().len(), 0);
        }
        node.engine.complete(&task.claimed.handle(BackendTag::Memory), None).await.unwrap();
        waiting().await;
        served.extend((task.priority < 5).then_some((number, task.priority)));
    }
    // A turn comes with every ninth waking, and a freed slot wakes more than one waiter.
    assert_eq!(served, [(22, 3), (27, 0)]);
}

#[tokio::test]
async fn a_stopped_limit_admits_nothing_until_it_is_resumed() {
    let ((node, _, _), budget) = (limited(0).await, BudgetId::from_uuid(uuid::Uuid::nil()));
    node.engine.create_budget(CreateBudget::new(budget)).await.unwrap();
    for word in ["budget", "quota"] {
        let (id, policy) = (node.id(), format!(r#"{{"budget_ids":["{budget}"],"quota_policy_id":"{QUOTA}"}}"#));
        let args = CreateExecution { policy_json: Some(policy.into()), ..node.create_args(id) };
        node.engine.create_execution(args).await.unwrap();
        if word == "budget" {
            node.engine.stop_budget(StopBudget::new(budget)).await.unwrap();
        } else {
            node.engine.stop_quota_policy(StopQuotaPolicy::new(QUOTA)).await.unwrap();
        }
        assert_eq!(node.engine.poll_tasks(node.poll(1, 0)).await.unwrap().len(), 0);
        node.pass(2).await;
        let explained = node.engine.explain_execution(ExplainExecution::new(id)).await.unwrap();
        let remedy = Some(format!("leasehold {word} resume {budget}"));
        assert_eq!((explained.state, &explained.blockers[0].command), (PublicState::RateLimited, &remedy));
        node.engine.resume_budget(ResumeBudget::new(budget)).await.unwrap();
        node.engine.resume_quota_policy(ResumeQuotaPolicy::new(QUOTA)).await.unwrap();
        assert_eq!(node.claim().await.claimed.execution_id, id);
    }
}

#[tokio::test]
async fn work_that_keeps_returning_to_a_rate_limit_starves_neither_new_work_nor_itself() {
    let node = Fixture::new().await;
    let policy =
        CreateQuotaPolicy { max_requests_per_window: 2, window_seconds: Some(4), ..CreateQuotaPolicy::new(QUOTA) };
    node.engine.create_quota_policy(policy).await.unwrap();
    let create = async || {
        let policy_json = Some(format!(r#"{{"quota_policy_id":"{QUOTA}"}}"#).into());
        let args = CreateExecution { policy_json, ..node.create_args(node.id()) };
        node.engine.create_execution(args).await.unwrap().execution_id()
    };
    let mut ids = Vec::new();
    let mut started = Vec::new();
    for second in 0..32 {
        if matches!(second, 0..4 | 10) {
            ids.push(create().await);
        }
        for task in node.engine.poll_tasks(node.poll(8, 0)).await.unwrap() {
            started.extend((second > 10).then_some(task.claimed.execution_id));
            node.engine.delay(&task.claimed.handle(BackendTag::Memory), node.engine.env().time.now()).await.unwrap();
        }
        node.pass(1).await;
    }
    assert!(ids.iter().all(|id| started.contains(id)), "{ids:?}, {started:?}");
}
