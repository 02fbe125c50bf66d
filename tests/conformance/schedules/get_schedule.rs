//! `get_schedule`: shows a schedule with its target.

use crate::case::Case;
use crate::timed::{put, schedule};
use leasehold_contract::{GetSchedule, ScheduleOutcome};
use serde_json::json;
use serde_json::value::RawValue;

pub async fn the_target_comes_back_as_its_text(case: &mut Case) {
    const PAYLOAD: &str = r#"{"b":1.10,"a":123456789012345678901234567890}"#;
    let mut args = schedule("a", &json!({"jitter_ms": 500, "overlap": "queue"}));
    args.execution.as_mut().unwrap().payload = Some(RawValue::from_string(PAYLOAD.to_owned()).unwrap());
    let stored = case.engine.put_schedule(args).await.unwrap();
    let found = case.engine.get_schedule(GetSchedule::new("a")).await.unwrap();
    assert_eq!(
        (found.outcome, found.schedule, found.upcoming),
        (ScheduleOutcome::Found, stored.schedule, stored.upcoming)
    );
    assert_eq!(found.execution.unwrap().payload.unwrap().get(), PAYLOAD);
}

pub async fn a_name_of_another_namespace_is_not_found(case: &mut Case) {
    put(case, "a", &json!({"namespace": "other"})).await;
    assert_eq!(case.engine.get_schedule(GetSchedule::new("a")).await.unwrap().outcome, ScheduleOutcome::NotFound);
    case.code(case.engine.get_schedule(GetSchedule::new("n".repeat(257))).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    the_target_comes_back_as_its_text
    a_name_of_another_namespace_is_not_found
}
