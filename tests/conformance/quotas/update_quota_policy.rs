//! `update_quota_policy`: a new cap meets the slots in use.

use crate::case::Case;
use crate::limited::{admit, plain, quota, with};
use leasehold_contract::AdmissionOutcome;
use serde_json::json;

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

crate::suite::cases! {
    codes [invalid_quota_spec quota_policy_not_found]
    a_cap_changes_and_the_rest_stays
}
