//! `delete_schedule`: removes a schedule and leaves its runs.

use crate::case::Case;
use crate::timed::{put, schedule};
use leasehold_contract::{DeclareSchedules, DeleteSchedule, ScheduleOutcome, TriggerSchedule};
use serde_json::json;

async fn delete(case: &Case, name: &str) -> ScheduleOutcome {
    case.engine.delete_schedule(DeleteSchedule::new(name)).await.unwrap().outcome
}

pub async fn its_runs_go_on(case: &mut Case) {
    put(case, "a", &json!({})).await;
    let run = case.engine.trigger_schedule(TriggerSchedule::new("a")).await.unwrap().execution_id.unwrap();
    assert_eq!(
        [delete(case, "a").await, delete(case, "a").await],
        [ScheduleOutcome::Deleted, ScheduleOutcome::NotFound]
    );
    assert!(!case.record(run).await.vector().is_terminal());
}

pub async fn a_declared_schedule_must_be_retired_first(case: &mut Case) {
    case.engine.declare_schedules(DeclareSchedules::new("app", vec![schedule("a", &json!({}))])).await.unwrap();
    case.settle().await;
    case.code(case.engine.delete_schedule(DeleteSchedule::new("app:a")).await, "invalid_input");
    case.engine.declare_schedules(DeclareSchedules::new("app", Vec::new())).await.unwrap();
    case.settle().await;
    assert_eq!(delete(case, "app:a").await, ScheduleOutcome::Deleted);
}

crate::suite::cases! {
    codes [invalid_input]
    its_runs_go_on
    a_declared_schedule_must_be_retired_first
}
