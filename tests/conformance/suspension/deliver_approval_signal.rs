//! `deliver_approval_signal`: a signal for somebody whom the caller has
//! authenticated.

use crate::case::Case;
use crate::states::eligible;
use crate::suspension::detail;
use leasehold_contract::{
    DeliverApproval, DeliverApprovalSignal, EngineResult, RotateHmacSecret, SecretHex, SignalOutcome, SuspendArgs,
    WaitpointName,
};
use leasehold_core::error::{EngineError, Entity};
use leasehold_core::ids::{ExecutionId, LaneId, WaitpointId};
use leasehold_core::record::SignalKey;
use leasehold_core::state::PublicState;
use leasehold_core::suspension::{CompositeBody, CountKind, ResumeCondition, SignalMatcher};
use leasehold_tests::harness::act::cancellation;
use leasehold_tests::harness::{LANE, Waiting, by_name, resumption};

const DAY_MS: u64 = 86_400_000;

fn approval(case: &Case, execution_id: ExecutionId, waitpoint_id: WaitpointId) -> DeliverApprovalSignal {
    DeliverApprovalSignal {
        execution_id,
        lane_id: LaneId::new(LANE),
        waitpoint_id,
        signal_id: case.signal_id(),
        signal_name: "approved".to_owned(),
        idempotency_suffix: "step-1".to_owned(),
        source_identity: String::new(),
        signal_dedup_ttl_ms: DAY_MS,
        max_signals_per_execution: 10_000,
    }
}

fn of(case: &Case, waiting: &Waiting) -> DeliverApprovalSignal {
    approval(case, waiting.id, waiting.primary().waitpoint_id)
}

async fn accepted(case: &Case, args: DeliverApprovalSignal) -> &'static str {
    match case.engine.deliver_approval_signal(args.into()).await {
        Ok(SignalOutcome::Accepted { effect, .. }) => effect.as_str(),
        other => panic!("not accepted: {other:?}"),
    }
}

pub async fn it_resumes_without_the_caller_knowing_the_token(case: &mut Case) {
    let waiting = case.suspended(|args| args.resume_condition = by_name("a", "approved")).await;
    let args = of(case, &waiting);
    assert_eq!(accepted(case, args.clone()).await, "resume_condition_satisfied");
    assert_eq!(case.vector(waiting.id).await, eligible("attempt_interrupted"));
    let told = "signal_delivered resume_condition_satisfied from ";
    assert_eq!(case.story(waiting.id).await, ["acquired 1", "released 1 suspend", told]);
    case.kill().await;
    let key = SignalKey { waitpoint_id: args.waitpoint_id, signal_id: args.signal_id };
    let signal = case.find_signal(waiting.id, key).await.unwrap();
    assert_eq!((signal.signal_name.as_str(), signal.signal_category.as_str()), ("approved", "approval"));
    assert_eq!((signal.source_type.as_str(), signal.source_identity.as_str()), ("operator", ""));
    assert_eq!(signal.idempotency_key.as_deref(), Some("approval:approved:step-1"));
    assert_eq!((signal.target_scope.as_str(), &signal.payload, &signal.correlation_id), ("execution", &None, &None));
    let held = case.take_again(waiting.id).await;
    let seen = case.engine.observe_signals(&held.handle).await.unwrap();
    assert_eq!((seen[0].signal_category.as_str(), seen[0].source_type.as_str()), ("approval", "operator"));
}

