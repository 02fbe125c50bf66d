//! An operator who submits flows whose members have limits and dates, and then holds, replays and cancels them.

use super::account::{Account, Book};
use crate::harness::act::{cancellation, replay, revocation};
use crate::sim::cluster::Door;
use crate::sim::world::World;
use leasehold_actors::EngineHandle;
use leasehold_backend::Clock;
use leasehold_contract::{
    Budgets, Bulk, BulkAction, BulkFilter, Controls, CreateBudget, CreateExecution, CreateQuotaPolicy, DeleteBudget,
    EngineResult, Executions, FlowEdgeSpec, FlowNodeSpec, FlowSpec, Flows, HoldExecution, Leases, Operator as _,
    Quotas, ReleaseHold, ReplayFlow, ResetBudget, StartBulk, StopWork,
};
use leasehold_core::ids::{BudgetId, ExecutionId, FlowId, LaneId, Namespace, QuotaPolicyId};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::record::limits::Amounts;
use leasehold_core::time::TimestampMs;
use leasehold_generators::{Dice, arguments};
use serde_json::json;
use std::sync::Arc;
use uuid::Uuid;

pub const LANE: &str = "users";

/// Takes three reports. The fourth breaches it, while its usage stays below the limit.
pub const BRAKE: BudgetId = BudgetId::from_uuid(Uuid::from_u128(1));

const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(2));

pub fn units(count: u64) -> Amounts {
    [("units".to_owned(), count)].into()
}

/// Returns a plain execution of a lane.
pub fn creation(
    dice: &Dice,
    config: &PartitionConfig,
    lane: &'static str,
    policy: &serde_json::Value,
) -> CreateExecution {
    CreateExecution {
        execution_id: ExecutionId::spread(dice.uuid(), config),
        lane_id: LaneId::new(lane),
        idempotency_key: None,
        policy_json: Some(policy.to_string().into()),
        delay_until: None,
        ..arguments::create(dice, TimestampMs(0), config)
    }
}

/// One call of the operator.
pub enum Order {
    /// A flow with the ids of its members that have the budget. Its last member is held next, if the flag is set.
    Submit(Box<FlowSpec>, Vec<ExecutionId>, bool),
    Hold(ExecutionId),
    Release(ExecutionId),
    Revoke(ExecutionId),
    Cancel(ExecutionId),
    Replay(ExecutionId),
    ReplayFlow(FlowId),
    /// A job for the members of a flow.
    Bulk(BulkAction, FlowId, Vec<ExecutionId>),
    Reset,
    /// Deletes the budget and releases these executions.
    Lift(Vec<ExecutionId>),
}

/// Draws the orders.
pub struct Operator {
    config: PartitionConfig,
    flows: Vec<(FlowId, Vec<ExecutionId>)>,
}

impl Operator {
    /// Creates the limits in a calm world.
    pub async fn new(world: &World, dice: &Dice) -> Self {
        let engine = world.engine().expect("a calm world has a node");
        let stop_work = dice.pick(&[StopWork::None, StopWork::Fail, StopWork::Suspend]);
        let budget = CreateBudget { hard_limits: units(10), stop_work, ..CreateBudget::new(BRAKE) };
        engine.create_budget(budget).await.expect("nothing goes wrong here");
        let quota = CreateQuotaPolicy { max_concurrent: 2, ..CreateQuotaPolicy::new(QUOTA) };
        engine.create_quota_policy(quota).await.expect("nothing goes wrong here");
        Self { config: world.partitions(), flows: Vec::new() }
    }

    pub fn draw(&mut self, dice: &Dice, door: &Door) -> Order {
        let Some((flow, members)) = dice.recent(&self.flows).filter(|_| !dice.one_in(5)).cloned() else {
            return self.submission(dice, door.engine.router().partition_time());
        };
        let member = dice.pick(&members);
        match dice.below(24) {
            0..=2 => Order::Hold(member),
            3..=5 => Order::Release(member),
            6 => Order::Revoke(member),
            7 => Order::Cancel(member),
            8 | 9 => Order::Replay(member),
            10 | 11 => Order::Reset,
            12 => Order::Bulk(dice.pick(BulkAction::ALL), flow, members),
            13..=16 => Order::Bulk(BulkAction::Replay, flow, members),
            _ => Order::ReplayFlow(flow),
        }
    }

    fn submission(&mut self, dice: &Dice, now: TimestampMs) -> Order {
        let flow_id = FlowId::from_uuid(dice.uuid());
        let (mut nodes, mut edges, mut metered) = (Vec::new(), Vec::new(), Vec::new());
        for number in 0..2 + dice.below(3) {
            let name = format!("n{number}");
            let execution_id = FlowSpec::node_id(flow_id, self.config.of_flow(flow_id), &name);
            let mut policy = json!({"retry_policy": {"max_retries": 0}});
            if dice.one_in(2) {
                policy["budget_ids"] = json!([BRAKE]);
                metered.push(execution_id);
            }
            if dice.one_in(4) {
                policy["quota_policy_id"] = json!(QUOTA);
            }
            let delay_until = (number > 0 && dice.one_in(3)).then(|| now.plus(dice.below(20_000)));
            let execution =
                CreateExecution { execution_id, delay_until, ..creation(dice, &self.config, LANE, &policy) };
            if number > 0 && !dice.one_in(4) {
                edges.push(FlowEdgeSpec {
                    edge_id: FlowSpec::edge_id(flow_id, edges.len()),
                    upstream: format!("n{}", dice.below(number)),
                    downstream: name.clone(),
                    data_passing_ref: None,
                });
            }
            nodes.push(FlowNodeSpec { name, execution, policy: None });
        }
        self.flows.push((flow_id, nodes.iter().map(|node| node.execution.execution_id).collect()));
        let spec = FlowSpec { flow_id, flow_kind: LANE.to_owned(), namespace: Namespace::new("sim"), nodes, edges };
        Order::Submit(spec.into(), metered, dice.one_in(2))
    }
}

