//! `reconcile_schedules`: sets the timers that schedules have lost.

use crate::case::Case;
use crate::damage::damage;
use crate::timed::put;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;
use leasehold_core::schedule::Address;
use serde_json::json;

/// Returns the number of schedules, and of those without their timer.
async fn check(case: &Case, dry_run: bool) -> [u32; 2] {
    let page =
        case.engine.reconcile_schedules(serde_json::from_value(json!({"dry_run": dry_run})).unwrap()).await.unwrap();
    assert_eq!((page.errors, page.skipped, page.next), (0, 0, None));
    [page.processed, page.wrong]
}

pub async fn a_missing_timer_is_reported_then_set(case: &mut Case) {
    put(case, "a", &json!({})).await;
    put(case, "ended", &json!({"ends_at": "2020-01-01T00:00:00Z"})).await;
    assert_eq!(check(case, false).await, [2, 0]);
    let home = Partition::flow(Address::new(case.partitions(), "default".parse().unwrap(), "a".to_owned()).partition);
    let timer = case.backend.scan_kept(home, RecordKind::Timer.into(), None, 1).await.unwrap().remove(0);
    let changes = vec![Change { key: timer.key(), old: Some(timer), new: None }];
    damage(case, home, ChangeSet { changes, ..ChangeSet::default() }).await;
    assert_eq!([check(case, true).await, check(case, false).await, check(case, true).await], [[2, 1], [2, 1], [2, 0]]);
    let malformed = serde_json::from_value(json!({"cursor": "x"})).unwrap();
    case.code(case.engine.reconcile_schedules(malformed).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    a_missing_timer_is_reported_then_set
}
