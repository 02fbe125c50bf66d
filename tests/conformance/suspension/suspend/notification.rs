//! A suspension in two calls, between which the worker notifies the senders of signals.

use crate::case::Case;
use leasehold_contract::{Claimed, SuspendArgs, SuspendOutcome};
use leasehold_core::record::{ResumeTrigger, SuspendDetails};
use leasehold_core::state::PublicState;
use leasehold_core::suspension::note::Notification::{self, Failed, Sent, Started};
use leasehold_core::suspension::{CompositeBody, ResumeCondition};
use leasehold_tests::harness::keyed;

/// Returns the arguments of a wait for a signal at each of two waitpoints.
fn both(case: &Case) -> SuspendArgs {
    let condition = ResumeCondition::Composite(CompositeBody::AllOf { members: vec![keyed("a"), keyed("b")] });
    case.suspension_on(&["a", "b"], condition)
}

/// Makes one call, and checks the state in which it leaves the execution.
async fn call(
    case: &Case,
    held: &Claimed,
    args: &SuspendArgs,
    stage: Notification,
    state: PublicState,
) -> SuspendDetails {
    let outcome = case.engine.suspend(&held.handle, args.clone().with_notification(stage)).await.unwrap();
    assert_eq!(case.engine.read_execution_state(held.execution.execution_id).await, Ok(Some(state)));
    assert_eq!(matches!(outcome, SuspendOutcome::AlreadySatisfied { .. }), state == PublicState::Active);
    let (SuspendOutcome::Suspended { details, .. } | SuspendOutcome::AlreadySatisfied { details }) = outcome;
    details
}

pub async fn a_reclaimed_notification_keeps_its_waitpoints_and_signals(case: &mut Case) {
    let held = case.leased().await;
    let id = held.execution.execution_id;
    let first = SuspendArgs { timeout_at: Some(case.now().plus(3_600_000)), ..both(case) };
    let opened = call(case, &held, &first, Started, PublicState::Active).await;
    case.lapse(held).await;
    assert_eq!(case.deliver(case.signal_to(id, &opened.primary)).await, "appended_to_waitpoint");

    let held = case.reclaim_lost(id).await;
    let suspension_id = case.engine.read_suspension(id).await.unwrap().unwrap().suspension_id;
    let again = SuspendArgs { suspension_id, timeout_at: Some(case.now().plus(60_000)), ..both(case) };
    assert_eq!(call(case, &held, &again, Started, PublicState::Active).await, opened);
    assert_eq!(call(case, &held, &again, Sent, PublicState::Suspended).await, opened);
    assert_eq!(case.last_suspension(id).await.timeout.map(|timeout| timeout.at), first.timeout_at);
    assert_eq!(case.deliver(case.signal_to(id, &opened.additional_waitpoints[0])).await, "resume_condition_satisfied");
}

pub async fn a_wait_that_ends_during_the_notification_keeps_the_lease(case: &mut Case) {
    let held = case.leased().await;
    let id = held.execution.execution_id;
    let args = case.suspension();
    let opened = call(case, &held, &args, Started, PublicState::Active).await;
    assert_eq!(case.deliver(case.signal_to(id, &opened.primary)).await, "resume_condition_satisfied");
    call(case, &held, &args, Sent, PublicState::Active).await;
    assert_eq!(case.engine.observe_signals(&held.handle).await.unwrap().len(), 1);
}

pub async fn a_failed_notification_closes_the_waitpoints(case: &mut Case) {
    for (mut args, delay_ms, state) in [
        (case.suspension(), None, PublicState::Active),
        (both(case), Some(5000), PublicState::Delayed),
        (both(case), None, PublicState::Resumable),
    ] {
        let held = case.leased().await;
        let id = held.execution.execution_id;
        args.resume_policy.resume_delay_ms = delay_ms;
        call(case, &held, &args, Started, PublicState::Active).await;
        call(case, &held, &args, Failed, state).await;
        assert_eq!(case.waits(id).await.open_waitpoints, []);
        assert_eq!(case.last_suspension(id).await.closed.unwrap().resume_trigger, Some(ResumeTrigger::AutoResume));
    }
}

pub async fn a_wait_starts_again_if_the_store_has_lost_its_first_call(case: &mut Case) {
    let held = case.leased().await;
    call(case, &held, &both(case), Sent, PublicState::Resumable).await;
    assert_eq!(case.waits(held.execution.execution_id).await.open_waitpoints, []);
}

pub async fn another_suspension_or_a_completion_closes_an_unfinished_notification(case: &mut Case) {
    for is_completed in [false, true] {
        let held = case.leased().await;
        let id = held.execution.execution_id;
        let opened = call(case, &held, &both(case), Started, PublicState::Active).await;
        if is_completed {
            case.engine.complete(&held.handle, None).await.unwrap();
        } else {
            case.suspend(held, case.suspension()).await;
        }
        assert!(!case.waitpoint(id, opened.primary.waitpoint_id).await.is_open());
    }
}

pub async fn a_timeout_during_the_notification_refuses_signals_and_acts_afterwards(case: &mut Case) {
    let held = case.leased().await;
    let id = held.execution.execution_id;
    let args = SuspendArgs { timeout_at: Some(case.now().plus(10)), ..both(case) };
    let opened = call(case, &held, &args, Started, PublicState::Active).await;
    case.pass(10).await;
    let late = case.engine.deliver_signal(case.signal_to(id, &opened.primary)).await;
    assert_eq!(late.unwrap_err().code(), "waitpoint_closed");

    case.engine.suspend(&held.handle, args.with_notification(Sent)).await.unwrap();
    case.engine.expire_suspension(id).await.unwrap();
    assert_eq!(case.engine.read_execution_state(id).await, Ok(Some(PublicState::Failed)));
}

pub async fn a_late_failure_leaves_the_next_wait_open(case: &mut Case) {
    let held = case.leased().await;
    let (cancelled, next) = (both(case), both(case));
    call(case, &held, &cancelled, Started, PublicState::Active).await;
    call(case, &held, &next, Started, PublicState::Active).await;
    let late = case.engine.suspend(&held.handle, cancelled.with_notification(Failed)).await;
    assert_eq!(late.unwrap_err().code(), "waitpoint_not_found");
    call(case, &held, &next, Sent, PublicState::Suspended).await;
}

pub async fn an_interrupted_wait_keeps_its_signals_while_another_wait_runs(case: &mut Case) {
    let vote = |case: &Case| both(case).with_continuation_metadata_pointer("vote");
    let held = case.leased().await;
    let id = held.execution.execution_id;
    let opened = call(case, &held, &vote(case), Started, PublicState::Active).await;
    case.lapse(held).await;

    let held = case.reclaim_lost(id).await;
    let added = case.suspension();
    let added_waitpoint = call(case, &held, &added, Started, PublicState::Active).await.primary;
    assert_eq!(case.deliver(case.signal_to(id, &opened.primary)).await, "appended_to_waitpoint");
    case.deliver(case.signal_to(id, &added_waitpoint)).await;
    call(case, &held, &added, Sent, PublicState::Active).await;

    let again = vote(case);
    assert_eq!(call(case, &held, &again, Started, PublicState::Active).await.primary, opened.primary);
    call(case, &held, &again, Sent, PublicState::Suspended).await;
    assert_eq!(case.deliver(case.signal_to(id, &opened.additional_waitpoints[0])).await, "resume_condition_satisfied");
}
