//! New definitions, pauses, deletions and steps of the clock.

use super::*;
use ScheduleChange::{Check, Delete, Pause, Resume};
use ScheduleOutcome::{Deleted, NotFound, Paused, Resumed, Unchanged, Updated};
use leasehold_core::command::schedules::FireSchedule;
use leasehold_core::record::{Named, RecordKey};
use leasehold_core::state::PublicState;

fn all() -> RunPolicy {
    conduct(Overlap::Allow, CatchUp::All)
}

#[test]
fn another_spelling_of_the_same_definition_writes_nothing() {
    let mut w = world(&Timing { time_zone: Some("Europe/Berlin".into()), ..cron("0 8 * * MON") }, all(), &job());
    assert_eq!(notices(&w), ["created"]);
    assert_eq!(put(&mut w, &cron("CRON_TZ=Europe/Berlin 0  8 * * mon"), all(), &job()), Unchanged);
    assert!(w.last.is_empty());
}

#[test]
fn a_new_timing_keeps_the_due_times_that_it_has_too_and_a_new_target_keeps_due_times() {
    let mut w = world(&every(10), all(), &job());
    w.now = second(25);
    let mut other = w.clone();
    assert_eq!(put(&mut w, &every(4), all(), &job()), Updated);
    pass_until(&mut w, second(30));
    assert_eq!((seconds(&w), counts(&w)), (vec![20, 28], [2, 0, 1, 0]));
    assert_eq!(put(&mut other, &every(10), all(), &chain()), Updated);
    pass_until(&mut other, second(25));
    assert_eq!(seconds(&other), [10, 10, 20, 20]);
}

#[test]
fn a_pause_drops_its_times_outlasts_a_put_and_ends_no_run() {
    let mut w = world(&every(10), all(), &job());
    pass_until(&mut w, second(10));
    assert_eq!([Pause, Pause].map(|pause| change(&mut w, "a", pause)), [Ok(Paused), Ok(Unchanged)]);
    assert_eq!((put(&mut w, &every(5), all(), &job()), next_timer(&w)), (Updated, None));
    w.now = second(42);
    w.run(FireSchedule { address: address("a") }).unwrap();
    assert_eq!([Resume, Resume].map(|resume| change(&mut w, "a", resume)), [Ok(Resumed), Ok(Unchanged)]);
    pass_until(&mut w, second(45));
    assert_eq!((seconds(&w), counts(&w)), (vec![10, 45], [2, 6, 0, 0]));
    assert_eq!(executions(&w)[0].vector().public_state(), PublicState::Waiting);
}

#[test]
fn a_deletion_leaves_only_the_runs() {
    let mut w = world(&every(10), all(), &job());
    pass_until(&mut w, second(10));
    let run = last_run(&w);
    assert_eq!((change(&mut w, "a", Delete), notices(&w)), (Ok(Deleted), vec!["deleted".to_owned()]));
    assert_eq!([Delete, Pause, Resume].map(|any| change(&mut w, "a", any).unwrap()), [NotFound; 3]);
    assert!(!w.records.keys().any(|key| matches!(key, RecordKey::Named(_))));
    assert_eq!(w.public_state(run), PublicState::Waiting);
}

#[test]
fn after_a_step_back_it_rests_until_a_resume() {
    for overlap in [Overlap::Allow, Overlap::Queue] {
        let mut w = world(&every(10), conduct(overlap, CatchUp::Latest), &job());
        leap(&mut w, second(10));
        leap(&mut w, START.plus(YEAR_MS));
        assert_eq!(stored(&w).ahead(w.now), None);
        assert_eq!(leap(&mut w, second(25)), 0);
        assert_eq!(stored(&w).ahead(w.now), Some(START.plus(YEAR_MS)));
        assert_eq!(change(&mut w, "a", Resume), Ok(Resumed));
        assert_eq!((stored(&w).ahead(w.now), next_timer(&w)), (None, Some(second(30))));
    }
}

#[test]
fn a_time_that_comes_again_after_a_resume_makes_no_second_run() {
    let mut w = world(&every(10), all(), &job());
    pass_until(&mut w, second(20));
    w.now = second(19);
    assert_eq!([Resume, Pause, Resume].map(|any| change(&mut w, "a", any).unwrap()), [Unchanged, Paused, Resumed]);
    assert_eq!(next_timer(&w), Some(second(30)), "a small difference between clocks repeats nothing");
    w.now = second(5);
    assert_eq!(change(&mut w, "a", Resume), Ok(Resumed));
    pass_until(&mut w, second(30));
    assert_eq!((seconds(&w), counts(&w)), (vec![10, 20, 30], [3, 2, 0, 0]));
}

#[test]
fn a_check_finds_and_sets_a_missing_timer() {
    let mut w = world(&every(10), all(), &job());
    let checks = |w: &mut World| [false, true, false].map(|mend| change(w, "a", Check { mend }).unwrap());
    assert_eq!(checks(&mut w), [Unchanged; 3]);
    w.records.remove(&timers(&w)[0].key());
    assert_eq!((checks(&mut w), next_timer(&w)), ([Updated, Updated, Unchanged], Some(second(10))));
    change(&mut w, "a", Pause).unwrap();
    assert_eq!(checks(&mut w), [Unchanged; 3]);
}

#[test]
fn the_place_of_a_schedule_and_the_id_of_its_run_never_change() {
    let mut w = world(&every(10), all(), &job());
    leap(&mut w, second(10));
    assert_eq!(last_run(&w).to_string(), "{fp:1}:0000000f-6950-750a-a929-f2eedb3931ba");
}
