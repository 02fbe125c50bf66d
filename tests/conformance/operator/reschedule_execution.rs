//! `reschedule_execution`: changes the due time of a waiting execution.

use crate::case::Case;
use crate::states::{WAITING, eligible};
use leasehold_contract::RescheduleExecution;
use leasehold_core::state::PublicState;

pub async fn a_time_moves_both_ways(case: &mut Case) {
    for execution_id in [case.delayed(5000).await, case.waiting().await] {
        for ms in [9000, 1000] {
            let delay_until = Some(case.now().plus(ms));
            let moved =
                case.engine.reschedule_execution(RescheduleExecution { execution_id, delay_until }).await.unwrap();
            assert_eq!((moved.public_state, moved.delay_until), (PublicState::Delayed, delay_until));
            assert_eq!(case.timer(execution_id).await, delay_until);
        }
    }
}

pub async fn without_a_time_it_is_eligible_at_once(case: &mut Case) {
    let retrying = case.retrying().await.execution.execution_id;
    for (execution_id, vector) in [(case.delayed(5000).await, WAITING), (retrying, eligible("pending_retry_attempt"))] {
        let now = || case.engine.reschedule_execution(RescheduleExecution { execution_id, delay_until: None });
        assert_eq!(now().await.unwrap().public_state, PublicState::Waiting);
        assert_eq!(case.vector(execution_id).await, vector);
        case.changes_nothing(execution_id, now()).await;
    }
}

pub async fn work_that_is_taken_or_unknown_is_refused(case: &mut Case) {
    for (execution_id, code) in [
        (case.leased().await.execution.execution_id, "execution_not_eligible"),
        (case.granted().await, "grant_already_exists"),
        (case.id(), "execution_not_found"),
    ] {
        let args = RescheduleExecution { execution_id, delay_until: Some(case.now().plus(1)) };
        case.refused(execution_id, case.engine.reschedule_execution(args), code).await;
    }
}

crate::suite::cases! {
    codes [execution_not_eligible execution_not_found grant_already_exists]
    a_time_moves_both_ways
    without_a_time_it_is_eligible_at_once
    work_that_is_taken_or_unknown_is_refused
}