impl Order {
    pub async fn run(self, door: Door, account: Arc<Account>) -> Option<()> {
        let name = self.name();
        account.trace(format_args!("the operator sends {name}"));
        let done = door.stand(self.send(&door.engine, &account)).await?;
        account.trace(format_args!("{name}: {done:?}"));
        Some(())
    }

    fn name(&self) -> String {
        match self {
            Self::Submit(spec, ..) => format!("submit {}", spec.flow_id),
            Self::Hold(id) => format!("hold {id}"),
            Self::Release(id) => format!("release {id}"),
            Self::Revoke(id) => format!("revoke {id}"),
            Self::Cancel(id) => format!("cancel {id}"),
            Self::Replay(id) => format!("replay {id}"),
            Self::ReplayFlow(flow) => format!("replay {flow}"),
            Self::Bulk(action, flow, _) => format!("{action:?} all of {flow}"),
            Self::Reset => "reset".to_owned(),
            Self::Lift(_) => "lift".to_owned(),
        }
    }

    async fn send(self, engine: &EngineHandle, account: &Account) -> EngineResult<()> {
        match self {
            Self::Submit(spec, metered, holds) => {
                note_submission(&mut account.book(), &spec, &metered);
                let last = spec.nodes.last().map(|node| node.execution.execution_id).filter(|_| holds);
                engine.submit_flow(*spec).await?;
                let Some(last) = last else { return Ok(()) };
                hold(engine, account, last).await
            }
            Self::Hold(id) => hold(engine, account, id).await,
            Self::Release(id) => release(engine, account, id).await,
            Self::Revoke(id) => {
                account.book().of(id).is_revoked = true;
                engine.revoke_lease(revocation(id)).await.map(drop)
            }
            Self::Cancel(id) => {
                account.book().of(id).is_revoked = true;
                engine.cancel_execution(cancellation(id)).await.map(drop)
            }
            Self::Replay(id) => {
                // A replay of one execution starts it at once, unless it was skipped.
                account.book().of(id).date = None;
                engine.replay_execution(replay(id)).await.map(drop)
            }
            Self::ReplayFlow(flow_id) => {
                let replay = ReplayFlow::new(flow_id);
                for member in engine.replay_flow(replay).await? {
                    note_replay(&mut account.book(), member.execution_id, account.clock.now());
                }
                Ok(())
            }
            Self::Bulk(action, flow, members) => {
                for id in members {
                    account.book().of(id).is_revoked |= action == BulkAction::Cancel;
                }
                let state = if action == BulkAction::Replay { "failed,skipped,cancelled" } else { "open" };
                let filter = BulkFilter { flow_id: Some(flow), state: Some(state.into()), ..Default::default() };
                let priority = (action == BulkAction::Priority).then_some(7);
                engine.start_bulk(StartBulk { priority, ..StartBulk::new(action, filter) }).await?;
                account.book().meet("bulk_job");
                Ok(())
            }
            Self::Reset => {
                may_open(&mut account.book());
                engine.reset_budget(ResetBudget { budget_id: BRAKE }).await?;
                let mut book = account.book();
                book.brake.open_resets -= 1;
                book.brake.reset_at = book.now();
                Ok(())
            }
            Self::Lift(ids) => {
                may_open(&mut account.book());
                for id in ids {
                    release(engine, account, id).await?;
                }
                engine.delete_budget(DeleteBudget { budget_id: BRAKE }).await.map(drop)
            }
        }
    }
}

fn note_submission(book: &mut Book, spec: &FlowSpec, metered: &[ExecutionId]) {
    for FlowNodeSpec { execution, .. } in &spec.nodes {
        book.of(execution.execution_id).date = execution.delay_until;
    }
    for id in metered {
        book.of(*id).metered_since = Some(book.now());
        if book.brake.closed_since.is_some() {
            book.meet("work_behind_closed_budget");
        }
    }
}

fn note_replay(book: &mut Book, id: ExecutionId, now: TimestampMs) {
    if book.of(id).held_since.is_some() {
        book.meet("hold_survives_replay");
    }
    if book.of(id).date > Some(now) {
        book.meet("date_survives_replay");
    }
}

const fn may_open(book: &mut Book) {
    book.brake.closed_since = None;
    book.brake.open_resets += 1;
}

async fn hold(engine: &EngineHandle, account: &Account, execution_id: ExecutionId) -> EngineResult<()> {
    engine.hold_execution(HoldExecution { execution_id, reason: None }).await?;
    let mut book = account.book();
    let now = book.now();
    let known = book.of(execution_id);
    if known.open_releases == 0 {
        known.held_since.get_or_insert(now);
    }
    Ok(())
}

async fn release(engine: &EngineHandle, account: &Account, execution_id: ExecutionId) -> EngineResult<()> {
    account.book().of(execution_id).held_since = None;
    account.book().of(execution_id).open_releases += 1;
    engine.release_hold(ReleaseHold { execution_id }).await?;
    account.book().of(execution_id).open_releases -= 1;
    Ok(())
}
