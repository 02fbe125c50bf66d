//! Due times become runs.

use super::*;
use leasehold_core::command::Operation;
use leasehold_core::command::schedules::FireSchedule;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::record::{Lane, RecordKey};
use leasehold_core::state::{LaneState, PublicState};
use leasehold_generators::Dice;

fn set_lane(w: &mut World, lane: &'static str, state: LaneState) {
    let lane = Lane { lane_id: LaneId::new(lane), state, registered_at: START };
    w.records.insert(RecordKey::Lane(lane.lane_id.clone()), Record::Lane(Arc::new(lane)));
}

fn states(w: &World) -> Vec<PublicState> {
    executions(w).iter().map(|execution| execution.vector().public_state()).collect()
}

#[test]
fn a_time_makes_one_run_and_never_early() {
    let mut w = world(&every(10), conduct(Overlap::Allow, CatchUp::Latest), &job());
    let fire = || FireSchedule { address: address("a") };
    w.now = second(10).minus(1);
    w.run(fire()).unwrap();
    assert!(w.last.is_empty());
    assert_eq!((leap(&mut w, second(10)), seconds(&w)), (1, vec![10]));
    let own = w.last.changes.iter().filter(|change| matches!(change.key, RecordKey::Named(_)));
    assert_eq!(own.count(), 3, "the schedule, the old timer and the new one");
    w.run(fire()).unwrap();
    assert!(w.last.is_empty(), "a repeat finds nothing due");
    pass_until(&mut w, second(35));
    assert_eq!((seconds(&w), next_timer(&w), counts(&w)), (vec![10, 20, 30], Some(second(40)), [3, 0, 0, 0]));
}

#[test]
fn a_run_has_the_target_its_tags_and_an_id_that_depends_on_the_salt() {
    let target = json!({"execution": {"kind": "job", "payload": [1], "priority": 7, "tags": {"a.b": "c"}}});
    let run = |mints| {
        let mut w = World::new();
        (0..mints).for_each(|_| _ = w.mint());
        put(&mut w, &every(10), RunPolicy::default(), &target);
        leap(&mut w, second(12));
        (w.execution(last_run(&w)), w.payload(last_run(&w)))
    };
    let (execution, payload) = run(0);
    let tags = json!({"a.b": "c", "schedule.name": "a", "schedule.time": "1970-01-01T00:16:50.000Z"});
    assert_eq!((json!(*execution.tags), execution.priority, payload), (tags, 7, Some("[1]".into())));
    assert_eq!((execution.spec.namespace.as_str(), execution.id.partition()), ("tests", address("a").partition));
    assert_eq!(run(0).0.id, execution.id);
    assert_ne!(run(1).0.id, execution.id);
}

#[test]
fn skip_drops_a_time_while_the_last_run_is_open() {
    let mut w = world(&every(10), RunPolicy::default(), &job());
    pass_until(&mut w, second(30));
    assert_eq!(notices(&w), ["1 overlap until 1970-01-01T00:17:10.000Z"]);
    w.cancel(last_run(&w));
    pass_until(&mut w, second(40));
    w.records.remove(&RecordKey::Execution(last_run(&w).uuid()));
    pass_until(&mut w, second(50));
    assert_eq!((seconds(&w), counts(&w)), (vec![10, 50], [3, 2, 0, 0]), "a removed run is not open");
}

#[test]
fn queue_looks_again_with_doubling_pauses_and_loses_no_time() {
    let mut w = world(&every(100), conduct(Overlap::Queue, CatchUp::All), &job());
    pass_until(&mut w, second(200));
    for pause in [1, 2, 4, 8, 16, 32, 60, 60] {
        let next = w.now.plus(pause * 1000);
        assert_eq!(next_timer(&w), Some(next));
        leap(&mut w, next);
    }
    w.cancel(last_run(&w));
    let now = w.now;
    leap(&mut w, now);
    assert_eq!((seconds(&w), counts(&w)), (vec![100, 200], [2, 0, 0, 0]));
    assert_eq!(next_timer(&w), Some(now.plus(1000)), "the pause begins again");
}

#[test]
fn queue_keeps_only_the_newest_time_by_default() {
    let mut w = world(&every(10), conduct(Overlap::Queue, CatchUp::Latest), &job());
    pass_until(&mut w, second(45));
    w.cancel(last_run(&w));
    pass_until(&mut w, second(51));
    assert_eq!((seconds(&w), counts(&w)), (vec![10, 40], [2, 0, 2, 0]));
}

