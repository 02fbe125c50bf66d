//! `deliver_approval`: an approval that names its waitpoint by key or by id.

use crate::case::Case;
use leasehold_contract::{DeliverApproval, EngineResult, SignalOutcome, SuspendArgs, WaitpointName};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::state::PublicState;
use leasehold_core::suspension::{CompositeBody, CountKind, ResumeCondition, SignalMatcher};
use leasehold_tests::harness::{LANE, by_name};

fn approval(case: &Case, id: ExecutionId, waitpoint: WaitpointName) -> DeliverApproval {
    DeliverApproval::new(id, LaneId::new(LANE), waitpoint, case.signal_id(), "approved", "ann")
}

fn key(key: &str) -> WaitpointName {
    WaitpointName::Key(key.to_owned())
}

pub async fn a_key_and_an_id_name_one_waitpoint_also_after_the_resume(case: &mut Case) {
    let waiting = case.suspended(|args| args.resume_condition = by_name("a", "approved")).await;
    let first = approval(case, waiting.id, key("a"));
    let existing_signal_id = first.signal_id;
    let outcome = case.engine.deliver_approval(first).await.unwrap();
    assert!(
        matches!(outcome, SignalOutcome::Accepted { effect, .. } if effect.as_str() == "resume_condition_satisfied")
    );
    for name in [key("a"), WaitpointName::Id(waiting.primary().waitpoint_id)] {
        let again = case.engine.deliver_approval(approval(case, waiting.id, name)).await;
        assert_eq!(again, Ok(SignalOutcome::Duplicate { existing_signal_id }));
    }
}

pub async fn a_key_that_names_nothing_is_refused(case: &mut Case) {
    let waiting = case.suspended(|args| args.resume_condition = by_name("a", "approved")).await;
    let running = case.leased().await.execution.execution_id;
    for (id, name) in [(waiting.id, "A"), (running, "a")] {
        case.refused(id, case.engine.deliver_approval(approval(case, id, key(name))), "waitpoint_not_found").await;
    }
    for id in [case.id(), case.id_in(case.partitions())] {
        case.refused(id, case.engine.deliver_approval(approval(case, id, key("a"))), "execution_not_found").await;
    }
}

const APPROVERS: [&str; 3] = ["ann", "ben", "cleo"];

/// Suspends until two of three approve.
async fn quorum(case: &Case, options: fn(SuspendArgs) -> SuspendArgs) -> ExecutionId {
    let condition = ResumeCondition::Composite(CompositeBody::Count {
        n: 2,
        count_kind: CountKind::DistinctWaitpoints,
        matcher: Some(SignalMatcher::ByName("approved".to_owned())),
        waitpoints: APPROVERS.map(str::to_owned).into(),
    });
    let args = options(case.suspension_on(&APPROVERS, condition)).with_subject("a refund");
    case.suspend(case.leased().await, args.with_continuation_metadata_pointer("sign-off")).await.id
}

async fn vote(case: &Case, id: ExecutionId, approver: &str, name: &str) -> EngineResult<SignalOutcome> {
    let signal_id = case.signal_id();
    let args = DeliverApproval::new(id, LaneId::new(LANE), key(approver), signal_id, name, signal_id.to_string());
    case.engine.deliver_approval(args).await
}

pub async fn rejections_end_a_quorum_that_asks_for_it_once_it_cannot_be_reached(case: &mut Case) {
    let (yes, no) = ("approved", "rejected");
    let (plain, ending): (fn(_) -> _, fn(_) -> _) = (|args| args, SuspendArgs::until_rejected);
    for (options, votes, expected) in [
        (plain, &[("ann", no), ("ben", no), ("cleo", no)][..], None),
        (ending, &[("ann", no), ("ann", no), ("ben", yes), ("ben", no)], None),
        (ending, &[("ann", no), ("ben", no)], Some((false, "ann rejected, ben rejected"))),
        (
            ending,
            &[("cleo", yes), ("ann", no), ("ben", no)],
            Some((false, "cleo approved, ann rejected, ben rejected")),
        ),
        (ending, &[("ann", no), ("ben", yes), ("cleo", yes)], Some((true, "ben approved, cleo approved"))),
    ] {
        let id = quorum(case, options).await;
        for (approver, name) in votes {
            vote(case, id, approver, name).await.unwrap();
        }
        let view = case.engine.read_suspension(id).await.unwrap().unwrap();
        let shown: Vec<_> =
            view.signals.iter().map(|one| format!("{} {}", one.waitpoint_key, one.signal.signal_name)).collect();
        let shown = shown.join(", ");
        let end = view.closed.as_ref().map(|_| (view.satisfied_at.is_some(), shown.as_str()));
        assert_eq!((end, view.continuation_metadata_pointer.as_deref()), (expected, Some("sign-off")), "{votes:?}");
        assert!(view.closed.is_none_or(|closed| closed.resume_trigger.is_none()));
        assert_eq!(case.engine.read_execution_state(id).await == Ok(Some(PublicState::Suspended)), end.is_none());
    }
}

pub async fn a_rejection_that_counts_is_final_and_only_a_quorum_has_the_option(case: &mut Case) {
    let id = quorum(case, SuspendArgs::until_rejected).await;
    vote(case, id, "ann", "rejected").await.unwrap();
    let refusal = case.code(vote(case, id, "ann", "approved").await, "invalid_input");
    assert!(format!("{refusal:?}").contains("ann has voted already"), "{refusal:?}");
    let held = case.leased().await;
    case.code(case.engine.suspend(&held.handle, case.suspension().until_rejected()).await, "invalid_input");
}

crate::suite::cases! {
    codes [execution_not_found invalid_input waitpoint_not_found]
    a_key_and_an_id_name_one_waitpoint_also_after_the_resume
    a_key_that_names_nothing_is_refused
    rejections_end_a_quorum_that_asks_for_it_once_it_cannot_be_reached
    a_rejection_that_counts_is_final_and_only_a_quorum_has_the_option
}
