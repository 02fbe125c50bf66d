//! `trigger_schedule`: creates one run now.

use crate::case::Case;
use crate::timed::{of_flow, put, shown};
use leasehold_contract::ScheduleOutcome::{Duplicate, NotFound, Started};
use leasehold_contract::{DeleteSchedule, PauseSchedule, ScheduleTriggered, SetLaneState, TriggerSchedule};
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;
use leasehold_core::trace::TraceContext;
use serde_json::json;

async fn trigger(case: &Case, name: &str, key: Option<&str>) -> ScheduleTriggered {
    let mut args = TriggerSchedule::new(name);
    args.idempotency_key = key.map(str::to_owned);
    case.engine.trigger_schedule(args).await.unwrap()
}

pub async fn a_key_makes_one_run_and_no_key_one_for_each_call(case: &mut Case) {
    put(case, "a", &of_flow()).await;
    let first = trigger(case, "a", Some("k")).await;
    case.restart().await;
    let again = trigger(case, "a", Some("k")).await;
    assert_eq!((first.outcome, again.outcome, again.flow_id), (Started, Duplicate, first.flow_id));
    assert_eq!(case.engine.get_flow_tag(first.flow_id.unwrap(), "schedule.name").await, Ok(Some("a".to_owned())));
    for (name, outcome) in [("a", Started), ("a", Started), ("b", NotFound)] {
        assert_eq!(trigger(case, name, None).await.outcome, outcome);
    }
    assert_eq!(shown(case, "a").await.runs.len(), 3);
}

pub async fn a_closed_lane_refuses_it(case: &mut Case) {
    put(case, "a", &json!({"execution": {"kind": "job", "lane": "closed"}})).await;
    case.engine.set_lane_state(SetLaneState::new(LaneId::new("closed"), LaneState::Draining)).await.unwrap();
    case.code(case.engine.trigger_schedule(TriggerSchedule::new("a")).await, "invalid_input");
    assert_eq!(shown(case, "a").await.runs, []);
}

pub async fn it_ignores_a_pause_and_its_id_depends_on_a_secret_of_the_schedule(case: &mut Case) {
    for _ in 0..2 {
        put(case, "a", &json!({})).await;
        case.engine.pause_schedule(PauseSchedule::new("a")).await.unwrap();
        assert_eq!(trigger(case, "a", Some("k")).await.outcome, Started);
        case.engine.delete_schedule(DeleteSchedule::new("a")).await.unwrap();
    }
}

pub async fn its_run_gets_its_trace(case: &mut Case) {
    put(case, "a", &json!({})).await;
    let mut args = TriggerSchedule::new("a");
    args.trace_context = Some(TraceContext::new(&format!("00-{:032x}-{:016x}-01", 1, 2), Some("a=1")).unwrap());
    let id = case.engine.trigger_schedule(args.clone()).await.unwrap().execution_id.unwrap();
    assert_eq!(case.record(id).await.extras.get().unwrap().trace_context, args.trace_context);
}

crate::suite::cases! {
    codes [invalid_input]
    its_run_gets_its_trace
    a_key_makes_one_run_and_no_key_one_for_each_call
    a_closed_lane_refuses_it
    it_ignores_a_pause_and_its_id_depends_on_a_secret_of_the_schedule
}