pub async fn each_answer_is_a_key_of_its_own(case: &mut Case) {
    let waiting = case.suspended(|args| args.resume_condition = ResumeCondition::OperatorOnly).await;
    let approved = of(case, &waiting);
    assert_eq!(accepted(case, approved.clone()).await, "no_op");
    let again = of(case, &waiting);
    let outcome = case.changes_nothing(waiting.id, case.engine.deliver_approval_signal(again.into())).await;
    assert_eq!(outcome, SignalOutcome::Duplicate { existing_signal_id: approved.signal_id });
    let rejected = DeliverApprovalSignal { signal_name: "rejected".into(), ..of(case, &waiting) };
    assert_eq!(accepted(case, rejected).await, "no_op");
    let next_step = DeliverApprovalSignal { idempotency_suffix: "step-2".into(), ..of(case, &waiting) };
    assert_eq!(accepted(case, next_step).await, "no_op");
    let unkeyed = || DeliverApprovalSignal { signal_dedup_ttl_ms: 0, ..of(case, &waiting) };
    assert_eq!(accepted(case, unkeyed()).await, "no_op");
    assert_eq!(accepted(case, unkeyed()).await, "no_op");
    case.advance(DAY_MS);
    assert_eq!(case.engine.deliver_approval_signal(of(case, &waiting).into()).await, Ok(outcome), "tomorrow too");
    assert_eq!(case.waits(waiting.id).await.signal_count, 5);
}

pub async fn who_answers_counts_as_a_source(case: &mut Case) {
    let count_kind = CountKind::DistinctSources;
    let two = CompositeBody::Count { n: 2, count_kind, matcher: None, waitpoints: vec!["a".into()] };
    let waiting = case.suspended(|args| args.resume_condition = ResumeCondition::Composite(two)).await;
    let by = |name: &str| DeliverApprovalSignal {
        idempotency_suffix: name.into(),
        source_identity: name.into(),
        ..of(case, &waiting)
    };
    assert_eq!(accepted(case, by("ann")).await, "appended_to_waitpoint");
    let again = DeliverApprovalSignal { idempotency_suffix: "once more".into(), ..by("ann") };
    assert_eq!(accepted(case, again).await, "appended_to_waitpoint_duplicate");
    assert_eq!(accepted(case, by("ben")).await, "resume_condition_satisfied");
}

pub async fn it_stays_a_duplicate_after_the_resume(case: &mut Case) {
    let waiting = case.waiting_for_signal().await;
    let first = of(case, &waiting);
    assert_eq!(accepted(case, first.clone()).await, "resume_condition_satisfied");
    case.kill().await;
    let again = case.engine.deliver_approval_signal(of(case, &waiting).into());
    let outcome = case.changes_nothing(waiting.id, again).await;
    assert_eq!(outcome, SignalOutcome::Duplicate { existing_signal_id: first.signal_id });
}

pub async fn a_pending_waitpoint_keeps_it(case: &mut Case) {
    let held = case.leased().await;
    let id = held.execution.execution_id;
    let pending = case.pending(&held, 60_000).await;
    let args = approval(case, id, pending.waitpoint_id);
    assert_eq!(accepted(case, args).await, "buffered_for_pending_waitpoint");
}

pub async fn the_resume_delay_is_the_policys(case: &mut Case) {
    let policy = leasehold_core::record::ResumePolicy { resume_delay_ms: Some(30), ..Default::default() };
    let waiting = case.suspended(|args| args.resume_policy = policy).await;
    accepted(case, of(case, &waiting)).await;
    let record = case.record(waiting.id).await;
    assert_eq!(record.delay_until, Some(case.now().plus(30)));
    assert_eq!(record.blocking_detail.as_deref(), Some("resume delay 30ms after signal approved"));
}

pub async fn checks_run_in_their_order(case: &mut Case) {
    let waiting = case.waiting_for_signal().await;
    let elsewhere = || LaneId::new("elsewhere");
    for id in [case.id(), case.id_in(case.partitions())] {
        let nowhere = DeliverApprovalSignal { lane_id: elsewhere(), ..approval(case, id, case.waitpoint_id()) };
        case.refused(id, case.engine.deliver_approval_signal(nowhere.into()), "execution_not_found").await;
    }
    let no_waitpoint =
        DeliverApprovalSignal { lane_id: elsewhere(), ..approval(case, waiting.id, case.waitpoint_id()) };
    let call = case.engine.deliver_approval_signal(no_waitpoint.into());
    let error = case.refused(waiting.id, call, "waitpoint_not_found").await;
    assert_eq!(error, EngineError::not_found(Entity::Waitpoint));
    let wrong_lane = DeliverApprovalSignal { lane_id: elsewhere(), ..of(case, &waiting) };
    let error = case.refused(waiting.id, case.engine.deliver_approval_signal(wrong_lane.into()), "invalid_input").await;
    assert_eq!(detail(&error), "lane_mismatch: args.lane_id=elsewhere exec_core.lane_id=mail");
}

