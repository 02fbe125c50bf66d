//! `check_admission`: the guard, then the rate, then the cap.

use crate::case::Case;
use crate::limited::with;
use leasehold_contract::AdmissionOutcome;
use serde_json::json;

pub async fn the_window_slides_and_the_rate_is_checked_before_the_cap(case: &mut Case) {
    let [first, second, third] = [(); 3].map(|()| case.id());
    let check = |id, window: u64, cap: u64, jitter: u64| {
        case.engine.check_admission(with(json!({
            "execution_id": id, "window_seconds": window, "max_requests_per_window": 2, "max_concurrent": cap,
            "jitter_ms": jitter,
        })))
    };
    case.code(check(first, 0, 1, 0).await, "invalid_quota_spec");
    assert_eq!(check(first, 1, 1, 0).await, Ok(AdmissionOutcome::Admitted));
    assert_eq!(check(first, 1, 1, 0).await, Ok(AdmissionOutcome::AlreadyAdmitted));
    case.advance(300);
    assert_eq!(check(second, 1, 1, 0).await, Ok(AdmissionOutcome::ConcurrencyExceeded));
    assert_eq!(check(second, 1, 2, 0).await, Ok(AdmissionOutcome::Admitted));
    assert_eq!(check(third, 1, 2, 0).await, Ok(AdmissionOutcome::RateExceeded { retry_after_ms: 700 }));
    let spread = check(third, 1, 2, 50_000).await;
    assert!(matches!(spread, Ok(AdmissionOutcome::RateExceeded { retry_after_ms: 701..=50_700 })), "{spread:?}");
    case.advance(699);
    assert_eq!(check(third, 1, 0, 0).await, Ok(AdmissionOutcome::RateExceeded { retry_after_ms: 1 }));
    case.advance(1);
    assert_eq!(check(third, 1, 0, 0).await, Ok(AdmissionOutcome::Admitted));
}

crate::suite::cases! {
    codes [invalid_quota_spec]
    the_window_slides_and_the_rate_is_checked_before_the_cap
}
