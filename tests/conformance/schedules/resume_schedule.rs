//! `resume_schedule`: lets a schedule count from now.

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
    assert_eq!(shown(case, "a").await.next_at.unwrap().0, start.plus(30_000));
}

crate::suite::cases! {
    codes []
    the_times_of_the_pause_stay_dropped
}
