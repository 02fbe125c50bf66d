//! Schedules: their times, their runs, their changes and their sets.

mod changes;
mod definitions;
mod demand;
mod fire;
mod overlap;
mod owed;
mod sets;

use crate::fixture::{START, World};
use leasehold_core::command::schedules::{ChangeSchedule, ScheduleChange, StoreSchedule};
use leasehold_core::command::{Command, RunDeferred};
use leasehold_core::error::EngineError;
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::log::Notice;
use leasehold_core::record::{AT_ONCE, Execution, Record, Timer};
use leasehold_core::schedule::{
    Address, CatchUp, Definition, Overlap, RunId, RunPolicy, SCHEDULE_TIME_TAG, Schedule, ScheduleOutcome, Target,
    Timing,
};
use leasehold_core::time::{Rfc3339, TimestampMs};
use leasehold_core::wire::decode_request;
use serde_json::{Value, json};
use std::sync::Arc;

const PARTITIONS: u16 = 16;
const YEAR_MS: u64 = 365 * 86_400_000;

/// Returns the instant so many seconds after the start of a world.
fn second(seconds: i64) -> TimestampMs {
    TimestampMs(START.0 + seconds * 1000)
}

fn address(name: &str) -> Address {
    Address::new(PARTITIONS, Namespace::new("tests"), name.to_owned())
}

fn every(seconds: u64) -> Timing {
    Timing { every_ms: Some(seconds * 1000), ..Timing::default() }
}

fn cron(text: &str) -> Timing {
    Timing { cron: Some(text.to_owned()), ..Timing::default() }
}

fn conduct(overlap: Overlap, catch_up: CatchUp) -> RunPolicy {
    RunPolicy { overlap, catch_up, ..RunPolicy::default() }
}

fn job() -> Value {
    json!({"execution": {"kind": "job", "payload": {"n": 1}}})
}

fn chain() -> Value {
    let members = json!([{"name": "a", "kind": "job"}, {"name": "b", "kind": "job", "lane": "late", "after": ["a"]}]);
    json!({"flow": {"kind": "chain", "members": members}})
}

fn define(timing: &Timing, conduct: RunPolicy, target: &Value) -> Result<Definition, EngineError> {
    Definition::new(timing, conduct, &serde_json::from_str::<Target>(&target.to_string()).unwrap())
}

/// Returns a world with the schedule `a`.
fn world(timing: &Timing, conduct: RunPolicy, target: &Value) -> World {
    let mut w = World::new();
    assert_eq!(put(&mut w, timing, conduct, target), ScheduleOutcome::Created);
    w
}

fn put(w: &mut World, timing: &Timing, conduct: RunPolicy, target: &Value) -> ScheduleOutcome {
    let (definition, salt) = (define(timing, conduct, target).unwrap(), w.mint());
    w.run(StoreSchedule {
        address: address("a"),
        definition,
        salt,
        set_number: None,
        is_rollback: None,
        if_version: None,
    })
    .unwrap()
    .outcome
}

fn change(w: &mut World, name: &str, change: ScheduleChange) -> Result<ScheduleOutcome, EngineError> {
    w.run(ChangeSchedule { address: address(name), change }).map(|kept| kept.outcome)
}

fn find(w: &World, name: &str) -> Option<Arc<Schedule>> {
    w.records.get(&address(name).key()).and_then(Record::named)
}

fn stored(w: &World) -> Arc<Schedule> {
    find(w, "a").unwrap()
}

/// Returns the counts of `a`: started, skipped, missed and refused.
fn counts(w: &World) -> [u64; 4] {
    let counts = stored(w).counts;
    [counts.started, counts.skipped, counts.missed, counts.refused]
}

/// Returns the timers by time, after checking that those with a date are exactly those that the schedules name.
fn timers(w: &World) -> Vec<Arc<Timer>> {
    let mut timers: Vec<_> = w.records.values().filter_map(Record::named::<Timer>).collect();
    timers.sort_by_key(|timer| (timer.at, timer.name.clone()));
    let schedules = w.records.values().filter_map(Record::named::<Schedule>);
    let mut named: Vec<_> = schedules.filter_map(|one| Some((one.timer_at?, one.address.timer_name()))).collect();
    named.sort();
    let own = timers.iter().filter(|timer| timer.at != AT_ONCE);
    assert_eq!(own.map(|timer| (timer.at, timer.name.clone())).collect::<Vec<_>>(), named);
    timers
}

fn next_timer(w: &World) -> Option<TimestampMs> {
    timers(w).first().map(|timer| timer.at)
}

/// Sets the clock, and fires timers until none is due. Returns their number.
fn leap(w: &mut World, to: TimestampMs) -> usize {
    w.now = to;
    let mut fired = 0;
    while let Some(timer) = timers(w).into_iter().find(|timer| timer.at <= to) {
        let command: Command = decode_request(timer.command.bytes()).unwrap();
        w.run(RunDeferred::new(command, Some(timer))).unwrap().expect("it is due").expect("it is not refused");
        fired += 1;
    }
    fired
}

/// Lets time pass, so that each timer fires on time.
fn pass_until(w: &mut World, end: TimestampMs) {
    while let Some(at) = next_timer(w).filter(|at| *at <= end) {
        leap(w, at.max(w.now));
    }
    w.now = end;
}

fn time_of(execution: &Execution) -> TimestampMs {
    serde_json::from_value::<Rfc3339>(json!(execution.tags[SCHEDULE_TIME_TAG])).unwrap().0
}

/// Returns the executions of all runs by their nominal time.
fn executions(w: &World) -> Vec<Arc<Execution>> {
    let mut all: Vec<_> = w.records.values().filter_map(Record::as_execution).cloned().collect();
    all.retain(|execution| execution.tags.contains_key(SCHEDULE_TIME_TAG));
    all.sort_by_key(|execution| (time_of(execution), execution.lane_id.clone()));
    all
}

/// Returns the nominal time of each execution, in seconds after the start.
fn seconds(w: &World) -> Vec<i64> {
    executions(w).iter().map(|execution| (time_of(execution).0 - START.0) / 1000).collect()
}

fn last_run(w: &World) -> ExecutionId {
    match stored(w).last_run {
        Some(RunId::Execution(id)) => id,
        other => panic!("{other:?}"),
    }
}

/// Returns the last command's notices about schedules.
fn notices(w: &World) -> Vec<String> {
    let text = |notice: &Notice| match notice {
        Notice::ScheduleChanged { change, .. } => Some(change.clone()),
        Notice::ScheduleSkipped { reason, count, time, .. } => Some(format!("{count} {reason} until {time}")),
        _ => None,
    };
    w.last.events.iter().flat_map(|entry| &entry.notices).filter_map(text).collect()
}
