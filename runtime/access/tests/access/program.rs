//! Draws the calls of a tenant, and shows their answers.

use crate::world::{drain, lane, namespace, partitions, unless_stuck};
use leasehold_contract::*;
use leasehold_core::ids::{ExecutionId, LaneId, LeaseFence, Namespace, RequestId};
use leasehold_core::record::ResumeTrigger;
use leasehold_core::time::TimestampMs;
use leasehold_generators::{Batches, Call, Chooser, Dice, Model, Profile, Reply};
use std::time::Duration;
use uuid::Uuid;

/// The program of one tenant.
pub struct Program {
    pub dice: Dice,
    pub model: Model,
    own: Namespace,
    other: Namespace,
}

impl Program {
    pub fn new(seed: u64, own: &str, other: &str) -> Self {
        Self { dice: Dice::new(seed), model: Model::default(), own: namespace(own), other: namespace(other) }
    }

    /// Returns the calls of one step. They mostly name its own namespace and lanes, and at times the other's.
    pub fn draw(&mut self, now: TimestampMs) -> Vec<Call> {
        let profile = Profile {
            partitions: partitions(),
            waits: 18,
            flows: 18,
            large_flows: 0,
            reads: 14,
            population: 60,
            batches: Batches::Never,
            overrules: true,
        };
        let mut chooser = Chooser { dice: &self.dice, model: &mut self.model, profile, now };
        let mut calls = chooser.choose();
        if self.dice.one_in(5) && calls.iter().all(|call| !matches!(call, Call::CreateExecution(_))) {
            let lease = chooser.model.held.last().map(|held| &held.lease);
            calls.extend(lease.map(|lease| further(&self.dice, lease.execution_id, lease.fence())));
        }
        for call in &mut calls {
            self.settle_in(call);
        }
        calls
    }

    /// Returns a step with one of these operations, or no call if none turns up.
    pub fn draw_one_of(&mut self, wanted: &[&str], now: TimestampMs) -> Vec<Call> {
        let mut steps = (0..if wanted.is_empty() { 0 } else { 500 }).map(|_| self.draw(now));
        steps.find(|calls| calls.iter().any(|call| wanted.contains(&call.name()))).unwrap_or_default()
    }

    fn namespace(&self) -> Namespace {
        if self.dice.one_in(25) { self.other.clone() } else { self.own.clone() }
    }

    fn maybe_namespace(&self, given: &mut Option<Namespace>) {
        *given = self.dice.one_in(2).then(|| self.namespace());
    }

    fn lane(&self, given: &mut LaneId) {
        *given = lane(&format!("{}:{}", self.namespace(), if given.as_str() == "beta" { "beta" } else { "alpha" }));
    }

    fn create(&self, args: &mut CreateExecution) {
        args.namespace = self.namespace();
        self.lane(&mut args.lane_id);
    }

    fn schedule(&self, args: &mut PutSchedule) {
        let members = args.flow.iter_mut().flat_map(|flow| &mut flow.members).map(|member| &mut member.lane_id);
        members.chain(args.execution.iter_mut().map(|one| &mut one.lane_id)).flatten().for_each(|one| self.lane(one));
    }

    /// Both tenants draw from the same few ids.
    fn request(&self, given: &mut Option<RequestId>) {
        *given = given.map(|_| Uuid::from_u128(self.dice.below(3).into()).into());
    }

