//! Budgets that close after a breach, and reservations that wait and end with their leases.

use crate::fixture::{Fixture, cancellation, completion, settle};
use leasehold_contract::{
    BudgetStatus, Budgets, CreateExecution, Executions, ExplainExecution, Leases, Looking, Reads, Task, UsageOutcome,
    Work,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState::{self, Failed, RateLimited};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const BUDGET: uuid::Uuid = uuid::Uuid::nil();

fn with<A: DeserializeOwned>(mut fields: Value) -> A {
    fields["budget_id"] = json!(BUDGET);
    serde_json::from_value(fields).unwrap()
}

/// Returns the arguments of a call that belongs to no execution.
fn keyed<A: DeserializeOwned>(tokens: u64, key: &str) -> A {
    with(json!({"dimensions": {"tokens": tokens}, "idempotency_key": key}))
}

/// Returns the arguments of a call under a task's lease. All calls of one lease have one key.
fn by<A: DeserializeOwned>(task: &Task, tokens: u64) -> A {
    let held = &task.claimed;
    with(json!({
        "execution_id": held.execution_id,
        "lease_epoch": held.lease_epoch,
        "dimensions": {"tokens": tokens},
        "idempotency_key": held.lease_id,
    }))
}

const fn breaches(outcome: &UsageOutcome) -> bool {
    matches!(outcome, UsageOutcome::HardBreach { .. })
}

/// Starts a node with a budget of 1,000 tokens and so many executions under it.
async fn budgeted(stop_work: &str, count: usize) -> Fixture {
    let node = Fixture::new().await;
    node.engine.create_budget(with(json!({"hard_limits": {"tokens": 1000}, "stop_work": stop_work}))).await.unwrap();
    for _ in 0..count {
        node.attach(0).await;
    }
    node
}

impl Fixture {
    async fn attach(&self, priority: i32) -> ExecutionId {
        let (id, policy_json) = (self.id(), Some(json!({"budget_ids": [BUDGET]}).to_string().into()));
        self.engine.create_execution(CreateExecution { policy_json, priority, ..self.create_args(id) }).await.unwrap();
        id
    }

    async fn budget_at_rest(&self) -> BudgetStatus {
        settle().await;
        self.engine.limits_settled().await;
        self.engine.get_budget_status(with(json!({}))).await.unwrap()
    }

    /// Returns the used, the reserved and the refused tokens.
    async fn tokens(&self) -> [u64; 3] {
        let status = self.budget_at_rest().await;
        [status.usage, status.reserved, status.refused].map(|amounts| amounts.get("tokens").copied().unwrap_or(0))
    }

    async fn next_task(&self) -> Option<Task> {
        self.budget_at_rest().await;
        self.engine.poll_tasks(self.poll(1, 0)).await.unwrap().pop()
    }

    async fn state_of(&self, task: &Task) -> PublicState {
        self.engine.read_execution_state(task.claimed.execution_id).await.unwrap().unwrap()
    }

    async fn refund(&self, id: ExecutionId) {
        self.engine.release_budget(with(json!({"execution_id": id}))).await.unwrap();
    }
}

#[tokio::test]
async fn after_the_first_breach_the_backlog_waits_until_a_reset_or_an_update() {
    for (stop_work, records) in [("none", false), ("fail", false), ("suspend", false), ("none", true)] {
        let (node, mut runs) = (budgeted(stop_work, 20).await, 0);
        while let Some(task) = node.next_task().await {
            runs += 1;
            // The second call repeats the first.
            for _ in 0..2 {
                let engine = &node.engine;
                let call =
                    if records { engine.record_spend(by(&task, 300)) } else { engine.report_usage(by(&task, 300)) };
                assert_eq!(breaches(&call.await.unwrap().outcome), runs == 4, "{stop_work}");
            }
        }
        assert_eq!((runs, node.tokens().await), (4, [900, 0, 300]), "{stop_work}");
        node.engine.update_budget(with(json!({"hard_limits": {"tokens": 1001}}))).await.unwrap();
        let task = node.next_task().await.unwrap();
        assert!(breaches(&node.engine.report_usage(by(&task, 5000)).await.unwrap().outcome));
        assert_eq!((node.next_task().await.is_none(), node.tokens().await), (true, [900, 0, 5300]));
        node.engine.reset_budget(with(json!({}))).await.unwrap();
        assert_eq!((node.next_task().await.is_some(), node.tokens().await), (true, [0, 0, 0]));
    }
}

#[tokio::test]
async fn a_closed_budget_opens_when_the_refused_amount_would_fit_and_its_repeat_counts_once() {
    let node = budgeted("none", 1).await;
    for key in ["a", "b"] {
        node.engine.reserve_budget(keyed(400, key)).await.unwrap();
    }
    assert!(breaches(&node.engine.report_usage_admin(keyed(700, "report")).await.unwrap().outcome));
    node.engine.settle_budget(keyed(0, "a")).await.unwrap();
    assert!(node.next_task().await.is_none());
    node.engine.settle_budget(keyed(300, "b")).await.unwrap();
    assert_eq!((node.next_task().await.is_some(), node.tokens().await), (true, [300, 0, 700]));
    assert_eq!(node.engine.report_usage_admin(keyed(700, "report")).await.unwrap().outcome, UsageOutcome::Ok);
    assert_eq!(node.tokens().await, [1000, 0, 0]);
}

#[tokio::test]
async fn a_settlement_goes_before_the_reservations_of_others() {
    // The second settlement of the last row has no room left, but stays within its reservation.
    for (first, second, after) in [(600, 50, [650, 0, 0]), (101, 0, [101, 0, 0]), (101, 900, [1000, 0, 1])] {
        let node = budgeted("fail", 3).await;
        let [small, large] = [node.next_task().await.unwrap(), node.next_task().await.unwrap()];
        node.engine.reserve_budget(by(&small, 100)).await.unwrap();
        node.engine.reserve_budget(by(&large, 900)).await.unwrap();
        assert_eq!(node.engine.settle_budget(by(&small, first)).await.unwrap().outcome, UsageOutcome::Ok);
        assert!(node.next_task().await.is_none(), "more than the limit is taken");
        assert_eq!(node.engine.settle_budget(by(&large, second)).await.unwrap().outcome, UsageOutcome::Ok);
        for task in [small, large] {
            node.engine.complete_execution(completion(&task)).await.unwrap();
        }
        assert_eq!((node.tokens().await, node.next_task().await.is_some()), (after, after[2] == 0));
    }
    let node = budgeted("none", 0).await;
    for _ in 0..2 {
        assert!(breaches(&node.engine.settle_budget(keyed(4000, "a")).await.unwrap().outcome));
        assert_eq!(node.tokens().await, [1000, 0, 3000]);
    }
}

#[tokio::test]
async fn a_backlog_that_lacks_only_reserved_room_waits_and_wakes_as_far_as_it_fits() {
    for stop_work in ["fail", "suspend"] {
        let (node, mut holders, mut runs) = (budgeted(stop_work, 20).await, Vec::new(), 0);
        for _ in 0..20 {
            while let Some(task) = node.next_task().await {
                runs += 1;
                assert!(runs <= 40, "each execution is refused at most once");
                if breaches(&node.engine.reserve_budget(by(&task, 500)).await.unwrap().outcome) {
                    assert_eq!(node.state_of(&task).await, RateLimited);
                    let explained = node.engine.explain_execution(ExplainExecution::new(task.claimed.execution_id));
                    assert_eq!(explained.await.unwrap().blockers[0].cause, "budget_reserved");
                } else {
                    holders.push(task);
                }
            }
            let task = holders.remove(0);
            node.engine.settle_budget(by(&task, 10)).await.unwrap();
            node.engine.complete_execution(completion(&task)).await.unwrap();
        }
        assert_eq!((runs, node.tokens().await), (38, [200, 0, 0]));
    }
}

#[tokio::test]
async fn a_refused_reservation_holds_up_no_other_execution() {
    let node = budgeted("suspend", 0).await;
    node.engine.report_usage_admin(keyed(200, "")).await.unwrap();
    node.engine.reserve_budget(keyed(750, "held")).await.unwrap();
    let (large, small) = (node.attach(9).await, node.attach(0).await);
    let (mut large_runs, mut small_has_room) = (0, false);
    for second in 0..8 {
        while let Some(task) = node.next_task().await {
            let is_large = task.claimed.execution_id == large;
            let outcome =
                node.engine.reserve_budget(by(&task, if is_large { 900 } else { 100 })).await.unwrap().outcome;
            large_runs += u32::from(is_large);
            small_has_room |= task.claimed.execution_id == small && !breaches(&outcome);
            assert!(large_runs <= 4, "the amount that does not fit is tried again and again");
        }
        assert_eq!(node.budget_at_rest().await.spent_dimension, None);
        if second == 1 {
            assert_eq!((large_runs, small_has_room), (1, false));
            // It leaves room for the small amount once.
            node.engine.settle_budget(keyed(700, "held")).await.unwrap();
        }
        node.pass(1).await;
    }
    assert!(small_has_room);
}

#[tokio::test]
async fn a_reservation_that_its_own_execution_crowds_out_does_not_wait() {
    let node = budgeted("fail", 1).await;
    let task = node.next_task().await.unwrap();
    node.engine.reserve_budget(by(&task, 600)).await.unwrap();
    let second = leasehold_contract::ReserveBudget { key: "second".to_owned(), ..by(&task, 600) };
    assert!(breaches(&node.engine.reserve_budget(second).await.unwrap().outcome));
    assert_eq!((node.state_of(&task).await, node.tokens().await), (Failed, [0, 0, 0]));
}

#[tokio::test]
async fn a_reservation_ends_with_its_lease_and_a_late_settlement_counts() {
    for end in ["lapse", "crash", "complete", "cancel", "release", "before"] {
        let mut node = budgeted("fail", 1).await;
        let task = node.next_task().await.unwrap();
        let (id, mut args) = (task.claimed.execution_id, by::<leasehold_contract::ReserveBudget>(&task, 600));
        // Without an epoch it means the present lease.
        args.lease_epoch.take_if(|_| end == "cancel");
        if end == "before" {
            node.engine.complete_execution(completion(&task)).await.unwrap();
        }
        node.engine.reserve_budget(args).await.unwrap();
        assert_eq!(node.tokens().await[1], if end == "before" { 0 } else { 600 }, "{end}");
        match end {
            "lapse" => node.pass(10).await,
            "crash" => {
                node.crash().await;
                node.pass(14).await;
            }
            "complete" => drop(node.engine.complete_execution(completion(&task)).await.unwrap()),
            "cancel" => drop(node.engine.cancel_execution(cancellation(id)).await.unwrap()),
            "release" => node.refund(id).await,
            _ => {}
        }
        assert_eq!(node.tokens().await, [0, 0, 0], "{end}");
        node.engine.reserve_budget(keyed(1000, "other")).await.unwrap();
        assert_eq!(node.engine.settle_budget(by(&task, 550)).await.unwrap().outcome, UsageOutcome::Ok);
        assert_eq!(node.tokens().await, [550, 1000, 0], "{end}");
    }
}

#[tokio::test]
async fn the_cleanup_of_a_suspended_handler_does_not_wake_it() {
    // In the rows with 650, the refused amount would fit without what the handler takes first.
    for (used, reserves) in [(800, true), (800, false), (650, true), (650, false)] {
        let (node, other) = (budgeted("suspend", 1).await, ExecutionId::from_parts(0, BUDGET));
        node.engine.record_spend(with(json!({"execution_id": other, "dimensions": {"tokens": used}}))).await.unwrap();
        let task = node.next_task().await.unwrap();
        let engine = &node.engine;
        let first = if reserves { engine.reserve_budget(by(&task, 100)) } else { engine.record_spend(by(&task, 100)) };
        first.await.unwrap();
        let report = leasehold_contract::ReportUsage { dedup_key: None, ..by(&task, 300) };
        assert!(breaches(&node.engine.report_usage(report).await.unwrap().outcome));
        if reserves {
            node.engine.settle_budget(by(&task, 0)).await.unwrap();
        } else {
            node.refund(task.claimed.execution_id).await;
        }
        node.pass(3).await;
        assert_eq!((node.next_task().await.is_none(), node.tokens().await), (true, [used, 0, 300]), "{used}");
        node.refund(other).await;
        assert!(node.next_task().await.is_some());
    }
}

#[tokio::test]
async fn a_refund_takes_nothing_from_a_later_period() {
    let node = budgeted("none", 0).await;
    let [early, both, late] = [node.id(), node.id(), node.id()];
    for (id, tokens) in [(early, 800), (both, 100), (late, 950), (both, 50)] {
        if id == late {
            node.engine.reset_budget(with(json!({}))).await.unwrap();
        }
        node.engine.record_spend(with(json!({"execution_id": id, "dimensions": {"tokens": tokens}}))).await.unwrap();
    }
    for (id, left) in [(early, 1000), (both, 950), (late, 0)] {
        node.refund(id).await;
        assert_eq!(node.tokens().await, [left, 0, 0]);
    }
}
