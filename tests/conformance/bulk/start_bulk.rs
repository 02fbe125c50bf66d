//! `start_bulk`: changes all executions that match a filter.

use crate::case::Case;
use crate::executions::replay_execution::refunded;
use crate::flows::graph;
use crate::journal;
use leasehold_contract::{BULK_WAIT_MS_MAX, BulkReport, BulkState, DescribeBulk, EngineResult};
use leasehold_core::ids::{BulkId, LaneId};
use leasehold_core::state::PublicState;
use serde_json::{Value, json};

pub async fn start(case: &Case, args: Value) -> EngineResult<BulkReport> {
    case.engine.start_bulk(serde_json::from_value(args).unwrap()).await
}

pub async fn end_of(case: &Case, bulk_id: BulkId) -> BulkReport {
    case.engine.describe_bulk(DescribeBulk { bulk_id, wait_ms: Some(BULK_WAIT_MS_MAX) }).await.unwrap()
}

pub async fn run(case: &Case, args: Value) -> BulkReport {
    let report = end_of(case, start(case, args).await.unwrap().bulk_id).await;
    assert_eq!(report.state, BulkState::Completed);
    report
}

pub async fn a_preview_counts_and_each_action_changes_only_the_matches_once(case: &mut Case) {
    let ids: Vec<_> = (0..6).map(|number| case.id_in(number % 4)).collect();
    case.engine.create_executions(ids.iter().map(|id| case.create(*id)).collect()).await.unwrap();
    let other = case.created(|create| create.lane_id = LaneId::new("other")).await;
    let before = case.record(other).await;
    case.leased().await;
    let preview = start(case, json!({"action": "cancel", "filter": {"lane": "mail"}, "dry_run": true}));
    let preview = case.changes_nothing(ids[0], preview).await;
    assert_eq!((preview.state, preview.matched, preview.next), (BulkState::Preview, 7, None));
    for (limit, changed, skipped) in [(Some(2), 2, 0), (None, 4, 2)] {
        let report =
            run(case, json!({"action": "priority", "priority": 7, "filter": {"lane": "mail", "limit": limit}})).await;
        assert_eq!((report.changed, report.skipped), (changed, skipped));
    }
    let cancel =
        json!({"action": "cancel", "filter": {"lane": "mail"}, "reason": "bad import", "bulk_id": preview.bulk_id});
    let report = run(case, cancel.clone()).await;
    assert_eq!(report.changed, 7);
    let replay = json!({"action": "replay", "filter": {"state": "cancelled", "error": "bad import"}});
    assert_eq!(run(case, replay).await.changed, 7);
    assert_eq!(run(case, cancel).await, report);
    for id in ids {
        assert_eq!(case.story(id).await, ["priority_changed 0 7", "completed cancelled", "replay_initiated 1 normal"]);
    }
    assert_eq!(case.record(other).await, before);
    let differs = json!({"action": "cancel", "filter": {"lane": "other"}, "bulk_id": report.bulk_id});
    case.refused(other, start(case, differs), "invalid_input").await;
}

pub async fn a_flow_follows_its_cancelled_member(case: &mut Case) {
    let [first, second] = graph::chain(case, graph::flow(case).await).await;
    assert_eq!(run(case, json!({"action": "cancel", "filter": {"state": "waiting"}})).await.changed, 1);
    assert_eq!(graph::public(case, second).await, PublicState::Skipped);
    assert_eq!(format!("{:?}", case.log(first.partition()).await).matches("CancelRequested").count(), 1);
}

pub async fn a_replay_refuses_a_refunded_order_and_goes_on(case: &mut Case) {
    let order = refunded(case, journal::start(case).await).await;
    journal::start(case).await.fail(case).await;
    let report = run(case, json!({"action": "replay", "filter": {"state": "failed"}})).await;
    assert_eq!((report.changed, report.refused, report.refusals.get("unsafe_replay")), (1, 1, Some(&1)));
    assert_eq!(journal::state(case, order).await, PublicState::Failed);
}

pub async fn a_likely_slip_is_refused(case: &mut Case) {
    for (action, filter, priority, field) in [
        ("cancel", json!({}), None, "filter"),
        ("cancel", json!({"state": "failed"}), None, "state"),
        ("cancel", json!({"state": "open", "limit": 0}), None, "limit"),
        ("cancel", json!({"state": "open"}), Some(1), "priority"),
        ("replay", json!({"lane": "mail"}), None, "state"),
        ("priority", json!({"lane": "mail"}), None, "priority"),
        ("priority", json!({"lane": "mail"}), Some(9001), "priority"),
    ] {
        let refusal = case.code(
            start(case, json!({"action": action, "filter": filter, "priority": priority})).await,
            "invalid_input",
        );
        assert!(refusal.to_string().contains(&format!(": {field}: ")), "{refusal}");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    a_preview_counts_and_each_action_changes_only_the_matches_once
    a_flow_follows_its_cancelled_member
    a_replay_refuses_a_refunded_order_and_goes_on
    #[pure] a_likely_slip_is_refused
}
