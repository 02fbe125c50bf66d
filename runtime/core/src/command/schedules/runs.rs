//! Creates, finds and cancels the runs of a schedule: the executions or flows that it starts from its target template.
//!
//! A run's id derives from the schedule, its random salt and the time, so a second attempt to start it finds the first.

use super::loaded;
use crate::command::create::seeds;
use crate::command::flow::{CancelFlow, DecideFlow, FlowCommand, FlowView, Halt, On, SetFlowTag, member_rule};
use crate::command::{CancelExecution, Command, CommandSource, CreateExecution, FenceTriple, Operation};
use crate::error::EngineError;
use crate::flow::StateCounts;
use crate::ids::{ExecutionId, FlowId};
use crate::log::Notice;
use crate::record::flow::{CancellationPolicy, FlowKey, FlowRecord};
use crate::record::schedule::{PastRun, RunCause, RunId, Schedule, ScheduleTarget};
use crate::record::{Record, RecordKey};
use crate::retention::RemovedFlow;
use crate::schedule::{SCHEDULE_FLOW_ITEMS_MAX, Target, digest, marks};
use crate::time::TimestampMs;
use crate::trace::TraceContext;
use crate::view::{Need, View};
use uuid::Uuid;

/// The maximum number of runs that one commit creates.
const RUNS_MAX: usize = 16;

/// The number of recent runs that a schedule lists.
const RECENT_RUNS_MAX: usize = 10;

/// Reads the target of a schedule.
pub(super) fn target(view: &mut View<'_>, schedule: &Schedule) -> Result<Target, Halt> {
    let stored = view.named::<ScheduleTarget>(&schedule.address.target_key());
    loaded(view)?;
    Ok(Target::of(stored.as_deref())?)
}

/// Returns the number of runs that fit one commit.
pub(super) fn per_commit(target: &Target) -> usize {
    (SCHEDULE_FLOW_ITEMS_MAX / target.items().max(1)).clamp(1, RUNS_MAX)
}

/// Returns whether a run is still unfinished, or `None` if it is not stored.
pub(super) fn is_open(view: &mut View<'_>, id: RunId) -> Option<bool> {
    match id {
        RunId::Execution(id) => view.find_execution(id).map(|execution| !execution.vector().is_terminal()),
        RunId::Flow(id) => counts(view, id).map(|counts| counts.ended() < counts.total()),
    }
}

/// Returns the states of the members of a stored flow.
pub(super) fn counts(view: &mut View<'_>, id: FlowId) -> Option<StateCounts> {
    match view.get(&FlowKey::Summary(id).into())? {
        Record::Flow(FlowRecord::Summary(summary)) => Some(summary.counts.clone()),
        _ => None,
    }
}

/// Cancels an open run in favour of a new one.
pub(super) fn cancel(view: &mut FlowView<'_>, on: &On<'_>, id: RunId) -> Result<(), Halt> {
    let reason = "replaced by the next run of its schedule".to_owned();
    let source = "schedule".to_owned();
    match id {
        RunId::Execution(execution_id) => {
            let notice = Notice::CancelRequested { reason: reason.clone(), source: source.clone() };
            let source = CommandSource::Custom(source);
            let fence = FenceTriple::default();
            member_rule::decide(&CancelExecution { execution_id, reason, source, fence, if_replays: None }, view, on)?;
            view.view.notify_of(execution_id, on.context.now, notice);
        }
        RunId::Flow(flow_id) => {
            CancelFlow { flow_id, reason, cancellation_policy: CancellationPolicy::CancelAll, if_open: false }
                .decide(view, on)?;
        }
    }
    Ok(())
}

/// A run that may not exist yet.
pub(super) struct Run {
    /// The scheduled instant that the run is for.
    pub time: TimestampMs,
    /// Its id as an execution and as a flow. An earlier target may have been of the other sort.
    ids: [RunId; 2],
    /// The command that creates the execution or builds the flow.
    command: Command,
    /// True if an operator repeats the run on purpose. The idempotency keys of its steps then include its creation
    /// time, so they differ from those of the first run.
    pub is_repeat: bool,
}

impl Run {
    /// Prepares the run of a scheduled time.
    pub fn of_time(schedule: &Schedule, target: &Target, time: TimestampMs) -> Result<Self, EngineError> {
        Self::new(schedule, target, time, time, None)
    }

