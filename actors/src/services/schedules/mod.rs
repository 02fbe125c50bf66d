//! Implements the operations on schedules. Their timers fire them, so there is no duty.

mod limits;
mod pages;

pub(crate) use pages::{list_schedules, reconcile_schedules};

use crate::engine::EngineHandle;
use crate::services::limits::known::LimitCheck;
use leasehold_contract::{
    BACKFILL_TIMES_MAX, BackfillSchedule, DeclareSchedules, DeleteSchedule, EngineError, EngineResult, GetSchedule,
    PauseSchedule, PutSchedule, ResumeSchedule, ScheduleAnswer, ScheduleBackfilled, ScheduleOutcome, ScheduleTriggered,
    ScheduleView, SchedulesDeclared, TriggerSchedule,
};
use leasehold_core::command::schedules::{
    BackfillRuns, ChangeSchedule, DeclareSet, ScheduleChange, ScheduleKept, StoreSchedule, TriggerRun,
};
use leasehold_core::ids::Namespace;
use leasehold_core::partition::Partition;
use leasehold_core::record::Record;
use leasehold_core::schedule::{
    Address, Definition, RunPolicy, Schedule, ScheduleTarget, Target, Times, Timing, check_full_name, check_name,
};
use leasehold_core::time::Rfc3339;
use std::collections::BTreeMap;

/// The number of upcoming run times in a response.
const UPCOMING: usize = 5;

fn or_default(namespace: Option<Namespace>) -> Namespace {
    namespace.unwrap_or_else(|| Namespace::new("default"))
}

/// Validates a schedule's name, and returns its address, which includes its partition.
fn address(engine: &EngineHandle, namespace: Option<Namespace>, name: String) -> EngineResult<Address> {
    check_full_name("name", &name)?;
    Ok(Address::new(engine.partition_count(), or_default(namespace), name))
}

/// Validates the arguments, and converts them to the stored form.
fn definition(args: PutSchedule) -> EngineResult<Definition> {
    let PutSchedule { cron, time_zone, every_ms, overlap, catch_up, catch_up_window_ms, jitter_ms, .. } = args;
    let [starts_at, ends_at] = [args.starts_at, args.ends_at].map(|at| at.map(|at| at.0));
    let target = match (args.execution, args.flow) {
        (Some(execution), None) => Target::Execution(execution),
        (None, Some(flow)) => Target::Flow(flow),
        _ => return Err(EngineError::invalid_input("execution and flow: set exactly one of them")),
    };
    let timing = Timing { cron, time_zone, every_ms, starts_at, ends_at };
    let definition = Definition::new(&timing, RunPolicy { overlap, catch_up, catch_up_window_ms, jitter_ms }, &target)?;
    if args.replace_unclaimed { definition.replacing_unclaimed() } else { Ok(definition) }
}

/// Builds the response from a command's outcome, and adds the next run times.
fn answer(engine: &EngineHandle, kept: ScheduleKept) -> EngineResult<ScheduleAnswer> {
    let mut answer = ScheduleAnswer::new(kept.outcome);
    let now = engine.env.time.now();
    if let Some(schedule) = kept.schedule {
        if schedule.is_active() {
            answer.upcoming.extend(Times::of(&schedule)?.after(schedule.cursor.max(now)).take(UPCOMING).map(Rfc3339));
        }
        answer.schedule = Some(ScheduleView::new(&schedule, now));
    }
    Ok(answer)
}

pub(crate) async fn put_schedule(engine: &EngineHandle, args: PutSchedule) -> EngineResult<ScheduleAnswer> {
    let address = address(engine, args.namespace.clone(), args.name.clone())?;
    check_name("name", &address.name)?;
    limits::require_limits(&mut LimitCheck::new(engine), args.name.clone(), &args).await?;
    let if_version = args.if_version;
    let definition = definition(args)?;
    let salt = engine.env.entropy.uuid();
    let store = StoreSchedule { address, definition, salt, set_number: None, is_rollback: None, if_version };
    answer(engine, engine.router.submit(store).await?)
}

pub(crate) async fn get_schedule(engine: &EngineHandle, args: GetSchedule) -> EngineResult<ScheduleAnswer> {
    const OP: &str = "get_schedule";
    let address = address(engine, args.namespace, args.name)?;
    let records = engine.read(OP, Partition::flow(address.partition), &[address.key(), address.target_key()]).await?;
    let Some(schedule) = records.iter().flatten().find_map(Record::named::<Schedule>) else {
        return Ok(ScheduleAnswer::new(ScheduleOutcome::NotFound));
    };
    let target = records.iter().flatten().find_map(Record::named::<ScheduleTarget>);
    let version = target.as_deref().map(|target| schedule.version(target));

    let mut answer = answer(engine, ScheduleKept { outcome: ScheduleOutcome::Found, schedule: Some(schedule) })?;
    answer.version = version;
    match Target::of(target.as_deref())? {
        Target::Execution(execution) => answer.execution = Some(execution),
        Target::Flow(flow) => answer.flow = Some(flow),
    }
    Ok(answer)
}

