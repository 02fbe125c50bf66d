//! Counts, lists and changes work that waits for a limit or a hold.

use crate::fixture::{Fixture, cancellation, settle, spawn};
use crate::order::{QUOTA, an_hour, create, job, limited};
use leasehold_contract::{
    Budgets, ChangePriority, Controls, CreateBudget, CreateExecution, CreateQuotaPolicy, DescribeLane, Executions,
    ExplainExecution, HoldExecution, Looking, Operator, Quotas, ReadLaneDemand, ReportUsageAdmin, RescheduleExecution,
    SearchExecutions, SetLaneState, Stats, SuspendArgs, Suspension, Work,
};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{BudgetId, ExecutionId, LaneId};
use leasehold_core::record::SuspensionReason;
use leasehold_core::state::{LaneState, PublicState};
use leasehold_core::suspension::{ResumeCondition, WaitpointBinding};
use serde_json::json;
use std::collections::BTreeMap;

fn name() -> LaneId {
    LaneId::new("lane")
}

fn at_once(max_concurrent: u64) -> CreateQuotaPolicy {
    CreateQuotaPolicy { max_concurrent, ..CreateQuotaPolicy::new(QUOTA) }
}

/// Returns ten executions under a quota, oldest first. A poll has asked for so many of them.
async fn backlog(quota: CreateQuotaPolicy, credits: u32) -> (Fixture, Vec<ExecutionId>) {
    let node = Fixture::with(|options| options.partitions.num_flow_partitions = 10).await;
    node.engine.create_quota_policy(quota).await.unwrap();
    let jobs: Vec<_> = (0..10).map(|at| limited(job(&node, at, 0))).collect();
    let ids = jobs.iter().map(|job| job.execution_id).collect();
    create(&node, jobs).await;
    node.engine.poll_tasks(node.poll(credits, 0)).await.unwrap();
    settle().await;
    node.engine.limits_settled().await;
    (node, ids)
}

async fn hold(node: &Fixture, execution_id: ExecutionId) {
    node.engine.hold_execution(HoldExecution { execution_id, reason: None }).await.unwrap();
}

#[tokio::test]
async fn a_drain_counts_all_open_work_and_a_wait_ends_with_the_last() {
    let (node, ids) = backlog(at_once(1), 10).await;
    let change = node.engine.set_lane_state(SetLaneState::new(name(), LaneState::Draining)).await.unwrap();
    assert_eq!(change.open, Some(10));
    assert!(change.effect.contains("0 ready; 10 open: ") && change.effect.contains("9 rate_limited"), "{change:?}");
    hold(&node, ids[9]).await;
    let lane = node.engine.describe_lane(DescribeLane::new(name(), None)).await.unwrap();
    assert_eq!((lane.ready, lane.open, lane.held, lane.states[&PublicState::RateLimited]), (0, Some(10), 1, 8));
    let engine = node.engine.clone();
    let waited = spawn(async move { engine.describe_lane(DescribeLane::new(name(), Some(20_000))).await });
    for id in ids.into_iter().rev() {
        node.pass(1).await;
        assert!(!waited.is_finished());
        node.engine.cancel_execution(cancellation(id)).await.unwrap();
    }
    node.pass(1).await;
    assert!(waited.is_finished());
    assert_eq!(waited.await.unwrap().unwrap().open, Some(0));
}

#[tokio::test]
async fn a_search_lists_the_work_of_a_limit_the_holders_of_its_slots_and_held_work() {
    let (node, ids) = backlog(at_once(3), 10).await;
    let (budget, plain) = (BudgetId::from_uuid(node.entropy.uuid()), node.create().await);
    node.engine.create_budget(CreateBudget::new(budget)).await.unwrap();
    let policy_json = Some(json!({"budget_ids": [budget]}).to_string().into());
    let paid = CreateExecution { policy_json, ..job(&node, 0, 0) };
    create(&node, [paid.clone()]).await;
    for id in [ids[4], ids[5], ids[6], plain] {
        hold(&node, id).await;
    }
    for (filter, expected) in [
        (json!({"quota": QUOTA}), ids.clone()),
        (json!({"quota": QUOTA, "state": "rate_limited"}), [&ids[3..4], &ids[7..]].concat()),
        (json!({"slot_of": QUOTA}), ids[..3].to_vec()),
        (json!({"slot_of": QUOTA, "lane": "other"}), Vec::new()),
        (json!({"budget": budget}), vec![paid.execution_id]),
        (json!({"held": true}), [&ids[4..7], &[plain]].concat()),
        (json!({"held": true, "quota": QUOTA}), ids[4..7].to_vec()),
    ] {
        let (mut args, mut found) = (serde_json::from_value::<SearchExecutions>(filter.clone()).unwrap(), Vec::new());
        args.limit = Some(2);
        loop {
            let page = node.engine.search_executions(args.clone()).await.unwrap();
            assert!(page.items.len() <= 2);
            found.extend(page.items.iter().map(|item| item.execution_id));
            let Some(next) = page.next else { break };
            args.cursor = Some(next);
        }
        found.reverse();
        assert_eq!(found, expected, "{filter}");
    }
}