    /// Prepares a run whose id derives from the salt, `order` and `key`. Ids sort by `order`.
    pub fn new(
        schedule: &Schedule,
        target: &Target,
        time: TimestampMs,
        order: TimestampMs,
        key: Option<&str>,
    ) -> Result<Self, EngineError> {
        let address = &schedule.address;
        let salt = &schedule.salt;
        let hash = digest(&[salt, &order.0.to_be_bytes(), key.unwrap_or_default().as_bytes()]).to_be_bytes();
        let random = std::array::from_fn(|at| hash[at]);
        let id: Uuid = uuid::Builder::from_unix_timestamp_millis(order.since(TimestampMs(0)), &random).into_uuid();
        // Adjust the id so that it belongs to the schedule's partition.
        let id = address.config().moved(id, address.partition);

        let command = match target {
            Target::Execution(execution) => execution.create(address, id, time)?.into_command(),
            Target::Flow(flow) => flow.build(address, salt, id, time)?.into_command(),
        };
        let ids = [RunId::Execution(ExecutionId::from_parts(address.partition, id)), RunId::Flow(FlowId::from(id))];
        Ok(Self { time, ids, command, is_repeat: false })
    }

    /// Returns the number of its members, if it is a flow.
    pub fn members(&self) -> Option<usize> {
        match &self.command {
            Command::Flow(FlowCommand::BuildFlow(build)) => Some(build.nodes.len()),
            _ => None,
        }
    }

    /// Returns the commands that create its executions.
    fn creates(&self) -> Vec<&CreateExecution> {
        match &self.command {
            Command::CreateExecution(create) => vec![create],
            Command::Flow(FlowCommand::BuildFlow(build)) => build.nodes.iter().map(|node| &node.create).collect(),
            _ => Vec::new(),
        }
    }

    /// Gives a trace to each of its executions whose policy names none.
    pub fn attach(&mut self, trace: &TraceContext) {
        match &mut self.command {
            Command::CreateExecution(create) => trace.attach(&mut create.policy_json),
            Command::Flow(FlowCommand::BuildFlow(build)) => {
                for node in &mut build.nodes {
                    trace.attach(&mut node.create.policy_json);
                }
            }
            _ => {}
        }
    }

    /// Requests all records that the run reads. They must load together, because a rerun may find a later time due.
    pub fn expect(&self, view: &mut View<'_>) {
        let own = self.ids.map(|id| match id {
            RunId::Execution(id) => RecordKey::Execution(id.uuid()),
            RunId::Flow(id) => FlowKey::Summary(id).into(),
        });
        view.expect(self.command.keys().into_iter().chain(own).map(Need::Record));
    }

    /// Returns its id if it is stored.
    pub fn stored(&self, view: &mut View<'_>) -> Option<RunId> {
        self.ids.into_iter().find(|id| is_open(view, *id).is_some())
    }

    /// Creates a run that is not stored, and adds it to those that the schedule remembers.
    pub fn create(
        &self,
        view: &mut FlowView<'_>,
        on: &On<'_>,
        schedule: &mut Schedule,
        cause: RunCause,
    ) -> Result<RunId, Halt> {
        let id = if let Command::Flow(command) = &self.command {
            let flow_id = command.flow_id();
            // The tombstone of a removed flow would make the new flow look like a duplicate.
            if view.view.get(&RemovedFlow::key_of(flow_id)).is_some() {
                view.view.set(RemovedFlow::key_of(flow_id), None);
            }
            self.command.rule(view, on)?;
            for (key, value) in marks(&schedule.address, self.time) {
                SetFlowTag { flow_id, key, value }.decide(view, on)?;
            }
            RunId::Flow(flow_id)
        } else {
            self.command.rule(view, on)?;
            self.ids[0]
        };

        // The idempotency keys of an execution's steps derive from its seed (see `create/seeds.rs`).
        if !self.is_repeat {
            for create in self.creates() {
                seeds::assign(&mut view.view, create.execution_id, Some(seeds::of_run(create)))?;
            }
        }

        schedule.runs.insert(0, PastRun { id, time: self.time, created_at: on.context.now, cause });
        schedule.runs.truncate(RECENT_RUNS_MAX);
        Ok(id)
    }
}
