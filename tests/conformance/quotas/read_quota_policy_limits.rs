//! `read_quota_policy_limits`: a policy with its load.

use crate::case::Case;
use crate::limited::{admit, load, plain, quota};

pub async fn a_policy_shows_its_limits_and_its_window(case: &mut Case) {
    assert_eq!(case.engine.read_quota_policy_limits(plain()).await.unwrap().policy, None);
    quota(case, 100, 5).await;
    admit(case, case.id()).await;
    let shown = load(case).await;
    assert_eq!((shown.max_requests_per_window, shown.window_seconds, shown.max_concurrent), (100, 60, 5));
    assert_eq!((shown.jitter_ms, shown.active, shown.in_window, shown.created_at.0), (0, 1, 1, case.now()));
    case.advance(60_000);
    assert_eq!(load(case).await.in_window, 0);
}

crate::suite::cases! {
    codes []
    a_policy_shows_its_limits_and_its_window
}