#[test]
fn replace_cancels_the_last_run_in_the_commit_of_the_next() {
    use PublicState::{Cancelled, Waiting, WaitingChildren};
    for (target, expected) in
        [(job(), vec![Cancelled, Waiting]), (chain(), vec![Cancelled, Cancelled, Waiting, WaitingChildren])]
    {
        let mut w = world(&every(10), conduct(Overlap::Replace, CatchUp::Latest), &target);
        leap(&mut w, second(10));
        w.lease(executions(&w)[0].id);
        assert_eq!((leap(&mut w, second(20)), states(&w)), (1, expected));
    }
}

#[test]
fn a_flow_lies_in_the_partition_of_its_schedule_and_is_open_until_all_members_end() {
    let mut w = world(&every(10), RunPolicy::default(), &chain());
    leap(&mut w, second(10));
    let Some(RunId::Flow(flow_id)) = stored(&w).last_run else { panic!("no flow") };
    let config = PartitionConfig { num_flow_partitions: PARTITIONS, ..PartitionConfig::default() };
    assert_eq!(config.of_flow(flow_id), address("a").partition);
    assert_eq!(w.flow(flow_id).tags, executions(&w)[0].tags);
    w.check(flow_id);
    w.cancel(executions(&w)[1].id);
    leap(&mut w, second(20));
    w.complete(executions(&w)[0].id);
    leap(&mut w, second(30));
    assert_eq!((seconds(&w), counts(&w)), (vec![10, 10, 30, 30], [2, 1, 0, 0]));
    assert_eq!(w.asked.len(), 1, "a second load could meet a later time, and so on for ever: {:?}", w.asked);
}

#[test]
fn a_refused_run_leaves_nothing_and_the_schedule_goes_on() {
    let mut w = world(&every(10), conduct(Overlap::Replace, CatchUp::Latest), &chain());
    leap(&mut w, second(10));
    set_lane(&mut w, "late", LaneState::Draining);
    leap(&mut w, second(20));
    assert_eq!(states(&w), [PublicState::Waiting, PublicState::WaitingChildren], "the last run is not cancelled");
    assert_eq!(notices(&w), ["1 refused until 1970-01-01T00:17:00.000Z"]);
    assert!(stored(&w).refusal.as_ref().unwrap().contains("lane late"));
    set_lane(&mut w, "late", LaneState::Active);
    leap(&mut w, second(30));
    assert_eq!((seconds(&w), counts(&w), &stored(&w).refusal), (vec![10, 10, 30, 30], [2, 0, 0, 1], &None));
}

#[test]
fn a_damaged_target_keeps_the_timer() {
    let mut w = world(&every(10), RunPolicy::default(), &job());
    w.records.remove(&address("a").target_key());
    w.now = second(10);
    let command = FireSchedule { address: address("a") }.into_command();
    crate::fixture::refused(w.run(RunDeferred::new(command, timers(&w).pop())), "corruption");
    assert_eq!(next_timer(&w), Some(second(10)));
}

#[test]
fn an_outage_of_ten_years_takes_one_commit() {
    for (timing, missed) in [(every(1), 10 * YEAR_MS / 1000 - 1), (cron("* * * * * *"), 10_000)] {
        let mut w = world(&timing, RunPolicy::default(), &job());
        assert_eq!(leap(&mut w, START.plus(10 * YEAR_MS)), 1);
        assert_eq!((time_of(&executions(&w)[0]), counts(&w)), (w.now, [1, 0, missed, 0]));
        assert_eq!(notices(&w), [format!("{missed} missed until {}", Rfc3339(w.now.minus(1000)))]);
    }
}

#[test]
fn all_keeps_each_time_within_the_window_in_bounded_commits() {
    let all = RunPolicy { catch_up_window_ms: Some(39_000), ..conduct(Overlap::Allow, CatchUp::All) };
    let mut w = world(&every(1), all, &job());
    assert_eq!(leap(&mut w, second(1_000_000)), 3);
    assert_eq!((seconds(&w), counts(&w)), ((999_961..=1_000_000).collect(), [40, 0, 999_960, 0]));
    let remembered: Vec<_> = stored(&w).runs.iter().map(|run| run.time).collect();
    assert_eq!(remembered, (999_991..=1_000_000).rev().map(second).collect::<Vec<_>>());
}

