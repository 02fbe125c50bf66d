//! `list_execution_events`: the events of one execution.

use super::list_approvals::quorum;
use crate::case::Case;
use futures::future::try_join_all;
use leasehold_contract::{DeliverSignal, EventCursor, EventItem, ExplainExecution, ListExecutionEvents, Subscribe};
use leasehold_tests::harness::act;

pub async fn it_lists_what_a_subscription_delivers_across_a_restart(case: &mut Case) {
    let others = async |case: &Case| {
        let ids: Vec<_> = (0..260).map(|_| case.id_in(0)).collect();
        case.engine.create_executions(ids.iter().map(|id| case.create(*id)).collect()).await.unwrap();
        for part in ids.chunks(20) {
            try_join_all(part.iter().map(|id| case.engine.cancel_execution(act::cancellation(*id)))).await.unwrap();
        }
        case.advance(1);
    };
    others(case).await;
    let waiting = quorum(case, 0, None).await;
    case.kill().await;
    others(case).await;
    let vote = DeliverSignal { signal_name: "approved".into(), ..case.signal_to(waiting.id, waiting.waitpoints()[0]) };
    case.deliver(vote).await;

    let args = Subscribe { execution_id: Some(waiting.id), ..Subscribe::after(EventCursor::START) };
    let (mut feed, mut delivered) = (case.engine.subscribe_events(args).await.unwrap(), Vec::new());
    loop {
        match feed.next().await.unwrap().unwrap() {
            EventItem::Event(event) => delivered.push(*event),
            EventItem::Checkpoint { caught_up: true, .. } => break,
            EventItem::Checkpoint { .. } => {}
        }
    }
    let mut args = ListExecutionEvents::new(waiting.id);
    let page = case.engine.list_execution_events(args.clone()).await.unwrap();
    assert_eq!((&page.items, page.next, page.removed_until_at), (&delivered, None, None));
    assert_eq!(page.items.last().unwrap().occurred_at.0, case.now());
    let approval = case.engine.explain_execution(ExplainExecution::new(waiting.id)).await.unwrap().approval.unwrap();
    assert_eq!((approval.votes.len(), approval.missing), (1, 1));

    for cursor in ["x", "1-1-1", "0-18446744073709551615-1"] {
        args.cursor = Some(cursor.into());
        case.code(case.engine.list_execution_events(args.clone()).await, "invalid_input");
    }
    case.code(case.engine.list_execution_events(ListExecutionEvents::new(case.id())).await, "execution_not_found");
}

crate::suite::cases! {
    codes [execution_not_found invalid_input]
    it_lists_what_a_subscription_delivers_across_a_restart
}
