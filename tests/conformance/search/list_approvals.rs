//! `list_approvals`: the executions that wait for people.

use crate::case::Case;
use leasehold_contract::{ApprovalPage, DeliverSignal};
use leasehold_core::record::{SuspensionReason, TimeoutBehavior};
use leasehold_core::suspension::{CompositeBody, CountKind, ResumeCondition, SignalMatcher};
use leasehold_tests::harness::Waiting;
use serde_json::{Value, json};

/// Suspends an execution until two of three have approved.
pub async fn quorum(case: &Case, partition: u16, within_ms: Option<u64>) -> Waiting {
    let keys = ["ann", "ben", "cy"];
    let (matcher, waitpoints) = (Some(SignalMatcher::ByName("approved".into())), keys.map(String::from).into());
    let count = CompositeBody::Count { n: 2, count_kind: CountKind::DistinctWaitpoints, matcher, waitpoints };
    let mut args = case.suspension_on(&keys, ResumeCondition::Composite(count));
    (args.reason_code, args.timeout_behavior) = (SuspensionReason::WaitingForApproval, TimeoutBehavior::Escalate);
    args.timeout_at = within_ms.map(|ms| case.now().plus(ms));
    let id = case.created(|create| create.execution_id = case.id_in(partition)).await;
    case.suspend(case.lease(id).await, args).await
}

async fn list(case: &Case, args: Value) -> ApprovalPage {
    case.engine.list_approvals(serde_json::from_value(args).unwrap()).await.unwrap()
}

pub async fn they_come_by_deadline_with_their_votes_until_they_are_decided(case: &mut Case) {
    let ids = |page: &ApprovalPage| page.items.iter().map(|item| item.execution_id).collect::<Vec<_>>();
    let (endless, late) = (quorum(case, 0, None).await, quorum(case, 1, Some(9000)).await);
    let (overdue, soon) = (quorum(case, 2, Some(100)).await, quorum(case, 3, Some(5000)).await);
    case.waiting_for_signal().await;
    case.advance(100);
    case.engine.expire_suspension(overdue.id).await.unwrap();
    let vote = |at: usize, name: &str| {
        case.deliver(DeliverSignal { signal_name: name.into(), ..case.signal_to(soon.id, soon.waitpoints()[at]) })
    };
    vote(0, "approved").await;
    vote(1, "rejected").await;
    let first = list(case, json!({"limit": 2})).await;
    assert_eq!((ids(&first), first.total, first.items[0].needs_review), (vec![overdue.id, soon.id], 4, true));
    let item = &first.items[1];
    let votes: Vec<_> = item.votes.iter().map(|vote| (&*vote.waitpoint_key, &*vote.vote, vote.counted)).collect();
    assert_eq!(votes, [("ann", "approved", true), ("ben", "rejected", false)]);
    assert_eq!((item.missing, item.waiting_for.join(" ").as_str()), (1, "ben cy"));
    let second = list(case, json!({"limit": 2, "cursor": first.next})).await;
    assert_eq!((ids(&second), second.next), (vec![late.id, endless.id], None));
    assert_eq!(ids(&list(case, json!({"approver": "ann"})).await), [overdue.id, late.id, endless.id]);
    assert_eq!(list(case, json!({"lane": "other"})).await, ApprovalPage::default());
    vote(2, "approved").await;
    assert_eq!(ids(&list(case, json!({})).await), [overdue.id, late.id, endless.id]);
    case.code(case.engine.list_approvals(serde_json::from_value(json!({"limit": 0})).unwrap()).await, "invalid_input");
}

pub async fn a_subject_is_listed_and_leaves_the_pointer_as_it_was(case: &mut Case) {
    let longest = "é".repeat(2048);
    for (pointer, subject) in [(Some("step 3"), "Refund 49 €"), (None, longest.as_str())] {
        let mut args = case.suspension().with_subject(subject);
        args.reason_code = SuspensionReason::WaitingForApproval;
        if let Some(pointer) = pointer {
            args = args.with_continuation_metadata_pointer(pointer);
        }
        let id = case.created(|_| {}).await;
        let held = case.lease(id).await;
        for bad in [&format!("{longest}!"), "a\0b"] {
            case.code(case.engine.suspend(&held.handle, args.clone().with_subject(bad)).await, "invalid_input");
        }
        case.suspend(held, args).await;
        let item = list(case, json!({})).await.items.into_iter().find(|item| item.execution_id == id).unwrap();
        assert_eq!(item.subject.as_deref(), Some(subject));
        let view = case.engine.read_suspension(id).await.unwrap().unwrap();
        assert_eq!(view.continuation_metadata_pointer.as_deref(), pointer);
    }
}

crate::suite::cases! {
    codes [invalid_input]
    they_come_by_deadline_with_their_votes_until_they_are_decided
    a_subject_is_listed_and_leaves_the_pointer_as_it_was
}