pub async fn the_waitpoint_of_another_execution_is_refused(case: &mut Case) {
    let waiting = case.waiting_for_signal().await;
    let other = case.waiting_for_signal().await;
    let args = approval(case, waiting.id, other.primary().waitpoint_id);
    case.code(case.engine.deliver_approval_signal(args.into()).await, "waitpoint_not_found");
    assert_eq!(case.waits(other.id).await.signal_count, 0);
}

pub async fn who_takes_no_signals_says_so(case: &mut Case) {
    let waiting = case.waiting_for_signal().await;
    let late = || case.engine.deliver_approval_signal(of(case, &waiting).into());
    case.engine.resume_execution(resumption(waiting.id)).await.unwrap();
    case.refused(waiting.id, late(), "target_not_signalable").await;
    let held = case.take_again(waiting.id).await;
    let args = case.suspension();
    let second = case.suspend(held, args).await;
    case.refused(waiting.id, late(), "waitpoint_closed").await;
    let limited = DeliverApprovalSignal { max_signals_per_execution: 1, ..of(case, &second) };
    let held = case.engine.deliver_approval_signal(limited.clone().into()).await.unwrap();
    assert!(matches!(held, SignalOutcome::Accepted { .. }), "{held:?}");
    case.engine.cancel_execution(cancellation(waiting.id)).await.unwrap();
    case.refused(waiting.id, late(), "target_not_signalable").await;
}

pub async fn an_execution_accepts_so_many_signals_in_its_life(case: &mut Case) {
    let waiting = case.suspended(|args| args.resume_condition = ResumeCondition::OperatorOnly).await;
    accepted(case, of(case, &waiting)).await;
    let args = DeliverApprovalSignal {
        max_signals_per_execution: 1,
        idempotency_suffix: "step-2".into(),
        ..of(case, &waiting)
    };
    case.refused(waiting.id, case.engine.deliver_approval_signal(args.into()), "signal_limit_exceeded").await;
}

pub async fn it_needs_no_key_that_still_verifies(case: &mut Case) {
    let waiting = case.suspended(|args| args.resume_condition = ResumeCondition::OperatorOnly).await;
    let rotate =
        RotateHmacSecret { new_kid: "k2".into(), new_secret_hex: SecretHex::new("08".repeat(32)), grace_ms: 5 };
    for rotation in case.engine.rotate_waitpoint_hmac_secret_all(rotate).await.unwrap() {
        rotation.result.unwrap();
    }
    case.advance(6);
    assert_eq!(accepted(case, of(case, &waiting)).await, "no_op");
}

