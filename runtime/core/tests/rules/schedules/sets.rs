//! Declared sets, while old and new workers run side by side.

use super::*;
use crate::fixture::refused;
use ScheduleOutcome::{Created, Deleted, Superseded, Unchanged, Updated};
use leasehold_core::command::schedules::{DeclareSet, SetDeclared};
use leasehold_core::record::StoredCommand;

/// Returns the set of the owner `app`, from names and intervals.
fn set(w: &mut World, members: &[(&str, u64)]) -> DeclareSet {
    let member = |(name, seconds): &(&str, u64)| {
        ((*name).to_owned(), define(&every(*seconds), conduct(Overlap::Allow, CatchUp::All), &job()).unwrap())
    };
    let (namespace, owner, members) = (Namespace::new("tests"), "app".to_owned(), members.iter().map(member).collect());
    DeclareSet { namespace, owner, members, partitions: PARTITIONS, salt: w.mint() }
}

fn deliver(w: &mut World, sends: &[StoredCommand]) {
    for send in sends {
        w.run(RunDeferred::new(decode_request(send.bytes()).unwrap(), None)).unwrap().unwrap().unwrap();
    }
}

/// Declares a set and delivers its intents, which it also returns.
fn declared(w: &mut World, members: &[(&str, u64)]) -> (SetDeclared, Vec<StoredCommand>) {
    let args = set(w, members);
    let (answer, sends) = (w.run(args).unwrap(), w.last.sends.clone());
    deliver(w, &sends);
    (answer, sends)
}

fn declare(w: &mut World, members: &[(&str, u64)]) -> ScheduleOutcome {
    declared(w, members).0.outcome
}

fn interval(w: &World) -> u64 {
    find(w, "app:a").unwrap().timing.every_ms.unwrap() / 1000
}

#[test]
fn a_new_set_wins_at_once_and_sends_only_its_differences() {
    let mut w = World::new();
    assert_eq!(declare(&mut w, &[("a", 10), ("b", 10), ("c", 10)]), Created);
    assert_ne!(find(&w, "app:a").unwrap().salt, find(&w, "app:b").unwrap().salt);
    let (answer, sends) = declared(&mut w, &[("a", 10), ("b", 20), ("d", 10)]);
    assert_eq!((answer.outcome, sends.len(), timers(&w).len()), (Updated, 3, 3));
    assert_eq!(json!([answer.changed, answer.retired]), json!([["app:b", "app:d"], ["app:c"]]));
    assert_eq!(declare(&mut w, &[("d", 10), ("b", 20), ("a", 10)]), Unchanged);
    assert!(w.last.is_empty());
}

#[test]
fn a_retired_schedule_rests_until_it_is_declared_again_and_a_pause_outlasts_both() {
    let mut w = World::new();
    declare(&mut w, &[("a", 10), ("b", 10)]);
    change(&mut w, "app:b", ScheduleChange::Pause).unwrap();
    declare(&mut w, &[]);
    assert_eq!((notices(&w), next_timer(&w)), (vec!["retired".to_owned()], None));
    w.now = second(35);
    declare(&mut w, &[("a", 10), ("b", 20)]);
    pass_until(&mut w, second(40));
    assert_eq!((seconds(&w), find(&w, "app:b").unwrap().is_paused), (vec![40], true));
}

#[test]
fn an_old_worker_undoes_no_deployment() {
    let mut w = World::new();
    declare(&mut w, &[("a", 10)]);
    declare(&mut w, &[("a", 20)]);
    for _ in 0..10 {
        assert_eq!(declare(&mut w, &[("a", 10)]), Superseded);
        w.pass(120_000);
        assert_eq!(declare(&mut w, &[("a", 20)]), Unchanged);
    }
    assert_eq!(interval(&w), 20);
}

