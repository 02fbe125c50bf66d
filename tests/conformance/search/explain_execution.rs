//! `explain_execution`: names all that keeps an execution from running.

use super::list_approvals::quorum;
use crate::case::Case;
use crate::flows::graph;
use leasehold_contract::{
    AdmissionBlock, Blocker, CancelWait, CreateBudget, CreateQuotaPolicy, ExplainExecution, HoldExecution,
    RegisterWorker, ReportUsageAdmin, SetLaneState,
};
use leasehold_core::ids::{ExecutionId, LaneId, WorkerId, WorkerInstanceId};
use leasehold_core::record::flow::CancellationPolicy;
use leasehold_core::state::{LaneState, TerminalOutcome};
use leasehold_core::suspension::ResumeCondition;
use leasehold_core::time::Rfc3339;
use leasehold_tests::harness::{INSTANCE, LANE, WORKER};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Expects exactly these causes, and a part of their details or commands.
async fn names(case: &Case, id: ExecutionId, causes: &str, part: &str) -> Vec<Blocker> {
    let blockers = case.engine.explain_execution(ExplainExecution::new(id)).await.unwrap().blockers;
    assert_eq!(blockers.iter().map(|one| one.cause.as_str()).collect::<Vec<_>>().join(" "), causes, "{blockers:?}");
    let text: String =
        blockers.iter().flat_map(|one| [one.detail.as_str(), one.command.as_deref().unwrap_or("")]).collect();
    assert!(text.contains(part), "{text}");
    blockers
}

async fn register(case: &Case, change: impl FnOnce(&mut RegisterWorker)) {
    let mut worker =
        RegisterWorker::new(WorkerId::new(WORKER), WorkerInstanceId::new(INSTANCE), vec![LaneId::new(LANE)]);
    change(&mut worker);
    case.engine.register_worker(worker).await.unwrap();
}

async fn hold(case: &Case, execution_id: ExecutionId) {
    case.engine.hold_execution(HoldExecution { execution_id, reason: Some("audit".into()) }).await.unwrap();
}

