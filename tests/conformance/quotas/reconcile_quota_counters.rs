//! `reconcile_quota_counters`: overdue slots return.

use crate::case::Case;
use crate::limited::{admit, load, plain, quota};

pub async fn a_slot_outlasts_its_window_only_while_its_execution_runs(case: &mut Case) {
    quota(case, 0, 2).await;
    let runs = case.waiting().await;
    admit(case, runs).await;
    admit(case, case.waiting().await).await;
    case.advance(59_000);
    case.lease(runs).await;
    for active in [2, 1] {
        let counts = case.engine.reconcile_quota_counters(plain()).await.unwrap();
        assert_eq!((counts.processed, counts.wrong, counts.errors, load(case).await.active), (1, 0, 0, active));
        case.advance(1000);
    }
}

crate::suite::cases! {
    codes []
    a_slot_outlasts_its_window_only_while_its_execution_runs
}
