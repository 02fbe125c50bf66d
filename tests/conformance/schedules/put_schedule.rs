//! `put_schedule`: stores a definition. The cases in which it fires are in `automatic`.

use crate::case::Case;
use crate::timed::{of_flow, put, schedule};
use leasehold_contract::{
    DeclareSchedules, DeleteSchedule, GetSchedule, ListSchedules, PauseSchedule, ScheduleOutcome,
};
use serde_json::json;

pub async fn the_answer_has_the_outcome_and_the_next_five_times(case: &mut Case) {
    let daily = json!({"every_ms": null, "cron": "30 2 * * *", "time_zone": "Europe/Berlin"});
    let answer = put(case, "a/ü b", &daily).await;
    let upcoming: Vec<_> = (15..20).map(|day| format!("2023-11-{day}T01:30:00.000Z")).collect();
    assert_eq!((answer.outcome, json!(answer.upcoming)), (ScheduleOutcome::Created, json!(upcoming)));
    case.restart().await;
    assert_eq!(put(case, "a/ü b", &daily).await.outcome, ScheduleOutcome::Unchanged);
    assert_eq!(put(case, "a/ü b", &of_flow()).await.outcome, ScheduleOutcome::Updated);
    assert_eq!(put(case, "a/ü b", &json!({"namespace": "other"})).await.outcome, ScheduleOutcome::Created);
}

pub async fn a_version_holds_until_the_schedule_is_changed_or_deleted(case: &mut Case) {
    let version = async || case.engine.get_schedule(GetSchedule::new("a")).await.unwrap().version;
    let slower = |version| schedule("a", &json!({"every_ms": 20_000, "if_version": version}));
    let first = json!({});

    for edit in [json!({"jitter_ms": 5}), json!({"every_ms": 5000}), json!({"replace_unclaimed": true}), of_flow()] {
        put(case, "a", &first).await;
        let read = version().await;
        put(case, "a", &edit).await;
        case.code(case.engine.put_schedule(slower(read)).await, "invalid_input");
    }

    put(case, "a", &first).await;
    let read = version().await;
    case.engine.delete_schedule(DeleteSchedule::new("a")).await.unwrap();
    case.code(case.engine.put_schedule(slower(read)).await, "invalid_input");
    assert_eq!(put(case, "a", &first).await.outcome, ScheduleOutcome::Created);
    case.code(case.engine.put_schedule(slower(read)).await, "invalid_input");

    // A pause is no part of the definition, so the write keeps it.
    let read = version().await;
    case.engine.pause_schedule(PauseSchedule::new("a")).await.unwrap();
    case.code(case.engine.declare_schedules(DeclareSchedules::new("app", vec![slower(read)])).await, "invalid_input");
    assert_eq!(case.engine.put_schedule(slower(read)).await.unwrap().outcome, ScheduleOutcome::Updated);
}

pub async fn a_limit_must_exist_unless_the_stored_schedule_names_it_too(case: &mut Case) {
    use crate::limited::{ID, budget, plain};
    let limited = |name| schedule(name, &json!({"execution": {"kind": "job", "policy": {"budget_ids": [ID]}}}));
    let declared = || DeclareSchedules::new("app", vec![limited("b")]);
    case.code(case.engine.put_schedule(limited("a")).await, "budget_not_found");
    case.code(case.engine.declare_schedules(declared()).await, "budget_not_found");

    budget(case, 1, 0).await;
    case.engine.put_schedule(limited("a")).await.unwrap();
    case.engine.declare_schedules(declared()).await.unwrap();
    case.settle().await;
    case.engine.delete_budget(plain()).await.unwrap();

    assert_eq!(case.engine.put_schedule(limited("a")).await.unwrap().outcome, ScheduleOutcome::Unchanged);
    case.engine.declare_schedules(declared()).await.unwrap();
    case.code(case.engine.put_schedule(limited("c")).await, "budget_not_found");
}