pub async fn its_own_state_is_named(case: &mut Case) {
    let overdue = case.overdue().await.execution.execution_id;
    register(case, |_| ()).await;
    names(case, overdue, "lease_expired", INSTANCE).await;
    names(case, case.revoked().await.execution.execution_id, "lease_revoked", "drained").await;
    names(case, case.leased().await.execution.execution_id, "", "").await;
    names(case, case.granted().await, "granted", WORKER).await;
    names(case, case.retrying().await.execution.execution_id, "retry_backoff", "broken pipe").await;
    names(case, case.blocked(AdmissionBlock::WaitingForQuota).await, "blocked", "/unblock").await;
    let id = case.delayed(500).await;
    let delay = names(case, id, "delayed", &format!("leasehold promote {} --now", id.plain())).await.remove(0);
    assert_eq!((delay.owner.as_str(), delay.changes_at), ("engine", Some(Rfc3339(case.now().plus(500)))));
    hold(case, id).await;
    names(case, id, "held delayed", "audit").await;
    names(case, case.waiting_for_signal().await.id, "signal_missing", "1 more signal at a").await;
    names(case, case.suspended_on(&["a"], ResumeCondition::OperatorOnly).await.id, "paused", "leasehold resume").await;
    let nap = (ResumeCondition::TimeoutOnly, Some(case.now().plus(9000)));
    names(
        case,
        case.suspended(|args| (args.resume_condition, args.timeout_at) = nap).await.id,
        "sleeping",
        "on timeout",
    )
    .await;
    let id = quorum(case, 0, Some(100)).await.id;
    names(case, id, "approval_missing", "2 more votes at ann, ben").await;
    case.advance(100);
    case.engine.expire_suspension(id).await.unwrap();
    names(case, id, "needs_review", "escalated").await;
    for (outcome, cause, part) in [
        (TerminalOutcome::Success, "", ""),
        (TerminalOutcome::Failed, "failed", "broken pipe"),
        (TerminalOutcome::Cancelled, "cancelled", "no longer wanted"),
        (TerminalOutcome::Expired, "expired", "leasehold replay"),
    ] {
        names(case, case.ended(outcome).await.execution.execution_id, cause, part).await;
    }
    let id = case.created_under(r#"{"max_replay_count": 0}"#).await;
    graph::fail(case, id).await;
    assert_eq!(names(case, id, "failed replays_exhausted", "submit a new execution").await[0].command, None);
    case.code(case.engine.explain_execution(ExplainExecution::new(case.id())).await, "execution_not_found");
}

pub async fn dependencies_are_named_with_the_hold_beneath_them(case: &mut Case) {
    register(case, |_| ()).await;
    let join = graph::join(case, graph::all_of(), 2).await;
    graph::succeed(case, join.upstreams[0]).await;
    names(case, join.child, "dependency_open", &format!("leasehold explain {}", join.upstreams[1].plain())).await;
    hold(case, join.child).await;
    names(case, join.child, "dependency_open held", "audit").await;
    let staged = graph::stage(case, join.flow, graph::member(case, join.flow).await, join.child).await;
    names(case, join.child, "dependency_open flow_incomplete held", "not applied").await;
    graph::apply(case, &staged).await;
    graph::fail(case, join.upstreams[1]).await;
    names(case, join.child, "dependency_failed held", &format!("broken pipeleasehold flow replay {}", join.flow)).await;
    let cancel = graph::cancelling(join.flow, CancellationPolicy::CancelAll);
    case.engine.cancel_flow(cancel, CancelWait::NoWait).await.unwrap();
    names(case, join.child, "dependency_failed dependency_failed flow_cancelled", "cannot be replayed").await;
}

pub async fn its_lane_and_its_workers_are_named(case: &mut Case) {
    let id = case.created_under(r#"{"routing_requirements": {"required_capabilities": ["gpu", "eu"]}}"#).await;
    names(case, id, "no_worker", "handles send and offers eu,gpu").await;
    case.leased().await;
    for (offered, kind, slots, resting, cause, part) in [
        ("arm", "send", 2, false, "capability_missing", "lacks gpu"),
        ("gpu", "print", 2, false, "no_worker_for_kind", "handler for send"),
        ("gpu", "send", 2, true, "workers_draining", "leasehold workers --lane=mail"),
        ("gpu", "send", 1, false, "workers_busy", "free slot"),
        ("gpu", "send", 2, false, "queued", "priority 0"),
    ] {
        let traits = (vec!["eu".into(), offered.into()], vec![kind.into()], Some(slots), resting);
        register(case, |one| (one.capabilities, one.kinds, one.slots, one.resting) = traits).await;
        names(case, id, cause, part).await;
    }
    for (state, cause) in
        [(LaneState::Paused, "lane_paused"), (LaneState::Disabled, "lane_disabled"), (LaneState::Draining, "queued")]
    {
        case.engine.set_lane_state(SetLaneState::new(LaneId::new(LANE), state)).await.unwrap();
        names(case, id, cause, LANE).await;
    }
}

pub async fn its_limits_are_named_before_any_worker_has_tried(case: &mut Case) {
    register(case, |_| ()).await;
    let under = |policy: Value| case.created(move |create| create.policy_json = Some(policy.to_string().into()));
    let quota = CreateQuotaPolicy {
        max_concurrent: 1,
        max_requests_per_window: 1,
        ..CreateQuotaPolicy::new(case.id().uuid().into())
    };
    let policy = json!({"quota_policy_id": quota.quota_policy_id});
    case.engine.create_quota_policy(quota).await.unwrap();
    under(policy.clone()).await;
    assert_eq!(case.engine.poll_tasks(case.poll()).await.unwrap().len(), 1);
    let blockers = names(case, under(policy).await, "concurrency_limit rate_limit", "--max-concurrent 2").await;
    assert_eq!(blockers[1].changes_at, Some(Rfc3339(case.now().plus(60_000))));
    let (budget, tokens) = (case.id().uuid().into(), BTreeMap::from([("tokens".to_owned(), 5)]));
    case.engine.create_budget(CreateBudget { hard_limits: tokens.clone(), ..CreateBudget::new(budget) }).await.unwrap();
    let id = under(json!({"budget_ids": [budget]})).await;
    names(case, id, "queued", "").await;
    case.engine.report_usage_admin(ReportUsageAdmin::new(budget, tokens)).await.unwrap();
    names(case, id, "budget_spent", "tokens: usage is at 5 of 5").await;
}

crate::suite::cases! {
    codes [execution_not_found]
    its_own_state_is_named
    dependencies_are_named_with_the_hold_beneath_them
    its_lane_and_its_workers_are_named
    its_limits_are_named_before_any_worker_has_tried
}