    fn settle_in(&self, call: &mut Call) {
        // The guard would draw the id of a job, and another one in each world.
        if let Call::StartBulk(args) = call {
            args.bulk_id.get_or_insert_with(|| self.dice.uuid().into());
        }
        match call {
            Call::SendToActor(SendToActor { name, namespace, .. })
            | Call::PutActor(PutActor { name, namespace, .. })
            | Call::ReadActor(ReadActor { name, namespace, .. })
            | Call::WatchActor(WatchActor { name, namespace, .. })
            | Call::DeleteActor(DeleteActor { name, namespace, .. })
            | Call::DeleteActors(DeleteActors { name, namespace, .. })
            | Call::ForgetReminder(ForgetReminder { name, namespace, .. })
            | Call::DescribeMailbox(DescribeMailbox { name, namespace, .. })
            | Call::PauseMailbox(PauseMailbox { name, namespace, .. })
            | Call::ResumeMailbox(ResumeMailbox { name, namespace, .. }) => {
                *name = format!("{}:{name}", self.namespace());
                self.maybe_namespace(namespace);
            }
            Call::ImportActors(args) => {
                for item in &mut args.items {
                    item.name = format!("{}:{}", self.namespace(), item.name);
                    self.maybe_namespace(&mut item.namespace);
                }
            }
            Call::CreateExecution(args) | Call::CompareExecution(_, args) => self.create(args),
            Call::CreateExecutions(all) => all.iter_mut().for_each(|args| self.create(args)),
            Call::CreateFlow(_, _, given) => *given = self.namespace(),
            Call::SubmitFlow(declared) => {
                declared.0.namespace = self.namespace();
                declared.0.nodes.iter_mut().for_each(|node| self.create(&mut node.execution));
            }
            Call::PollTasks(args) => {
                args.lanes.truncate(1);
                args.lanes.iter_mut().for_each(|one| self.lane(one));
                args.max_wait = Duration::ZERO;
                self.request(&mut args.request_id);
            }
            Call::Claim(given, _, policy) => {
                self.lane(given);
                policy.max_wait_ms = None;
                self.request(&mut policy.request_id);
            }
            Call::IssueGrantAndClaim(IssueGrantAndClaim { lane_id, .. })
            | Call::DeliverApprovalSignal(DeliverApprovalSignal { lane_id, .. })
            | Call::DescribeLane(DescribeLane { lane_id, .. })
            | Call::SetLaneShares(SetLaneShares { lane_id, .. })
            | Call::SetLaneState(SetLaneState { lane_id, .. })
            | Call::ReadLaneDemand(ReadLaneDemand { lane_id }) => self.lane(lane_id),
            Call::RegisterWorker(args) => {
                self.maybe_namespace(&mut args.namespace);
                args.lanes.iter_mut().for_each(|one| self.lane(one));
            }
            Call::DeclareTasks(args) => {
                self.maybe_namespace(&mut args.namespace);
                args.tasks.iter_mut().for_each(|one| self.lane(&mut one.lane_id));
            }
            Call::HeartbeatWorker(HeartbeatWorker { namespace, .. })
            | Call::MarkWorkerDead(MarkWorkerDead { namespace, .. })
            | Call::ExportActors(ExportActors { namespace, .. })
            | Call::EraseExecutions(EraseExecutions { namespace, .. })
            | Call::CancelGroup(CancelGroup { namespace, .. })
            | Call::ListTasks(ListTasks { namespace, .. })
            | Call::ListWorkers(ListWorkers { namespace, .. })
            | Call::FindExecution(FindExecution { namespace, .. })
            | Call::ListApprovals(ListApprovals { namespace, .. }) => self.maybe_namespace(namespace),
            Call::SearchExecutions(SearchExecutions { namespace, lane, .. })
            | Call::StartBulk(StartBulk { filter: BulkFilter { namespace, lane, .. }, .. }) => {
                self.maybe_namespace(namespace);
                if let Some(lane) = lane {
                    self.lane(lane);
                }
            }
            Call::PutSchedule(args) => self.schedule(args),
            Call::DeclareSchedules(args) => args.schedules.iter_mut().for_each(|one| self.schedule(one)),
            _ => {}
        }
    }
}

/// Returns a call that the common programs lack, or seldom draw.
fn further(dice: &Dice, execution_id: ExecutionId, fence: LeaseFence) -> Call {
    match dice.below(9) {
        0 => SearchExecutions::default().into(),
        1 => Subscribe::after(EventCursor::START).into(),
        2 => ListWorkers::default().into(),
        3 => Call::ListRecentFlows(None, 100),
        4 => ExplainExecution::new(execution_id).into(),
        5 => ResumeExecution { execution_id, trigger: ResumeTrigger::Operator, resume_delay_ms: 0 }.into(),
        6 => ReplayKeepingSteps::new(execution_id).into(),
        7 => {
            let mut finish = FinishMessages::new(execution_id, fence, None);
            finish.messages.push(FinishedMessage::new(execution_id));
            finish.into()
        }
        _ => Call::ListLanes(None, 100),
    }
}

/// Makes a call, and returns its answer with a text that lacks cursors and counts of reads. None if it waits.
pub async fn answer(engine: &dyn Engine, call: &Call) -> Option<(EngineResult<Reply>, String)> {
    let mut answer = unless_stuck(call.clone().run(engine)).await?;
    let text = match &mut answer {
        Ok(Reply::SearchExecutions(page)) => format!("{:?}", page.items),
        Ok(Reply::ListLanes(page)) => format!("{:?}", page.lanes),
        Ok(Reply::ListSchedules(page)) => format!("{:?}", page.items),
        Ok(Reply::ListWorkers(page)) => format!("{:?}", page.items),
        Ok(Reply::ListExecutionEvents(page)) => format!("{:?}", page.items.iter().map(event).collect::<Vec<_>>()),
        Ok(Reply::ListActors(page)) => format!("{:?}", page.items),
        Ok(Reply::ExportActors(page)) => format!("{:?}", page.items),
        Ok(Reply::WatchActor(feed)) => format!("{:?}", drain(feed).await),
        Ok(Reply::FollowExecution(feed)) => format!("{:?}", drain(feed).await),
        Ok(
            Reply::Subscribe(feed)
            | Reply::SubscribeLeaseHistory(feed)
            | Reply::SubscribeCompletion(feed)
            | Reply::SubscribeSignalDelivery(feed)
            | Reply::SubscribeInstanceTags(feed),
        ) => {
            let shown = |item| match item {
                Ok(EventItem::Event(one)) => Some(event(&one)),
                Ok(EventItem::Checkpoint { .. }) => None,
                Err(error) => Some(format!("{error:?}")),
            };
            // Only the events of one execution have an order.
            let mut events: Vec<_> = drain(feed).await.into_iter().filter_map(shown).collect();
            events.sort();
            events.join("\n")
        }
        other => format!("{other:?}"),
    };
    Some((answer, text))
}

/// The id of an event is a cursor.
fn event(event: &EventView) -> String {
    format!("{:?}", (event.occurred_at, event.execution_id, &event.notice, &event.labels))
}
