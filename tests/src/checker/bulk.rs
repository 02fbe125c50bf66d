//! Checks the records of bulk jobs.

use super::contents::answer;
use super::{Report, Rule};
use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_core::bulk::{BulkJob, BulkRoll};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Record, RecordKind};
use std::sync::Arc;

pub(super) async fn check(backend: &dyn Backend, report: &mut Report) {
    let mut records = Vec::new();
    for kind in [RecordKind::BulkRoll, RecordKind::BulkJob] {
        let page = backend.scan_kept(Partition::SYSTEM, kind.into(), None, PAGE_MAX).await;
        records.extend(answer(page, "bulk jobs", report));
    }
    let roll = records.iter().find_map(Record::named::<BulkRoll>).unwrap_or_default();
    let jobs: Vec<_> = records.iter().filter_map(Record::named).collect();
    if !is_sound(&roll, &jobs) {
        report.add(None, Rule::Bulk, format!("{records:?}"));
    }
}

fn is_sound(roll: &BulkRoll, jobs: &[Arc<BulkJob>]) -> bool {
    jobs.len() == roll.kept.len()
        && jobs.iter().all(|job| {
            let counted = job.changed + job.skipped + job.refusals.values().sum::<u64>();
            let in_hand = if job.state.is_open() { job.targets.len() as u64 } else { 0 };
            roll.kept.contains(&job.bulk_id)
                && roll.open.contains(&job.bulk_id) == job.state.is_open()
                && job.matched == counted + in_hand
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::bulk::{BulkAction, BulkState, Order};
    use leasehold_core::search::Filter;
    use leasehold_core::time::TimestampMs;

    #[test]
    fn a_job_that_is_missing_miscounted_or_listed_wrongly_is_found() {
        let order =
            Order { action: BulkAction::Cancel, filter: Filter::default(), limit: None, priority: None, reason: None };
        let job = BulkJob::new(uuid::Uuid::nil().into(), order, None, TimestampMs(0));
        let roll = BulkRoll { kept: vec![job.bulk_id], open: vec![job.bulk_id] };
        let jobs = [BulkJob { changed: 1, ..job.clone() }, BulkJob { state: BulkState::Completed, ..job.clone() }, job];
        assert_eq!(jobs.map(|job| is_sound(&roll, &[Arc::new(job)])), [false, false, true]);
        assert!(!is_sound(&roll, &[]));
    }
}
