//! Tests which stray reminders the checker takes for a removal that may still end.

use super::workbench::{Workbench, cancellation};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::record::{Kinded, Record};
use leasehold_core::retention::{CleanupMarker, Horizon, Reminded};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;

fn insertion(record: Record) -> ChangeSet {
    ChangeSet { changes: vec![Change { key: record.key(), old: None, new: Some(record) }], ..ChangeSet::default() }
}

#[tokio::test]
async fn only_an_execution_that_was_cut_off_excuses_a_stray_reminder() {
    let mut bench = Workbench::new().await;
    bench.write(insertion(Arc::new(Horizon { up_to: TimestampMs(0) }).into_record())).await;
    let (open, completed) = (bench.created().await, bench.completed().await);
    let cancelled = bench.running().await.execution_id;
    bench.run(cancellation(cancelled)).await;
    for (id, expected) in [(open, (1, 0)), (completed, (2, 0)), (cancelled, (3, 1))] {
        let reminder = CleanupMarker { due_at: TimestampMs(2_000_000), of: Reminded::Execution(id) };
        bench.write(insertion(Arc::new(reminder).into_record())).await;
        let report = bench.check().await;
        assert_eq!((report.violations.len(), report.half_removed), expected, "{report:?}");
    }
}
