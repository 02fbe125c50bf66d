//! `read_quota_key`: each key has the limits of its policy for itself.

use crate::case::Case;
use crate::limited::{load, of_key, quota, starts};

pub async fn each_key_has_its_own_load_and_an_unused_one_has_none(case: &mut Case) {
    case.code(case.engine.read_quota_key(of_key("a")).await, "quota_policy_not_found");
    quota(case, 9, 1).await;
    assert_eq!([starts(case, "a").await, starts(case, "a").await, starts(case, "ä/b ?").await], [true, false, true]);
    for (key, used) in [("a", 1), ("ä/b ?", 1), ("A", 0)] {
        let status = case.engine.read_quota_key(of_key(key)).await.unwrap();
        assert_eq!((&*status.key, status.max_concurrent, status.active, status.in_window), (key, 1, used, used));
    }
    assert_eq!(load(case).await.active, 0);
    case.code(case.engine.read_quota_key(of_key(&"x".repeat(257))).await, "invalid_input");
}

pub async fn each_key_has_the_rate_for_itself(case: &mut Case) {
    quota(case, 1, 0).await;
    assert_eq!([starts(case, "a").await, starts(case, "a").await, starts(case, "b").await], [true, false, true]);
}

crate::suite::cases! {
    codes [quota_policy_not_found invalid_input]
    each_key_has_its_own_load_and_an_unused_one_has_none
    each_key_has_the_rate_for_itself
}