async fn change(engine: &EngineHandle, address: Address, change: ScheduleChange) -> EngineResult<ScheduleAnswer> {
    answer(engine, engine.router.submit(ChangeSchedule { address, change }).await?)
}

pub(crate) async fn delete_schedule(engine: &EngineHandle, args: DeleteSchedule) -> EngineResult<ScheduleAnswer> {
    change(engine, address(engine, args.namespace, args.name)?, ScheduleChange::Delete).await
}

pub(crate) async fn pause_schedule(engine: &EngineHandle, args: PauseSchedule) -> EngineResult<ScheduleAnswer> {
    change(engine, address(engine, args.namespace, args.name)?, ScheduleChange::Pause).await
}

pub(crate) async fn resume_schedule(engine: &EngineHandle, args: ResumeSchedule) -> EngineResult<ScheduleAnswer> {
    change(engine, address(engine, args.namespace, args.name)?, ScheduleChange::Resume).await
}

pub(crate) async fn trigger_schedule(engine: &EngineHandle, args: TriggerSchedule) -> EngineResult<ScheduleTriggered> {
    let address = address(engine, args.namespace, args.name)?;
    let (key, minted_at) = match args.idempotency_key.filter(|key| !key.is_empty()) {
        Some(key) => (key, None),
        None => (engine.env.entropy.uuid().to_string(), Some(engine.env.time.now())),
    };
    let (outcome, run) =
        engine.router.submit(TriggerRun { address, key, minted_at, trace: args.trace_context }).await?;
    Ok(ScheduleTriggered::new(outcome, run))
}

/// Creates the runs for a past period, in as many commands as needed, up to `BACKFILL_TIMES_MAX` runs in one call.
pub(crate) async fn backfill_schedule(
    engine: &EngineHandle,
    args: BackfillSchedule,
) -> EngineResult<ScheduleBackfilled> {
    let address = address(engine, args.namespace, args.name)?;
    let mut sum = ScheduleBackfilled::new(ScheduleOutcome::Backfilled);
    sum.next = Some(args.from_at);
    while let (Some(Rfc3339(from_at)), limit @ 1..) = (sum.next, BACKFILL_TIMES_MAX - sum.created - sum.existing) {
        let step =
            BackfillRuns { address: address.clone(), from_at, until_at: args.until_at.0, again: args.again, limit };
        match engine.router.submit(step).await {
            Ok(Some(done)) => {
                sum.created += done.created;
                sum.existing += done.existing;
                sum.next = done.next.map(Rfc3339);
            }
            // The caller must learn what was created. Its next call meets the same refusal.
            Ok(None) | Err(EngineError::Validation { .. }) if sum.created > 0 => break,
            // A client would retry the whole range, and `again` would repeat runs that retention has removed since.
            Err(error) if args.again && sum.created > 0 && error.retry_after_ms().is_some() => break,
            Ok(None) => return Ok(ScheduleBackfilled::new(ScheduleOutcome::NotFound)),
            Err(error) => return Err(error),
        }
    }
    Ok(sum)
}

pub(crate) async fn declare_schedules(
    engine: &EngineHandle,
    args: DeclareSchedules,
) -> EngineResult<SchedulesDeclared> {
    let namespace = or_default(args.namespace);
    let mut members = BTreeMap::new();
    let mut limits = LimitCheck::new(engine);
    for (index, mut member) in args.schedules.into_iter().enumerate() {
        let name = member.name.clone();
        member.namespace.get_or_insert_with(|| namespace.clone());
        limits::require_limits(&mut limits, format!("{}:{name}", args.owner), &member).await?;
        let checked = check_name("name", &name).and_then(|()| match &member.namespace {
            _ if members.contains_key(&name) => {
                Err(EngineError::invalid_input(format!("name: {name} appears more than once in the set")))
            }
            Some(own) if *own != namespace => {
                Err(EngineError::invalid_input("namespace: differs from the namespace of the schedule set; omit it"))
            }
            _ if member.if_version.is_some() => {
                Err(EngineError::invalid_input("if_version: a declared schedule cannot have a condition; omit it"))
            }
            _ => definition(member),
        });
        members.insert(name, checked.map_err(|error| error.at(&format!("schedules[{index}]")))?);
    }

    let warnings = members.iter().flat_map(|(name, one)| one.warnings(&format!("{}:{name}", args.owner))).collect();
    let partitions = engine.partition_count();
    let salt = engine.env.entropy.uuid();
    let declared = engine.router.submit(DeclareSet { namespace, owner: args.owner, members, partitions, salt }).await?;

    let mut answer = SchedulesDeclared::new(declared.outcome);
    answer.warnings = warnings;
    answer.changed = declared.changed;
    answer.retired = declared.retired;
    answer.wins_at = declared.wins_at.map(Rfc3339);
    Ok(answer)
}
