//! Each time runs or is counted, over edits and pauses.

use super::*;
use ScheduleChange::{Pause, Resume};
use leasehold_generators::Dice;
use std::collections::BTreeSet;

const HOUR_MS: i64 = 3_600_000;

/// Ends one run after another, until no time waits.
fn drain(w: &mut World) {
    leap(w, w.now);
    while stored(w).queued_ms > 0 {
        w.complete(last_run(w));
        assert!(leap(w, w.now) > 0, "the end of a run fires its schedule");
    }
}

#[test]
fn a_time_within_its_jitter_runs_if_the_new_timing_has_it_and_is_missed_otherwise() {
    let rules = RunPolicy { jitter_ms: HOUR_MS as u64, ..RunPolicy::default() };
    for (text, expected) in [("0 2,14 * * *", [1, 0, 0, 0]), ("0 1,14 * * *", [0, 0, 1, 0])] {
        let mut w = world(&cron("0 2 * * *"), rules, &job());
        pass_until(&mut w, TimestampMs(2 * HOUR_MS + 30_000));
        assert_eq!(counts(&w), [0; 4]);
        put(&mut w, &cron(text), rules, &job());
        assert_eq!(notices(&w)[0] == "1 missed until 1970-01-01T02:00:00.000Z", expected[2] == 1);
        pass_until(&mut w, TimestampMs(3 * HOUR_MS));
        assert_eq!(counts(&w), expected, "{text}");
    }
}

#[test]
fn a_backlog_outlives_a_new_end_a_finer_timing_and_a_pause() {
    let rules = conduct(Overlap::Queue, CatchUp::All);
    let mut behind = world(&every(10), rules, &job());
    leap(&mut behind, second(107));
    let ten: Vec<_> = (10..=100).step_by(10).collect();
    for timing in [Timing { ends_at: Some(START.plus(YEAR_MS)), ..every(10) }, every(5)] {
        let mut w = behind.clone();
        put(&mut w, &timing, rules, &job());
        drain(&mut w);
        assert_eq!((&seconds(&w), counts(&w)), (&ten, [10, 0, 0, 0]));
    }
    for (until, skipped) in [(107, 0), (135, 3)] {
        let mut w = behind.clone();
        change(&mut w, "a", Pause).unwrap();
        w.now = second(until);
        change(&mut w, "a", Resume).unwrap();
        drain(&mut w);
        assert_eq!((&seconds(&w), counts(&w)), (&ten, [10, skipped, 0, 0]));
        assert!(stored(&w).extensions.is_empty());
    }
}

#[test]
fn under_latest_a_time_of_the_pause_outdates_the_one_before_it() {
    let mut w = world(&every(10), RunPolicy::default(), &job());
    w.now = second(15);
    change(&mut w, "a", Pause).unwrap();
    w.now = second(35);
    change(&mut w, "a", Resume).unwrap();
    assert_eq!(notices(&w)[1], format!("2 paused until {}", Rfc3339(second(30))));
    assert_eq!((counts(&w), next_timer(&w)), ([0, 2, 1, 0], Some(second(40))));
}

#[test]
fn a_backlog_beyond_the_bounds_keeps_its_newest_times() {
    let rules = conduct(Overlap::Queue, CatchUp::All);
    for (timing, kept) in [(cron("*/2 * * * * *"), 10_000), (every(1), 1001)] {
        let mut w = world(&every(2), rules, &job());
        w.now = second(2_000_000);
        put(&mut w, &timing, rules, &job());
        assert_eq!((counts(&w)[2], next_timer(&w)), (1_000_000 - kept, Some(w.now.minus((kept - 1) * 2000))));
    }
}

#[test]
fn the_counts_equal_a_naive_calendar_over_any_edits_and_pauses() {
    for seed in 0..40 {
        let dice = Dice::new(seed);
        let rules = RunPolicy { jitter_ms: dice.pick(&[0, 4000]), ..conduct(Overlap::Allow, dice.pick(CatchUp::ALL)) };
        let mut w = world(&every(10), rules, &job());
        let (mut period, mut now, mut times, mut may_run) = (10, 0, 0, BTreeSet::new());
        for _ in 0..25 {
            for _ in 0..dice.below(12) {
                now += 1;
                if now % period == 0 {
                    times += 1;
                    may_run.extend(stored(&w).is_active().then_some(now));
                }
            }
            w.now = second(now);
            match dice.below(5) {
                0 => _ = leap(&mut w, second(now)),
                1 | 2 => _ = change(&mut w, "a", dice.pick(&[Pause, Resume, Resume])).unwrap(),
                _ => {
                    period = dice.pick(&[4, 5, 10]);
                    put(&mut w, &every(period as u64), rules, &job());
                }
            }
        }
        change(&mut w, "a", Resume).unwrap();
        put(&mut w, &Timing { ends_at: Some(second(now)), ..every(period as u64) }, rules, &job());
        pass_until(&mut w, second(now + 10));
        assert_eq!((counts(&w).iter().sum::<u64>(), counts(&w)[0]), (times, seconds(&w).len() as u64), "seed {seed}");
        assert!(seconds(&w).iter().all(|time| may_run.remove(time)), "seed {seed}");
    }
}
