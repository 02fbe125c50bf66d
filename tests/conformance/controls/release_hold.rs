//! `release_hold`: lets a held execution go on.

use super::hold_execution::{hold, polled};
use crate::case::Case;
use leasehold_contract::{AdmissionBlock, EngineResult, ReleaseHold, ReleaseOutcome};
use leasehold_core::ids::ExecutionId;

async fn release(case: &Case, execution_id: ExecutionId) -> EngineResult<ReleaseOutcome> {
    case.engine.release_hold(ReleaseHold { execution_id }).await
}

pub async fn it_returns_to_its_place_in_the_queue(case: &mut Case) {
    let id = case.waiting().await;
    let place = case.entry(id).await;
    hold(case, id, "audit").await.unwrap();
    case.advance(50);
    assert_eq!(release(case, id).await, Ok(ReleaseOutcome::Released));
    assert_eq!(case.entry(id).await, place);
    assert_eq!(polled(case).await, [id]);
    assert_eq!(case.changes_nothing(id, release(case, id)).await, ReleaseOutcome::NotHeld);
}

pub async fn another_block_stays_and_an_unknown_id_is_refused(case: &mut Case) {
    let id = case.blocked(AdmissionBlock::WaitingForQuota).await;
    assert_eq!(case.changes_nothing(id, release(case, id)).await, ReleaseOutcome::NotHeld);
    let unknown = case.id();
    case.refused(unknown, release(case, unknown), "execution_not_found").await;
}

crate::suite::cases! {
    codes [execution_not_found]
    it_returns_to_its_place_in_the_queue
    #[pure] another_block_stays_and_an_unknown_id_is_refused
}
