//! `backfill_schedule`: creates the runs of past times.

use crate::case::Case;
use crate::timed::{of_flow, put};
use leasehold_contract::{BackfillSchedule, CancelFlow, CancelWait, ScheduleOutcome, SetRetention, TrimRetention};
use leasehold_core::record::flow::CancellationPolicy;
use serde_json::json;

pub async fn each_past_time_gets_one_run(case: &mut Case) {
    let now = case.now();
    put(case, "a", &json!({})).await;
    for (name, since_ms, expected) in [
        ("a", 50_000, (ScheduleOutcome::Backfilled, 5, 0)),
        ("a", 200_000, (ScheduleOutcome::Backfilled, 15, 5)),
        ("b", 200_000, (ScheduleOutcome::NotFound, 0, 0)),
    ] {
        let done = case.engine.backfill_schedule(BackfillSchedule::new(name, now.minus(since_ms), now)).await.unwrap();
        assert_eq!(((done.outcome, done.created, done.existing), done.next), (expected, None));
    }
    case.code(case.engine.backfill_schedule(BackfillSchedule::new("a", now, now)).await, "invalid_input");
}

pub async fn a_removed_run_is_created_again_only_on_demand(case: &mut Case) {
    put(case, "a", &of_flow()).await;
    let mut args = BackfillSchedule::new("a", case.now().minus(10_000), case.now());
    case.engine.backfill_schedule(args.clone()).await.unwrap();
    let flow_id = crate::timed::shown(case, "a").await.runs[0].flow_id.unwrap();
    let cancel = CancelFlow {
        flow_id,
        reason: "over".to_owned(),
        cancellation_policy: CancellationPolicy::CancelAll,
        if_open: false,
    };
    case.engine.cancel_flow(cancel, CancelWait::Indefinite).await.unwrap();
    case.engine.set_retention(SetRetention { max_age_ms: Some(1000), ..SetRetention::default() }).await.unwrap();
    case.advance(1000);
    while case.engine.trim_retention(TrimRetention::default()).await.unwrap().has_more {}
    case.code(case.engine.backfill_schedule(args.clone()).await, "invalid_input");
    args.again = true;
    assert_eq!(case.engine.backfill_schedule(args).await.unwrap().created, 1);
    assert!(case.engine.describe_flow(flow_id).await.unwrap().is_some());
}

crate::suite::cases! {
    codes [invalid_input]
    each_past_time_gets_one_run
    a_removed_run_is_created_again_only_on_demand
}
