//! `pause_schedule`: drops the times of a schedule.

use crate::case::Case;
use crate::timed::put;
use leasehold_contract::ScheduleOutcome::{NotFound, Paused, Unchanged};
use leasehold_contract::{PauseSchedule, ScheduleState};
use serde_json::json;

pub async fn a_pause_outlasts_a_restart_and_a_new_definition(case: &mut Case) {
    put(case, "a", &json!({})).await;
    for (name, outcome) in [("a", Paused), ("a", Unchanged), ("b", NotFound)] {
        assert_eq!(case.engine.pause_schedule(PauseSchedule::new(name)).await.unwrap().outcome, outcome);
    }
    case.restart().await;
    let answer = put(case, "a", &json!({"every_ms": 5000})).await;
    let schedule = answer.schedule.unwrap();
    assert_eq!((schedule.state, schedule.next_at, answer.upcoming), (ScheduleState::Paused, None, vec![]));
}

crate::suite::cases! {
    codes []
    a_pause_outlasts_a_restart_and_a_new_definition
}
