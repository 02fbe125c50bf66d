//! `release_admission`: a slot returns once.

use crate::case::Case;
use crate::limited::{admit, load, quota, with};
use leasehold_contract::{AdmissionOutcome, LimitOutcome};
use serde_json::json;

pub async fn only_the_holder_frees_a_slot_and_only_a_rollback_frees_the_window(case: &mut Case) {
    let [first, second, third] = [(); 3].map(|()| case.id());
    quota(case, 10, 2).await;
    admit(case, first).await;
    admit(case, second).await;
    case.kill().await;
    assert_eq!(admit(case, third).await, AdmissionOutcome::ConcurrencyExceeded);
    for (id, rollback, after) in
        [(third, true, (2, 2)), (first, false, (1, 2)), (first, false, (1, 2)), (second, true, (0, 1))]
    {
        let released = case.engine.release_admission(with(json!({"execution_id": id, "rollback": rollback}))).await;
        let shown = load(case).await;
        assert_eq!((released, (shown.active, shown.in_window)), (Ok(LimitOutcome::Released), after));
    }
    assert_eq!(admit(case, third).await, AdmissionOutcome::Admitted);
}

crate::suite::cases! {
    codes []
    only_the_holder_frees_a_slot_and_only_a_rollback_frees_the_window
}
