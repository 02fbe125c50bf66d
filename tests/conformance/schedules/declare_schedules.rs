//! `declare_schedules`: replaces the set of an owner.

use crate::case::Case;
use crate::timed::{schedule, shown};
use leasehold_contract::ScheduleOutcome::{Created, Superseded, Unchanged, Updated};
use leasehold_contract::ScheduleState::{Active, Retired};
use leasehold_contract::{DeclareSchedules, ListSchedules, ScheduleOutcome, ScheduleState};
use serde_json::json;

async fn declare(case: &Case, name: &str) -> ScheduleOutcome {
    let set = DeclareSchedules::new("app", vec![schedule(name, &json!({"every_ms": 1_000_000_000}))]);
    let outcome = case.engine.declare_schedules(set).await.unwrap().outcome;
    case.settle().await;
    outcome
}

async fn states(case: &Case) -> [ScheduleState; 2] {
    [shown(case, "app:old").await.state, shown(case, "app:new").await.state]
}

pub async fn an_old_worker_wins_only_once_the_new_ones_are_gone(case: &mut Case) {
    for (name, outcome) in [("old", Created), ("new", Updated), ("old", Superseded), ("new", Unchanged)] {
        assert_eq!(declare(case, name).await, outcome);
    }
    case.advance(180_000);
    assert_eq!((declare(case, "old").await, states(case).await), (Superseded, [Retired, Active]));
    case.restart().await;
    case.advance(180_000);
    assert_eq!((declare(case, "old").await, states(case).await), (Updated, [Active, Retired]));
}

pub async fn one_bad_schedule_refuses_the_whole_set(case: &mut Case) {
    for (name, fields) in [("a", json!({})), ("b", json!({"every_ms": 5})), ("b", json!({"namespace": "other"}))] {
        let set = DeclareSchedules::new("app", vec![schedule("a", &json!({})), schedule(name, &fields)]);
        let error = case.code(case.engine.declare_schedules(set).await, "invalid_input");
        assert!(error.to_string().contains("schedules[1]: "), "{error}");
    }
    case.settle().await;
    assert_eq!(case.engine.list_schedules(ListSchedules::default()).await.unwrap().items, []);
}

crate::suite::cases! {
    codes [invalid_input]
    an_old_worker_wins_only_once_the_new_ones_are_gone
    one_bad_schedule_refuses_the_whole_set
}
