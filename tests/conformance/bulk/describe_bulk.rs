//! `describe_bulk`: the report of a job.

use super::start_bulk::{end_of, start};
use crate::case::Case;
use crate::flows::graph;
use leasehold_contract::DescribeBulk;
use serde_json::json;

pub async fn a_job_outlives_its_node_and_reports_each_refusal(case: &mut Case) {
    let (spent, fine) = (case.created_under(r#"{"max_replay_count": 0}"#).await, case.waiting().await);
    for id in [spent, fine] {
        graph::fail(case, id).await;
    }
    let bulk_id = start(case, json!({"action": "replay", "filter": {"state": "failed"}})).await.unwrap().bulk_id;
    case.restart().await;
    let report = end_of(case, bulk_id).await;
    assert_eq!((report.matched, report.changed, report.refused), (2, 1, 1));
    assert_eq!((report.refusals["max_replays_exhausted"], report.examples[0].execution_id), (1, spent));
    for args in [DescribeBulk::new(fine.uuid().into()), DescribeBulk { bulk_id, wait_ms: Some(20_001) }] {
        case.code(case.engine.describe_bulk(args).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    a_job_outlives_its_node_and_reports_each_refusal
}