pub async fn a_bad_definition_stores_nothing(case: &mut Case) {
    let large = json!({"execution": {"kind": "job", "payload": "x".repeat(70_000)}});
    for (name, fields, code) in [
        ("a:b", json!({}), "invalid_input"),
        ("a", json!({"every_ms": null, "cron": "0 0 30 2 *"}), "invalid_input"),
        ("a", json!({"execution": null}), "invalid_input"),
        ("a", json!({"every_ms": 999}), "invalid_input"),
        ("a", json!({"every_ms": null, "cron": "@daily", "time_zone": "Mars/Olympus"}), "invalid_input"),
        ("a", json!({"catch_up": "all"}), "invalid_input"),
        ("a", large, "payload_too_large"),
    ] {
        case.code(case.engine.put_schedule(schedule(name, &fields)).await, code);
    }
    for cron in ["0 0 0 1 1 * 2030", "cron(0 12 * * ? *)", "H * * * *", "@reboot", "0 0 12 ? * 2"] {
        let args = schedule("a", &json!({"every_ms": null, "cron": cron}));
        case.code(case.engine.put_schedule(args).await, "invalid_input");
    }
    assert_eq!(case.engine.list_schedules(ListSchedules::default()).await.unwrap().items, []);
}

/// New York's clocks go from 02:00 to 03:00 on 9 March 2025, and back to 01:00 on 2 November.
pub async fn each_timing_has_its_times_also_where_the_clock_changes(case: &mut Case) {
    for (cron, from, times) in [
        ("5/15 0 0 * * 7", "03-01", ["03-02T00:00:05", "03-02T00:00:20"]),
        ("@daily", "03-01", ["03-01T00:00:00", "03-02T00:00:00"]),
        ("0 0 L feb,mar *", "02-01", ["02-28T00:00:00", "03-31T00:00:00"]),
        ("0 0 15W * *", "03-01", ["03-14T00:00:00", "04-15T00:00:00"]),
        ("0 0 * * FRI#2", "03-01", ["03-14T00:00:00", "04-11T00:00:00"]),
        ("0 0 4 * MON", "03-01", ["03-03T00:00:00", "03-04T00:00:00"]),
        ("CRON_TZ=America/New_York 30 2 * * *", "03-09", ["03-09T07:00:00", "03-10T06:30:00"]),
        ("CRON_TZ=America/New_York 30 1 * * *", "11-02", ["11-02T05:30:00", "11-03T06:30:00"]),
        ("CRON_TZ=America/New_York */60 2 * * *", "03-09", ["03-10T06:00:00", "03-11T06:00:00"]),
        ("CRON_TZ=America/New_York */60 1 * * *", "11-02", ["11-02T05:00:00", "11-02T06:00:00"]),
        ("", "03-01", ["03-01T00:00:00", "03-01T00:00:07"]),
    ] {
        let (cron, every_ms) = if cron.is_empty() { (None, Some(7000)) } else { (Some(cron), None) };
        let fields = json!({"cron": cron, "every_ms": every_ms, "starts_at": format!("2025-{from}T00:00:00Z")});
        let upcoming = put(case, "a", &fields).await.upcoming;
        assert_eq!(json!(upcoming[..2]), json!(times.map(|time| format!("2025-{time}.000Z"))), "{fields}");
    }
}

pub async fn a_due_time_outlives_a_new_target_and_a_timing_that_has_it_too(case: &mut Case) {
    let start = case.now();
    put(case, "a", &json!({})).await;
    case.advance(25_000);
    for (fields, next_ms) in
        [(of_flow(), 10_000), (json!({"every_ms": 4000}), 20_000), (json!({"every_ms": 8000}), 32_000)]
    {
        assert_eq!(put(case, "a", &fields).await.schedule.unwrap().next_at.unwrap().0, start.plus(next_ms));
    }
}

crate::suite::cases! {
    codes [invalid_input payload_too_large budget_not_found]
    the_answer_has_the_outcome_and_the_next_five_times
    a_version_holds_until_the_schedule_is_changed_or_deleted
    a_limit_must_exist_unless_the_stored_schedule_names_it_too
    a_bad_definition_stores_nothing
    each_timing_has_its_times_also_where_the_clock_changes
    a_due_time_outlives_a_new_target_and_a_timing_that_has_it_too
}
