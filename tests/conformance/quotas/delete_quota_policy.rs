//! `delete_quota_policy`: a deleted policy limits nothing.

use crate::case::Case;
use crate::limited::{admit, load, plain, quota};
use leasehold_contract::{AdmissionOutcome, LimitOutcome};

pub async fn a_deleted_policy_admits_and_can_be_made_again(case: &mut Case) {
    quota(case, 1, 1).await;
    admit(case, case.id()).await;
    for outcome in [LimitOutcome::Deleted, LimitOutcome::AlreadySatisfied] {
        assert_eq!(case.engine.delete_quota_policy(plain()).await, Ok(outcome));
    }
    assert_eq!(case.engine.read_quota_policy_limits(plain()).await.unwrap().policy, None);
    assert_eq!(admit(case, case.id()).await, AdmissionOutcome::Admitted);
    quota(case, 0, 9).await;
    assert_eq!(load(case).await.max_concurrent, 9);
}

crate::suite::cases! {
    codes []
    a_deleted_policy_admits_and_can_be_made_again
}
