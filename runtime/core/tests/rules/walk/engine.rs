//! Stands in for the engine: turns calls into commands, fires timers, and shows the records to the generator.

use leasehold_core::capability::CapabilitySet;
use leasehold_core::catalogue::Handlers;
use leasehold_core::command::schedules::{BackfillRuns, ChangeSchedule, ScheduleChange, StoreSchedule, TriggerRun};
use leasehold_core::command::{
    Admit, AppendSteps, ApplyDueTimers, AwaitHandler, CancelExecution, Claim, Command, CompleteExecution,
    CreateWaitpoint, Delay, ExpireSuspension, FailExecution, Operation, RenewLease, StoreRenewal, UpdateProgress,
    WaitChildren,
};
use leasehold_core::decision::ChangeSet;
use leasehold_core::handle::{BackendTag, Handle, HandleKind, HandlePayload};
use leasehold_core::ids::{ExecutionId, Namespace, WorkerId, WorkerInstanceId};
use leasehold_core::inbox;
use leasehold_core::record::{Execution, Holder, Record, WaitRecord, WaitpointState};
use leasehold_core::schedule::{Address, Definition, RunPolicy, Target, Timing};
use leasehold_core::state::AttemptState;
use leasehold_generators::{Call, Chooser, Dice, Held, KnownWaitpoint, Model, State, ending};

/// Returns the command of a call, if the call is a write on one execution or one schedule.
pub fn command(call: Call, draw: &Chooser<'_>) -> Option<Command> {
    let dice = draw.dice;
    if let Some(held) = call.held().cloned() {
        return under_lease(call, &held, draw);
    }
    let head = || draw.mostly(dice.pick(&[State::Eligible, State::Interrupted, State::Lost]));
    Some(match call {
        Call::CreateExecution(args) if dice.one_in(4) => {
            let mut entry = inbox::encode(&args).ok()?;
            if dice.one_in(8) {
                entry.pop();
            }
            Admit::new(dice.below(1000) as i64, args.execution_id, &entry).into_command()
        }
        Call::Claim(_, offered, by) => {
            claim(dice, head(), (by.worker_id, by.worker_instance_id, offered), by.lease_ttl_ms.into())
        }
        Call::PollTasks(by) => {
            claim(dice, head(), (by.worker_id, by.worker_instance_id, by.capabilities), by.lease_ttl_ms)
        }
        Call::SuspendByTriple(id, fence, args) => args.into_command(id, fence, None).into_command(),
        Call::ExpireSuspension(execution_id) => {
            ExpireSuspension { execution_id, timeout_signal_id: dice.uuid().into() }.into_command()
        }
        Call::WriteSteps(write) => {
            let child_ids = (0..write.spawns()).map(|_| dice.uuid()).collect();
            AppendSteps::new(write, child_ids).into_command()
        }
        Call::DeclineTask(call) => AwaitHandler { call, handlers: Handlers::default() }.into_command(),
        Call::SendMessage(args) => args.into_command(),
        Call::ReplaySteps(args) => args.into_command(),
        call => call.command().or_else(|| of_schedule(call, dice))?,
    })
}

/// Returns the command of a call that changes one schedule.
fn of_schedule(call: Call, dice: &Dice) -> Option<Command> {
    let address = |name| Address::new(1, Namespace::new("default"), name);
    let change = |name, change| ChangeSchedule { address: address(name), change }.into_command();
    Some(match call {
        Call::PutSchedule(args) => {
            let [starts_at, ends_at] = [args.starts_at, args.ends_at].map(|at| at.map(|at| at.0));
            let timing = Timing { every_ms: args.every_ms, starts_at, ends_at, ..Timing::default() };
            let (overlap, catch_up, jitter_ms) = (args.overlap, args.catch_up, args.jitter_ms);
            let conduct = RunPolicy { overlap, catch_up, catch_up_window_ms: args.catch_up_window_ms, jitter_ms };
            let target = args.execution.map(Target::Execution).or(args.flow.map(Target::Flow))?;
            let definition = Definition::new(&timing, conduct, &target).ok()?;
            StoreSchedule {
                address: address(args.name),
                definition,
                salt: dice.uuid(),
                set_number: None,
                is_rollback: None,
                if_version: None,
            }
            .into_command()
        }
        Call::PauseSchedule(args) => change(args.name, ScheduleChange::Pause),
        Call::ResumeSchedule(args) => change(args.name, ScheduleChange::Resume),
        Call::DeleteSchedule(args) => change(args.name, ScheduleChange::Delete),
        Call::TriggerSchedule(args) => {
            let key = args.idempotency_key.unwrap_or_else(|| dice.uuid().to_string());
            TriggerRun { address: address(args.name), key, minted_at: None, trace: None }.into_command()
        }
        Call::BackfillSchedule(args) => {
            let (from_at, until_at) = (args.from_at.0, args.until_at.0);
            BackfillRuns { address: address(args.name), from_at, until_at, again: false, limit: 16 }.into_command()
        }
        _ => return None,
    })
}

