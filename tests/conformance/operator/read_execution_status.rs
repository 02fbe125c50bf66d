//! `read_execution_status`: the state with its reason.

use crate::case::Case;
use leasehold_contract::ExecutionStatus;
use leasehold_core::ids::ExecutionId;
use leasehold_tests::harness::act;

async fn status(case: &Case, id: ExecutionId) -> ExecutionStatus {
    let status = case.engine.read_execution_status(id).await.unwrap().unwrap();
    assert_eq!(Some(&status.info), case.engine.read_execution_info(id).await.unwrap().as_ref());
    assert_eq!(status.id.parse(), Ok(id));
    status
}

pub async fn a_delay_says_until_when(case: &mut Case) {
    let until = case.now().plus(500);
    let delayed = status(case, case.delayed(500).await).await;
    assert_eq!((delayed.info.blocking_detail, delayed.delay_until), (format!("delayed until {until}"), Some(until)));
    let retrying = status(case, case.retrying().await.execution.execution_id).await;
    assert_eq!(retrying.info.blocking_detail, format!("retry backoff until {until} (attempt 0 failed: broken pipe)"));
    assert_eq!(case.engine.read_execution_status(case.id()).await, Ok(None));
}

pub async fn progress_and_failure_show_until_a_replay(case: &mut Case) {
    let held = case.leased().await;
    let id = held.execution.execution_id;
    case.engine.progress(&held.handle, Some(40), Some("copying".to_owned())).await.unwrap();
    let progress = status(case, id).await.progress.unwrap();
    assert_eq!((progress.percent, progress.message.as_deref()), (Some(40), Some("copying")));
    case.engine.fail_execution(act::failure(&held.execution)).await.unwrap();
    assert_eq!(status(case, id).await.failure_reason.as_deref(), Some("broken pipe"));
    case.engine.replay_execution(act::replay(id)).await.unwrap();
    let replayed = status(case, id).await;
    assert_eq!((replayed.progress, replayed.failure_reason, replayed.reason), (None, None, None));
}

pub async fn ten_reclaims_in_a_row_are_the_limit_and_the_reason_names_it(case: &mut Case) {
    let held = case.reclaimed().await;
    let id = held.execution.execution_id;
    // A lease that is given back ends the first row, and a replay the second.
    case.engine.delay(&held.handle, case.now()).await.unwrap();
    case.promote(id).await;
    let mut held = case.take_again(id).await;
    for _ in 0..2 {
        for _ in 0..10 {
            case.engine.revoke_lease(act::revocation(id)).await.unwrap();
            held = case.reclaim_lost(id).await;
        }
        case.lapse(held).await;
        case.engine.issue_reclaim_grant(case.reclaim_grant(id)).await.unwrap();
        let reason = status(case, id).await.reason.unwrap();
        assert!(reason.contains("10 reclaims in a row (policy max_reclaim_count)"), "{reason}");
        case.engine.replay_execution(act::replay(id)).await.unwrap();
        held = case.lease(id).await;
    }
}

crate::suite::cases! {
    a_delay_says_until_when
    progress_and_failure_show_until_a_replay
    ten_reclaims_in_a_row_are_the_limit_and_the_reason_names_it
}
