//! `list_bulks`: the jobs that are kept.

use super::start_bulk::{run, start};
use crate::case::Case;
use leasehold_contract::ListBulks;
use serde_json::json;

pub async fn jobs_come_newest_first_and_a_preview_leaves_none(case: &mut Case) {
    let job = |dry_run: bool| json!({"action": "cancel", "filter": {"state": "open"}, "dry_run": dry_run});
    start(case, job(true)).await.unwrap();
    let (first, second) = (run(case, job(false)).await, run(case, job(false)).await);
    assert_eq!(case.engine.list_bulks(ListBulks::default()).await.unwrap().items, [second, first]);
    assert_eq!(case.engine.list_bulks(ListBulks { open: true }).await.unwrap().items, []);
}

crate::suite::cases! {
    codes []
    jobs_come_newest_first_and_a_preview_leaves_none
}