pub async fn texts_no_store_can_keep_are_refused(case: &mut Case) {
    let waiting = case.waiting_for_signal().await;
    let long = "x".repeat(257);
    for (args, words) in [
        (
            DeliverApprovalSignal { signal_name: long.clone(), ..of(case, &waiting) },
            "signal_name: 257 bytes, at most 256 are allowed",
        ),
        (
            DeliverApprovalSignal { signal_name: "\0".into(), ..of(case, &waiting) },
            "signal_name: must not contain a NUL byte",
        ),
        (
            DeliverApprovalSignal { signal_name: "__timeout__".into(), ..of(case, &waiting) },
            "reserved_signal_name: __timeout__",
        ),
        (
            DeliverApprovalSignal { idempotency_suffix: long.clone(), ..of(case, &waiting) },
            "idempotency_suffix: 257 bytes, at most 256 are allowed",
        ),
        (
            DeliverApprovalSignal { idempotency_suffix: "\0".into(), ..of(case, &waiting) },
            "idempotency_suffix: must not contain a NUL byte",
        ),
        (
            DeliverApprovalSignal { source_identity: long.clone(), ..of(case, &waiting) },
            "source_identity: 257 bytes, at most 256 are allowed",
        ),
        (
            DeliverApprovalSignal { source_identity: "\0".into(), ..of(case, &waiting) },
            "source_identity: must not contain a NUL byte",
        ),
    ] {
        let error = case.refused(waiting.id, case.engine.deliver_approval_signal(args.into()), "invalid_input").await;
        assert_eq!(detail(&error), words);
    }
    let longest = "x".repeat(256);
    let args =
        DeliverApprovalSignal { signal_name: longest.clone(), idempotency_suffix: longest, ..of(case, &waiting) };
    assert_eq!(accepted(case, args).await, "resume_condition_satisfied");
}

fn approval_of_ann(case: &Case, id: ExecutionId, waitpoint: WaitpointName) -> DeliverApproval {
    DeliverApproval::new(id, LaneId::new(LANE), waitpoint, case.signal_id(), "approved", "ann")
}

fn key(key: &str) -> WaitpointName {
    WaitpointName::Key(key.to_owned())
}

pub async fn a_key_and_an_id_name_one_waitpoint_also_after_the_resume(case: &mut Case) {
    let waiting = case.suspended(|args| args.resume_condition = by_name("a", "approved")).await;
    let first = approval_of_ann(case, waiting.id, key("a"));
    let existing_signal_id = first.signal_id;
    let outcome = case.engine.deliver_approval_signal(first).await.unwrap();
    assert!(
        matches!(outcome, SignalOutcome::Accepted { effect, .. } if effect.as_str() == "resume_condition_satisfied")
    );
    for name in [key("a"), WaitpointName::Id(waiting.primary().waitpoint_id)] {
        let again = case.engine.deliver_approval_signal(approval_of_ann(case, waiting.id, name)).await;
        assert_eq!(again, Ok(SignalOutcome::Duplicate { existing_signal_id }));
    }
}

pub async fn a_key_that_names_nothing_is_refused(case: &mut Case) {
    let waiting = case.suspended(|args| args.resume_condition = by_name("a", "approved")).await;
    let running = case.leased().await.execution.execution_id;
    for (id, name) in [(waiting.id, "A"), (running, "a")] {
        case.refused(
            id,
            case.engine.deliver_approval_signal(approval_of_ann(case, id, key(name))),
            "waitpoint_not_found",
        )
        .await;
    }
    for id in [case.id(), case.id_in(case.partitions())] {
        case.refused(
            id,
            case.engine.deliver_approval_signal(approval_of_ann(case, id, key("a"))),
            "execution_not_found",
        )
        .await;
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
    case.engine.deliver_approval_signal(args).await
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
    codes [execution_not_found invalid_input signal_limit_exceeded target_not_signalable waitpoint_closed waitpoint_not_found]
    it_resumes_without_the_caller_knowing_the_token
    each_answer_is_a_key_of_its_own
    who_answers_counts_as_a_source
    it_stays_a_duplicate_after_the_resume
    a_pending_waitpoint_keeps_it
    the_resume_delay_is_the_policys
    checks_run_in_their_order
    the_waitpoint_of_another_execution_is_refused
    who_takes_no_signals_says_so
    an_execution_accepts_so_many_signals_in_its_life
    it_needs_no_key_that_still_verifies
    texts_no_store_can_keep_are_refused
    a_key_and_an_id_name_one_waitpoint_also_after_the_resume
    a_key_that_names_nothing_is_refused
    rejections_end_a_quorum_that_asks_for_it_once_it_cannot_be_reached
    a_rejection_that_counts_is_final_and_only_a_quorum_has_the_option
}