/// Returns the command of a call with a handle. Unlike the engine, the walk varies fence and source.
fn under_lease(call: Call, held: &Held, draw: &Chooser<'_>) -> Option<Command> {
    let HandlePayload { execution_id, attempt_index: index, lease_ttl_ms, .. } = held.lease;
    let (fence, source, attempt_index) = (draw.fence(held), draw.source(), draw.dice.one_in(2).then_some(index));
    Some(match call {
        Call::Renew(_) => RenewLease { execution_id, attempt_index: index, fence, lease_ttl_ms }.into_command(),
        Call::Progress(_, percent, message) => UpdateProgress { execution_id, fence, percent, message }.into_command(),
        Call::Complete(_, result_payload) => {
            CompleteExecution { execution_id, fence, attempt_index, result_payload, result_encoding: None, source }
                .into_command()
        }
        Call::Fail(_, reason, class) => FailExecution {
            execution_id,
            fence,
            attempt_index,
            failure_reason: reason.message,
            failure_category: class.as_str().to_owned(),
            failure_class: Some(class),
            retry_policy_json: None,
            source,
        }
        .into_command(),
        Call::Cancel(_, reason) => {
            CancelExecution { execution_id, reason, source, fence, if_replays: None }.into_command()
        }
        Call::Delay(_, delay_until) => Delay { execution_id, fence, source, delay_until }.into_command(),
        Call::WaitChildren(_) => WaitChildren { execution_id, fence, source }.into_command(),
        Call::CreateWaitpoint(_, waitpoint_key, expires_in_ms) => {
            let waitpoint_id = draw.dice.uuid().into();
            CreateWaitpoint { execution_id, fence, attempt_index, waitpoint_id, waitpoint_key, expires_in_ms }
                .into_command()
        }
        Call::Suspend(_, args) => {
            args.into_command(execution_id, fence, Some((held.handle.kind, index))).into_command()
        }
        _ => return None,
    })
}

/// Returns a worker's claim.
pub fn claim(
    dice: &Dice,
    execution_id: ExecutionId,
    (worker_id, worker_instance_id, capabilities): (WorkerId, WorkerInstanceId, CapabilitySet),
    lease_ttl_ms: u64,
) -> Command {
    Claim {
        execution_id,
        worker_id,
        worker_instance_id,
        holder: Holder::Remote,
        capabilities,
        request_id: None,
        lease_id: dice.uuid().into(),
        attempt_id: dice.uuid().into(),
        lease_ttl_ms,
    }
    .into_command()
}

/// Returns a command that only the engine sends.
pub fn timer(draw: &Chooser<'_>, execution: &Execution) -> Command {
    let (dice, lease_epoch) = (draw.dice, execution.lease_epoch);
    let execution_id = if dice.one_in(5) { draw.target() } else { execution.id };
    if dice.one_in(4) {
        return StoreRenewal { execution_id, lease_epoch }.into_command();
    }
    ApplyDueTimers { execution_id, holder_gone: dice.one_in(6).then_some(lease_epoch) }.into_command()
}

/// Updates the model from written records.
pub fn learn(model: &mut Model, set: &ChangeSet) {
    for record in set.changes.iter().filter_map(|change| change.new.as_ref()) {
        match record {
            Record::Execution(execution) => {
                model.journals.extend(execution.journal().unwrap().map(|journal| (execution.id, journal.length)));
                match state(execution) {
                    State::Leased => model.hold(held(execution)),
                    state => model.set(execution.id, state),
                }
            }
            Record::Wait(WaitRecord::Waitpoint(waitpoint)) if waitpoint.is_open() => model.waitpoint(KnownWaitpoint {
                execution_id: waitpoint.execution_id,
                waitpoint_id: waitpoint.waitpoint_id,
                key: waitpoint.waitpoint_key.to_string(),
                token: waitpoint.token.clone().expect("every waitpoint has a token"),
                pending: waitpoint.state == WaitpointState::Pending,
            }),
            _ => {}
        }
    }
}

fn state(execution: &Execution) -> State {
    match execution.vector() {
        vector if vector.is_terminal() => State::Ended,
        vector if vector.is_reclaimable() => State::Lost,
        vector if vector.is_active() => State::Leased,
        _ if ending::is_blocked(execution) => State::Blocked,
        vector if vector.is_runnable() && vector.attempt_state() == AttemptState::AttemptInterrupted => {
            State::Interrupted
        }
        vector if vector.is_eligible() => State::Eligible,
        _ => State::Waiting,
    }
}

fn held(execution: &Execution) -> Held {
    let lease = execution.lease.as_ref().expect("an active execution has a lease");
    let payload = HandlePayload {
        execution_id: execution.id,
        attempt_index: execution.current_attempt_index(),
        attempt_id: lease.attempt_id,
        lease_id: lease.lease_id,
        lease_epoch: lease.lease_epoch,
        lease_ttl_ms: lease.ttl_ms,
        lane_id: execution.lane_id.clone(),
        worker_instance_id: lease.worker_instance_id.clone(),
    };
    Held::read(Handle::encode(BackendTag::Memory, HandleKind::Fresh, &payload), BackendTag::Memory)
}
