//! `update_quota_policy`: a new cap meets the slots in use.

use crate::case::Case;
use crate::limited::{admit, load, of_key, own_cap, plain, quota, starts, with};
use leasehold_contract::{AdmissionOutcome, QuotaTotal};
use serde_json::{Value, json};

pub async fn a_cap_changes_and_the_rest_stays(case: &mut Case) {
    case.code(case.engine.update_quota_policy(plain()).await, "quota_policy_not_found");
    quota(case, 100, 1).await;
    case.code(case.engine.update_quota_policy(with(json!({"window_seconds": 0}))).await, "invalid_quota_spec");
    admit(case, case.id()).await;
    for (cap, active, outcome) in [(3, 1, AdmissionOutcome::Admitted), (1, 2, AdmissionOutcome::ConcurrencyExceeded)] {
        let changed = case.engine.update_quota_policy(with(json!({"max_concurrent": cap}))).await.unwrap();
        assert_eq!((changed.max_concurrent, changed.max_requests_per_window, changed.active), (cap, 100, active));
        assert_eq!(admit(case, case.id()).await, outcome);
    }
}

async fn update(case: &Case, fields: Value) -> Option<QuotaTotal> {
    case.engine.update_quota_policy(with(fields)).await.unwrap().total
}

pub async fn a_new_total_counts_running_work_and_can_be_lowered_and_removed(case: &mut Case) {
    quota(case, 0, 1).await;
    own_cap(case, "own", 5).await;
    assert!(starts(case, "own").await && starts(case, "pooled").await);
    admit(case, case.id()).await;
    assert_eq!(update(case, json!({"total_max_concurrent": 4})).await.unwrap().active, 3);
    assert_eq!(
        [starts(case, "pooled").await, starts(case, "own").await, starts(case, "new").await],
        [false, true, false]
    );
    assert_eq!(case.engine.read_quota_key(of_key("new")).await.unwrap().active, 0);
    update(case, json!({"total_max_concurrent": 2})).await;
    let kept = update(case, json!({"max_concurrent": 9})).await.unwrap();
    assert_eq!((kept.max_concurrent, kept.active), (2, 4));
    assert_eq!(admit(case, case.id()).await, AdmissionOutcome::ConcurrencyExceeded);
    assert_eq!(update(case, json!({"total_max_concurrent": 0})).await, None);
    assert!(starts(case, "own").await);
}

pub async fn a_start_enters_both_windows_or_neither(case: &mut Case) {
    quota(case, 1, 0).await;
    update(case, json!({"total_max_requests_per_window": 2, "total_window_seconds": 3600})).await;
    for (key, is_admitted) in [("a", true), ("a", false), ("b", true), ("c", false)] {
        assert_eq!(starts(case, key).await, is_admitted, "{key}");
    }
    assert_eq!(case.engine.read_quota_key(of_key("c")).await.unwrap().in_window, 0);
    assert_eq!(load(case).await.total.map(|total| (total.in_window, total.window_seconds)), Some((2, 3600)));
    assert!(matches!(admit(case, case.id()).await, AdmissionOutcome::RateExceeded { retry_after_ms: 60_001.. }));
}

pub async fn a_refused_total_changes_nothing(case: &mut Case) {
    let missing = case.engine.update_quota_policy(with(json!({"total_max_concurrent": 1}))).await;
    case.code(missing, "quota_policy_not_found");
    quota(case, 0, 1).await;
    let before = load(case).await;
    for field in ["total_max_concurrent", "total_window_seconds"] {
        let args = with(json!({"max_concurrent": 7, field: 65_537}));
        case.code(case.engine.update_quota_policy(args).await, "invalid_quota_spec");
    }
    assert_eq!(load(case).await, before);
}

crate::suite::cases! {
    codes [invalid_quota_spec quota_policy_not_found]
    a_cap_changes_and_the_rest_stays
    a_new_total_counts_running_work_and_can_be_lowered_and_removed
    a_start_enters_both_windows_or_neither
    a_refused_total_changes_nothing
}
