//! Triggers and backfills.

use super::*;
use crate::fixture::refused;
use leasehold_core::command::schedules::{BackfillRuns, TriggerRun};
use leasehold_core::record::{Kinded, RecordKey};
use leasehold_core::retention::Horizon;
use leasehold_core::trace::TraceContext;
use std::collections::BTreeSet;

fn trigger(w: &mut World, key: &str) -> (ScheduleOutcome, RunId) {
    let (outcome, id) =
        w.run(TriggerRun { address: address("a"), key: key.to_owned(), minted_at: None, trace: None }).unwrap();
    (outcome, id.unwrap())
}

/// Returns the runs created, the runs found and the next time.
fn backfill(w: &mut World, from: i64, until: i64, again: bool) -> Result<(u32, u32, Option<TimestampMs>), EngineError> {
    let args =
        BackfillRuns { address: address("a"), from_at: second(from), until_at: second(until), again, limit: 1000 };
    w.run(args).map(Option::unwrap).map(|done| (done.created, done.existing, done.next))
}

#[test]
fn a_trigger_ignores_pause_and_overlap_and_runs_once_for_each_key() {
    let mut w = world(&every(10), RunPolicy::default(), &job());
    trigger(&mut w, "before");
    leap(&mut w, second(10));
    change(&mut w, "a", ScheduleChange::Pause).unwrap();
    w.now = second(13);
    let (outcome, id) = trigger(&mut w, "k");
    assert_eq!((outcome, seconds(&w), counts(&w)), (ScheduleOutcome::Started, vec![0, 10, 13], [1, 0, 0, 0]));
    w.now = second(99);
    put(&mut w, &every(10), RunPolicy::default(), &chain());
    assert_eq!(trigger(&mut w, "k"), (ScheduleOutcome::Duplicate, id), "also under a target of the other sort");
    w.records.remove(&RecordKey::Execution(executions(&w)[2].id.uuid()));
    assert_eq!(trigger(&mut w, "k").0, ScheduleOutcome::Started);
}

#[test]
fn a_backfill_creates_only_the_missing_runs_of_past_times() {
    let mut w = world(&every(10), RunPolicy::default(), &job());
    pass_until(&mut w, second(25));
    change(&mut w, "a", ScheduleChange::Pause).unwrap();
    w.now = second(45);
    assert_eq!(backfill(&mut w, -10, 10, false), Ok((2, 0, None)));
    assert_eq!(backfill(&mut w, -10, 1000, false), Ok((3, 3, None)));
    assert_eq!((seconds(&w), counts(&w)), (vec![-10, 0, 10, 20, 30, 40], [1, 1, 0, 0]));
    assert_eq!(backfill(&mut w, -500, 0, false), Ok((16, 0, Some(second(-340)))));
    refused(backfill(&mut w, 5, 5, false), "invalid_input");
}

#[test]
fn a_backfill_leaves_the_times_that_the_timer_owes() {
    let mut w = world(&every(10), conduct(Overlap::Queue, CatchUp::All), &job());
    pass_until(&mut w, second(35));
    assert_eq!(backfill(&mut w, 0, 100, false), Ok((1, 1, None)));
}

#[test]
fn a_time_up_to_the_horizon_needs_again() {
    let mut w = world(&every(10), RunPolicy::default(), &job());
    leap(&mut w, second(40));
    w.records.insert(Horizon::record_key(), Arc::new(Horizon { up_to: second(20) }).into_record());
    assert!(refused(backfill(&mut w, 20, 50, false), "invalid_input").to_string().contains("set `again`"));
    assert_eq!(backfill(&mut w, 21, 50, false), Ok((1, 1, None)));
    assert_eq!(backfill(&mut w, 20, 50, true), Ok((1, 2, None)));
    assert_eq!(backfill(&mut w, 20, 50, false), Ok((0, 3, None)), "a stored run needs no judgement");
}

#[test]
fn a_backfill_of_a_pause_leaves_the_times_that_were_due_before_it() {
    let mut w = world(&every(10), conduct(Overlap::Allow, CatchUp::All), &job());
    w.now = second(25);
    change(&mut w, "a", ScheduleChange::Pause).unwrap();
    w.now = second(35);
    assert_eq!((backfill(&mut w, 10, 100, false), seconds(&w)), (Ok((1, 0, None)), vec![30]));
    w.now = second(45);
    change(&mut w, "a", ScheduleChange::Resume).unwrap();
    leap(&mut w, second(45));
    assert_eq!((backfill(&mut w, 10, 100, false), seconds(&w)), (Ok((1, 3, None)), vec![10, 20, 30, 40]));
}

#[test]
fn each_member_of_a_triggered_flow_gets_the_trace() {
    let mut w = world(&every(10), RunPolicy::default(), &chain());
    let trace = Some(TraceContext::new(&format!("00-{:032x}-{:016x}-01", 1, 2), None).unwrap());
    w.run(TriggerRun { address: address("a"), key: "k".to_owned(), minted_at: None, trace: trace.clone() }).unwrap();
    let found: Vec<_> = executions(&w).iter().map(|run| run.extras.get()?.trace_context.clone()).collect();
    assert_eq!(found, [trace.clone(), trace]);
}

#[test]
fn runs_keep_their_seeds_after_a_restore_unless_a_backfill_repeats_them() {
    for (target, members) in [(job(), 1), (chain(), 2)] {
        let backup = world(&every(10), RunPolicy::default(), &target);
        let seeds = |now: i64, again: bool| {
            let mut w = backup.clone();
            leap(&mut w, second(now));
            trigger(&mut w, "k");
            backfill(&mut w, -10, 0, again).unwrap();
            executions(&w).iter().filter_map(|run| Some(run.seed().unwrap()?.hash)).collect::<BTreeSet<_>>()
        };

        assert_eq!(seeds(11, false).len(), 3 * members);
        assert_eq!(seeds(11, false), seeds(17, false));
        assert_eq!(seeds(11, true).len(), 2 * members);
    }
}
