//! `release_hold`: lets a held execution go on.

use super::hold_execution::{hold, polled};
use crate::case::Case;
use crate::flows::graph::{all_of, succeed};
use crate::flows::shapes::{fan_in, submit};
use leasehold_contract::{AdmissionBlock, EngineResult, HoldOutcome, ReleaseHold, ReleaseOutcome, RescheduleExecution};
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

pub async fn a_wake_time_outlasts_the_hold_and_does_not_end_it(case: &mut Case) {
    let id = case.delayed(500).await;
    let wake_at = case.timer(id).await;
    hold(case, id, "audit").await.unwrap();
    assert_eq!(case.timer(id).await, None);
    let now = case.engine.reschedule_execution(RescheduleExecution { execution_id: id, delay_until: None });
    assert_eq!(now.await.unwrap_err().code(), "execution_not_eligible");
    release(case, id).await.unwrap();
    assert_eq!(case.timer(id).await, wake_at);
    hold(case, id, "audit").await.unwrap();
    case.advance(500);
    assert_eq!(polled(case).await, []);
    release(case, id).await.unwrap();
    assert_eq!(polled(case).await, [id]);
}

pub async fn a_member_is_held_and_released_before_and_after_its_dependencies(case: &mut Case) {
    let (_, ids) = submit(case, fan_in(case, 1, all_of())).await;
    assert_eq!(hold(case, ids[1], "first").await, Ok(HoldOutcome::Held));
    assert_eq!(release(case, ids[1]).await, Ok(ReleaseOutcome::Released));
    assert_eq!(release(case, ids[1]).await, Ok(ReleaseOutcome::NotHeld));
    assert_eq!(hold(case, ids[1], "audit").await, Ok(HoldOutcome::Held));
    assert_eq!(hold(case, ids[1], "other").await, Ok(HoldOutcome::AlreadyHeld));
    succeed(case, ids[0]).await;
    assert_eq!(case.record(ids[1]).await.blocking_detail.as_deref(), Some("audit"));
    assert_eq!(polled(case).await, []);
    release(case, ids[1]).await.unwrap();
    assert_eq!(polled(case).await, [ids[1]]);
}

pub async fn the_delay_of_a_member_outlasts_hold_and_dependencies_in_either_order(case: &mut Case) {
    for is_released_first in [true, false] {
        let (mut spec, wake_at) = (fan_in(case, 1, all_of()), Some(case.now().plus(9000)));
        spec.nodes[1].execution.delay_until = wake_at;
        let (_, ids) = submit(case, spec).await;
        hold(case, ids[1], "audit").await.unwrap();
        if is_released_first {
            release(case, ids[1]).await.unwrap();
        }
        succeed(case, ids[0]).await;
        assert_eq!(release(case, ids[1]).await == Ok(ReleaseOutcome::NotHeld), is_released_first);
        assert_eq!(case.timer(ids[1]).await, wake_at);
    }
}

crate::suite::cases! {
    codes [execution_not_found]
    it_returns_to_its_place_in_the_queue
    a_wake_time_outlasts_the_hold_and_does_not_end_it
    a_member_is_held_and_released_before_and_after_its_dependencies
    the_delay_of_a_member_outlasts_hold_and_dependencies_in_either_order
    another_block_stays_and_an_unknown_id_is_refused
}
