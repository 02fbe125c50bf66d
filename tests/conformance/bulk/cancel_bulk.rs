//! `cancel_bulk`: stops a job. The tests of the actors stop one at a chosen commit.

use super::start_bulk::{end_of, start};
use crate::case::Case;
use leasehold_contract::{BulkState, CancelBulk};
use serde_json::json;

pub async fn the_report_agrees_with_the_executions_wherever_the_job_stops(case: &mut Case) {
    let id = case.waiting().await;
    let bulk_id = start(case, json!({"action": "cancel", "filter": {"state": "open"}})).await.unwrap().bulk_id;
    assert_ne!(case.engine.cancel_bulk(CancelBulk::new(bulk_id)).await.unwrap().state, BulkState::Running);
    let report = end_of(case, bulk_id).await;
    case.settle().await;
    assert_eq!(report.changed, u64::from(case.record(id).await.vector().is_terminal()));
    assert_eq!(case.engine.cancel_bulk(CancelBulk::new(bulk_id)).await, Ok(report));
    case.code(case.engine.cancel_bulk(CancelBulk::new(id.uuid().into())).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    the_report_agrees_with_the_executions_wherever_the_job_stops
}