#[test]
fn an_earlier_set_wins_after_three_minutes_without_the_present_one() {
    let mut w = World::new();
    for seconds in [5, 10, 20] {
        declare(&mut w, &[("a", seconds)]);
    }
    w.now = second(1000);
    assert_eq!(declared(&mut w, &[("a", 10)]).0.wins_at, Some(second(1180)));
    w.now = second(1180).minus(1);
    assert_eq!(declare(&mut w, &[("a", 10)]), Superseded);
    assert!(w.last.is_empty(), "a repeated challenge writes nothing");
    w.pass(1);
    assert_eq!(declare(&mut w, &[("a", 5)]), Superseded, "each set waits for itself");
    assert_eq!((declare(&mut w, &[("a", 10)]), interval(&w)), (Updated, 10));
    assert_eq!(declare(&mut w, &[("a", 20)]), Superseded);
    w.now = second(0);
    assert_eq!(declared(&mut w, &[("a", 20)]).0.wins_at, Some(second(180)), "a step back does not block it");
}

#[test]
fn only_the_last_eight_sets_are_recognised() {
    let mut w = World::new();
    for seconds in 1..=10 {
        declare(&mut w, &[("a", seconds)]);
    }
    assert_eq!([2, 1].map(|seconds| declare(&mut w, &[("a", seconds)])), [Superseded, Updated]);
}

#[test]
fn a_repeated_intent_changes_nothing_even_after_a_deletion() {
    let mut w = World::new();
    let first = declared(&mut w, &[("a", 10), ("b", 10)]).1;
    refused(change(&mut w, "app:b", ScheduleChange::Delete), "invalid_input");
    let retiring = declared(&mut w, &[]).1;
    let last = declared(&mut w, &[("a", 20)]).1;
    assert_eq!(change(&mut w, "app:b", ScheduleChange::Delete), Ok(Deleted));
    let before = w.records.clone();
    deliver(&mut w, &[last, retiring, first].concat());
    assert_eq!((w.records == before, timers(&w).len()), (true, 1));
    declare(&mut w, &[("b", 10)]);
    assert!(find(&w, "app:b").unwrap().is_active());
}

#[test]
fn a_set_beyond_its_limits_is_refused_whole() {
    let mut w = World::new();
    let small = define(&every(1), RunPolicy::default(), &job()).unwrap();
    let large = json!({"execution": {"kind": "job", "payload": "x".repeat(62_000)}});
    let large = define(&every(1), RunPolicy::default(), &large).unwrap();
    for (owner, count, definition, code) in [
        ("a:b", 1, &small, "invalid_input"),
        (&"o".repeat(255), 1, &small, "invalid_input"),
        ("app", 257, &small, "invalid_input"),
        ("app", 17, &large, "payload_too_large"),
    ] {
        let members = (0..count).map(|name| (name.to_string(), definition.clone())).collect();
        let args = DeclareSet { owner: owner.to_owned(), members, ..set(&mut w, &[]) };
        refused(w.run(args), code);
    }
    assert!(w.records.is_empty());
}

#[test]
fn a_rollback_catches_up_unless_the_release_has_run_a_time_or_is_a_week_old() {
    const WEEK: i64 = 7 * 86_400;
    for (release, wins_at, runs, skipped) in [
        (&[][..], 1100, vec![1000], 0),
        (&[("a", 5000)], 1100, vec![1000], 0),
        (&[("a", 1900)], 1100, vec![900], 0),
        (&[("renamed", 1000)], 1100, vec![1000], 1),
        (&[], WEEK + 1100, vec![], 605),
    ] {
        let mut w = World::new();
        declare(&mut w, &[("a", 1000)]);
        w.now = second(880);
        declare(&mut w, release);
        assert_eq!(declare(&mut w, &[("a", 1000)]), Superseded);
        pass_until(&mut w, second(wins_at));
        assert_eq!(declare(&mut w, &[("a", 1000)]), Updated);
        pass_until(&mut w, second(wins_at));
        assert_eq!((seconds(&w), find(&w, "app:a").unwrap().counts.skipped), (runs, skipped), "{release:?}");
    }
}