#[test]
fn the_largest_flow_gets_a_commit_for_each_run() {
    let members: Vec<_> = (0..96).map(|name| json!({"name": name.to_string(), "kind": "job"})).collect();
    let target = json!({"flow": {"kind": "wide", "members": members}});
    let mut w = world(&every(10), conduct(Overlap::Allow, CatchUp::All), &target);
    assert_eq!(leap(&mut w, second(20)), 2);
    assert_eq!((executions(&w).len(), w.largest <= w.limits.rows), (192, true));
}

#[test]
fn the_window_also_drops_the_newest_time() {
    let mut w = world(&every(100), RunPolicy { catch_up_window_ms: Some(5000), ..RunPolicy::default() }, &job());
    leap(&mut w, second(205).plus(1));
    leap(&mut w, second(305));
    assert_eq!((seconds(&w), counts(&w)), (vec![300], [1, 0, 2, 0]));
}

#[test]
fn jitter_is_repeatable_and_stays_below_its_bound_and_before_the_next_time() {
    for (jitter_ms, bound_ms) in [(3000, 3000), (u64::MAX, 10_000)] {
        let delays = |mints| {
            let mut w = World::new();
            (0..mints).for_each(|_| _ = w.mint());
            let window = RunPolicy { catch_up_window_ms: Some(1000), ..conduct(Overlap::Allow, CatchUp::Latest) };
            put(&mut w, &every(10), RunPolicy { jitter_ms, ..window }, &job());
            pass_until(&mut w, second(310).minus(1));
            executions(&w).iter().map(|run| run.spec.created_at.0 - time_of(run).0).collect::<Vec<_>>()
        };
        let found = delays(0);
        assert_eq!((found.len(), &found), (30, &delays(1)));
        assert!(found.iter().all(|delay| (0..bound_ms).contains(delay)), "{found:?}");
        assert!(found.iter().any(|delay| *delay < bound_ms / 3) && found.iter().any(|delay| *delay > bound_ms / 2));
    }
}

#[test]
fn the_start_and_the_end_are_times_and_nothing_lies_beyond_them() {
    for timing in [every(20), cron("*/20 * * * * *")] {
        let timing = Timing { starts_at: Some(second(100)), ends_at: Some(second(140)), ..timing };
        let mut w = world(&timing, conduct(Overlap::Allow, CatchUp::Latest), &job());
        let mut late = w.clone();
        pass_until(&mut w, second(1000));
        assert_eq!((seconds(&w), next_timer(&w)), (vec![100, 120, 140], None));
        leap(&mut late, second(1000));
        assert_eq!((seconds(&late), counts(&late)), (vec![140], [1, 0, 2, 0]));
    }
}

#[test]
fn every_time_is_counted_once_whatever_the_rules_and_the_outages() {
    for seed in 0..60 {
        let dice = Dice::new(seed);
        let overlap = dice.pick(Overlap::ALL);
        let may_keep_all = matches!(overlap, Overlap::Allow | Overlap::Queue);
        let rules = RunPolicy {
            jitter_ms: dice.pick(&[0, 4000, 60_000]),
            catch_up_window_ms: dice.pick(&[None, Some(1000), Some(25_000)]),
            ..conduct(overlap, if may_keep_all { dice.pick(CatchUp::ALL) } else { CatchUp::Latest })
        };
        let mut w = world(&if dice.one_in(2) { every(10) } else { cron("*/10 * * * * *") }, rules, &job());
        for _ in 0..25 {
            let to = w.now.plus(dice.below(40_000)).minus(dice.below(2) * 15_000);
            leap(&mut w, to);
            set_lane(&mut w, "default", if dice.one_in(5) { LaneState::Disabled } else { LaneState::Active });
            if let Some(RunId::Execution(id)) = stored(&w).last_run.filter(|_| dice.one_in(2)) {
                w.now = w.now.max(w.execution(id).last_mutation_at);
                w.cancel(id);
            }
            let (mut times, counts) = (seconds(&w), counts(&w));
            times.dedup();
            assert_eq!(counts.iter().sum::<u64>(), stored(&w).cursor.since(START) / 10_000, "seed {seed}");
            assert_eq!((times.len() as u64, executions(&w).len()), (counts[0], times.len()), "seed {seed}");
            assert!(executions(&w).iter().all(|run| run.spec.created_at >= time_of(run)), "seed {seed}");
        }
    }
}
