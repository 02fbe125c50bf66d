//! `subscribe_signal_delivery`: signals that reach a suspension.

use super::subscribe_events::{fields, next, past, stream, tagged};
use crate::case::Case;
use leasehold_contract::{Notice, SignalImpact, Subscribe};
use leasehold_core::suspension::ResumeCondition;

pub async fn a_delivery_is_one_event_with_its_sender_and_effect(case: &mut Case) {
    let mut live = stream(case.engine.subscribe_signal_delivery(Subscribe::default().into()).await).await;
    let waiting = case.waiting_for_signal().await;
    let signal = case.signal_to(waiting.id, waiting.primary());
    case.deliver(signal.clone()).await;
    let event = next(&mut live).await;
    let notice = Notice::SignalDelivered {
        signal_id: signal.signal_id,
        waitpoint_id: signal.waitpoint_id,
        source_identity: signal.source_identity,
        effect: SignalImpact::Satisfied,
    };
    assert_eq!((event.notice, event.execution_id, event.occurred_at.0), (notice, Some(waiting.id), case.now()));

    let id = case.created(|args| args.tags = [("app.instance".into(), "42".into())].into()).await;
    let second = case.suspend(case.lease(id).await, case.suspension()).await;
    case.deliver(case.signal_to(id, second.primary())).await;
    for args in [Subscribe::after(live.cursor().clone()), tagged("app.instance=42")] {
        let events = past(case.engine.subscribe_signal_delivery(args.into()).await).await;
        assert_eq!(events.iter().map(|event| event.execution_id).collect::<Vec<_>>(), [Some(id)]);
    }

    let both = case.suspended_on(&["a", "b"], ResumeCondition::all_of_waitpoints(["a", "b"])).await;
    next(&mut live).await;
    for (at, effect) in [(0, "buffered"), (0, "deduped"), (1, "satisfied")] {
        case.deliver(case.signal_to(both.id, both.waitpoints()[at])).await;
        assert_eq!(fields(&[next(&mut live).await], "effect"), effect);
    }
}

crate::suite::cases! {
    codes []
    a_delivery_is_one_event_with_its_sender_and_effect
}
