//! `put_schedule`: its timer creates the runs.

use crate::case::Case;
use crate::timed::{of_flow, put, shown};
use leasehold_contract::{ResumeSchedule, ScheduleOutcome, SetLaneState};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::state::{LaneState, PublicState};
use leasehold_tests::harness::act::cancellation;
use serde_json::json;

/// Returns the executions of a schedule, newest first.
async fn runs(case: &Case, name: &str) -> Vec<ExecutionId> {
    shown(case, name).await.runs.iter().filter_map(|run| run.execution_id).collect()
}

pub async fn each_time_fires_once_across_a_kill(case: &mut Case) {
    let start = case.now();
    put(case, "each", &json!({"overlap": "allow", "catch_up": "all"})).await;
    put(case, "alone", &of_flow()).await;
    case.pass(9_999).await;
    assert_eq!(shown(case, "each").await.runs, []);
    case.pass(1).await;
    case.kill_for(25_000).await;
    case.pass(1000).await;
    let (each, alone) = (shown(case, "each").await, shown(case, "alone").await);
    let times: Vec<_> = each.runs.iter().map(|run| run.scheduled_at.0.since(start)).collect();
    assert_eq!(times, [30_000, 20_000, 10_000]);
    for run in each.runs {
        assert_eq!(case.record(run.execution_id.unwrap()).await.tags["schedule.time"], run.scheduled_at.to_string());
    }
    assert_eq!(json!(alone.counts), json!({"started": 1, "skipped": 1, "missed": 1, "refused": 0}));
}

pub async fn an_open_run_is_replaced_or_waited_for_and_a_closed_lane_drops_the_time(case: &mut Case) {
    case.engine.set_lane_state(SetLaneState::new(LaneId::new("closed"), LaneState::Draining)).await.unwrap();
    put(case, "refused", &json!({"every_ms": 1000, "execution": {"kind": "job", "lane": "closed"}})).await;
    for overlap in ["replace", "queue"] {
        put(case, overlap, &json!({"every_ms": 1000, "overlap": overlap})).await;
    }
    case.pass(2000).await;
    let [new, old] = runs(case, "replace").await[..] else { panic!("two runs") };
    for (id, state) in [(old, PublicState::Cancelled), (new, PublicState::Waiting)] {
        assert_eq!(case.record(id).await.vector().public_state(), state);
    }
    let refused = shown(case, "refused").await;
    assert_eq!((refused.counts.refused, refused.runs.len(), refused.refusal.is_some()), (2, 0, true));

    case.pass(1000).await;
    let queued = shown(case, "queue").await;
    assert_eq!((queued.is_queued, queued.next_at.unwrap().0), (true, case.now().plus(2000)));
    let [open] = runs(case, "queue").await[..] else { panic!("one run") };
    case.engine.cancel_execution(cancellation(open)).await.unwrap();
    case.pass(1).await;
    assert_eq!(runs(case, "queue").await.len(), 2);
}

pub async fn jitter_delays_a_run_and_the_window_drops_old_times(case: &mut Case) {
    let time = case.now().plus(1000);
    let due_at = put(case, "late", &json!({"every_ms": 1000, "jitter_ms": 60_000})).await.schedule.unwrap().next_at;
    let jitter_ms = due_at.unwrap().0.since(time);
    assert!((1..1000).contains(&jitter_ms), "{jitter_ms}");
    case.pass(1000 + jitter_ms - 1).await;
    assert_eq!(runs(case, "late").await, []);
    case.pass(1).await;
    assert_eq!(shown(case, "late").await.runs[0].scheduled_at.0, time);

    let fields = json!({"every_ms": 1000, "overlap": "allow", "catch_up": "all", "catch_up_window_ms": 2000});
    put(case, "recent", &fields).await;
    case.kill_for(5000).await;
    case.settle().await;
    let counts = shown(case, "recent").await.counts;
    assert_eq!((counts.started, counts.missed), (2, 3));
}

pub async fn a_step_of_the_clock_is_an_outage_forwards_and_repeats_nothing_backwards(case: &mut Case) {
    put(case, "a", &json!({"every_ms": 1000, "overlap": "allow"})).await;
    case.assumptions.clock_stepped_back = true;
    case.clock.step_wall(60_000);
    // A new engine reads the clock at once.
    case.restart().await;
    case.pass(1000).await;
    let before = shown(case, "a").await.counts;
    assert!(before.started <= 2 && before.started + before.missed == 61, "{before:?}");
    case.clock.step_wall(-30_000);
    case.restart().await;
    case.pass(2000).await;
    let resting = shown(case, "a").await;
    assert_eq!((resting.counts, resting.ahead_at.is_some()), (before, true));
    assert_eq!(case.engine.resume_schedule(ResumeSchedule::new("a")).await.unwrap().outcome, ScheduleOutcome::Resumed);
    case.pass(1000).await;
    assert_eq!(shown(case, "a").await.counts.started, before.started + 1);
}

pub async fn an_unclaimed_run_causes_a_warning_unless_it_gives_way(case: &mut Case) {
    for (name, replaces) in [("stuck", false), ("fresh", true)] {
        put(case, name, &json!({"every_ms": 1000, "replace_unclaimed": replaces})).await;
    }
    case.pass(4000).await;
    let (stuck, fresh) = (shown(case, "stuck").await, shown(case, "fresh").await);
    assert!(stuck.warnings.concat().starts_with("stuck has skipped 3 runs in a row"), "{stuck:?}");
    assert_eq!((fresh.replace_unclaimed, fresh.counts.started, fresh.warnings.len()), (true, 4, 0));
}

crate::suite::cases! {
    an_unclaimed_run_causes_a_warning_unless_it_gives_way
    each_time_fires_once_across_a_kill
    an_open_run_is_replaced_or_waited_for_and_a_closed_lane_drops_the_time
    jitter_delays_a_run_and_the_window_drops_old_times
    a_step_of_the_clock_is_an_outage_forwards_and_repeats_nothing_backwards
}
