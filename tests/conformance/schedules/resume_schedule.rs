//! `resume_schedule`: ends a pause, and counts its times.

use crate::case::Case;
use crate::timed::{put, shown};
use leasehold_contract::ScheduleOutcome::{NotFound, Resumed, Unchanged};
use leasehold_contract::{PauseSchedule, ResumeSchedule};
use serde_json::json;

pub async fn the_times_of_the_pause_stay_dropped(case: &mut Case) {
    let start = case.now();
    put(case, "a", &json!({})).await;
    case.engine.pause_schedule(PauseSchedule::new("a")).await.unwrap();
    case.advance(25_000);
    for (name, outcome) in [("a", Resumed), ("a", Unchanged), ("b", NotFound)] {
        assert_eq!(case.engine.resume_schedule(ResumeSchedule::new(name)).await.unwrap().outcome, outcome);
    }
    let schedule = shown(case, "a").await;
    assert_eq!((schedule.next_at.unwrap().0, schedule.counts.skipped), (start.plus(30_000), 2));
}

crate::suite::cases! {
    codes []
    the_times_of_the_pause_stay_dropped
}