#[tokio::test]
async fn an_explanation_counts_the_waiters_ahead_in_its_time_and_its_advice() {
    for (quota, waiter, ahead, hours, advice) in [
        (an_hour(1), 1, 0, Some(1), "window 2"),
        (an_hour(1), 9, 8, Some(9), "window 10"),
        (an_hour(3), 9, 6, Some(3), "window 10"),
        (at_once(1), 9, 8, None, "concurrent 10"),
    ] {
        let (node, ids) = backlog(quota, 10).await;
        let blocker =
            node.engine.explain_execution(ExplainExecution::new(ids[waiter])).await.unwrap().blockers.remove(0);
        let at = hours.map(|hours| node.engine.env().time.now().plus(hours * 3_600_000));
        assert_eq!((blocker.ahead, blocker.changes_at.map(|at| at.0)), (Some(ahead), at));
        assert!(
            blocker.detail.ends_with(" ahead") && blocker.command.as_ref().unwrap().ends_with(advice),
            "{blocker:?}"
        );
    }
}

#[tokio::test]
async fn held_and_suspended_work_takes_a_priority() {
    let node = Fixture::new().await;
    let (suspended, handle) = (node.create().await, node.claim().await.claimed.handle(BackendTag::Memory));
    let waitpoint = WaitpointBinding::Fresh { waitpoint_id: node.entropy.uuid().into(), waitpoint_key: "a".into() };
    let (reason, now) = (SuspensionReason::WaitingForSignal, node.engine.env().time.now());
    let suspend = SuspendArgs::new(node.entropy.uuid().into(), waitpoint, ResumeCondition::OperatorOnly, reason, now);
    node.engine.suspend(&handle, suspend).await.unwrap();
    let held = node.create().await;
    hold(&node, held).await;
    for (execution_id, state) in [(suspended, "suspended"), (held, "waiting")] {
        node.engine.change_priority(ChangePriority { execution_id, new_priority: 7 }).await.unwrap();
        let filter = serde_json::from_value(json!({"state": state})).unwrap();
        assert_eq!(node.engine.search_executions(filter).await.unwrap().items[0].priority, 7);
    }
    assert!(node.engine.poll_tasks(node.poll(2, 0)).await.unwrap().is_empty());
}

#[tokio::test]
async fn a_waiter_that_is_rescheduled_leaves_its_quota_until_its_time() {
    let (node, ids) = backlog(at_once(1), 10).await;
    let later = Some(node.engine.env().time.now().plus(5000));
    for (execution_id, delay_until, state) in
        [(ids[1], later, PublicState::Delayed), (ids[2], None, PublicState::RateLimited)]
    {
        let moved = node.engine.reschedule_execution(RescheduleExecution { execution_id, delay_until }).await.unwrap();
        assert_eq!(moved.public_state, state);
    }
    settle().await;
    let last = node.engine.explain_execution(ExplainExecution::new(ids[9])).await.unwrap();
    assert_eq!(last.blockers[0].ahead, Some(7));
}

#[tokio::test]
async fn demand_leaves_out_what_a_quota_a_budget_or_a_pause_keeps_from_workers() {
    let (node, _) = backlog(at_once(3), 1).await;
    let demand = async || {
        let lane = node.engine.read_lane_demand(ReadLaneDemand::new(name())).await.unwrap();
        [lane.running, lane.waiting, lane.blocked, lane.demand]
    };
    assert_eq!(demand().await, [1, 9, 7, 3]);
    let (budget, tokens) = (BudgetId::from_uuid(node.entropy.uuid()), BTreeMap::from([("tokens".to_owned(), 1)]));
    node.engine.create_budget(CreateBudget { hard_limits: tokens.clone(), ..CreateBudget::new(budget) }).await.unwrap();
    let policy_json = Some(json!({"budget_ids": [budget]}).to_string().into());
    create(&node, [CreateExecution { policy_json, ..job(&node, 0, 0) }, job(&node, 1, 0)]).await;
    assert_eq!(demand().await, [1, 11, 7, 5]);
    node.engine.stop_budget(leasehold_contract::StopBudget::new(budget)).await.unwrap();
    assert_eq!(demand().await, [1, 11, 8, 4]);
    node.engine.resume_budget(leasehold_contract::ResumeBudget::new(budget)).await.unwrap();
    node.engine.report_usage_admin(ReportUsageAdmin::new(budget, tokens)).await.unwrap();
    assert_eq!(demand().await, [1, 11, 8, 4]);
    node.engine.set_lane_state(SetLaneState::new(name(), LaneState::Paused)).await.unwrap();
    assert_eq!(demand().await, [1, 11, 11, 1]);
}

#[tokio::test]
async fn describing_a_lane_without_ready_work_reads_no_queue() {
    let node = Fixture::with(|options| options.partitions.num_flow_partitions = 10).await;
    hold(&node, node.create().await).await;
    settle().await;

    let before = node.backend.reads();
    let lane = node.engine.describe_lane(DescribeLane::new(name(), None)).await.unwrap();
    let reads = node.backend.reads() - before;
    assert_eq!((lane.ready, lane.open), (0, Some(1)));
    assert!(reads <= 1, "{reads} reads, but only the lane's settings are needed");
}
