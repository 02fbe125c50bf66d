//! `subscribe_completion`: every end of an execution.

use super::subscribe_events::{all, fields, next, past, stream, tagged};
use crate::case::Case;
use crate::flows::graph;
use leasehold_contract::{EventFamily, Subscribe};
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::record::TimeoutBehavior;
use leasehold_core::state::TerminalOutcome;

pub async fn every_later_end_reaches_every_subscriber(case: &mut Case) {
    case.completed().await;
    let mut one = stream(case.engine.subscribe_completion(Subscribe::default().into()).await).await;
    let mut other = stream(case.engine.subscribe_completion(Subscribe::default().into()).await).await;
    for outcome in
        [TerminalOutcome::Success, TerminalOutcome::Failed, TerminalOutcome::Cancelled, TerminalOutcome::Expired]
    {
        let id = case.ended(outcome).await.execution.execution_id;
        let event = next(&mut one).await;
        assert_eq!((event.execution_id, event.occurred_at.0), (Some(id), case.now()));
        assert_eq!(event, next(&mut other).await);
        assert_eq!(fields(&[event], "outcome"), outcome.as_str());
    }
    drop(other);
    for (behavior, outcome) in [
        (TimeoutBehavior::Fail, "failed"),
        (TimeoutBehavior::Cancel, "cancelled"),
        (TimeoutBehavior::Expire, "expired"),
    ] {
        let waiting = case
            .suspended(|args| (args.timeout_at, args.timeout_behavior) = (Some(case.now().plus(5)), behavior))
            .await;
        case.advance(5);
        case.engine.expire_suspension(waiting.id).await.unwrap();
        assert_eq!(fields(&[next(&mut one).await], "outcome"), outcome);

        let member = graph::member(case, graph::flow(case).await).await;
        case.suspend(case.lease(member).await, case.suspension().with_timeout(case.now().plus(5), behavior)).await;
        case.advance(5);
        case.engine.expire_suspension(member).await.unwrap();
        assert_eq!(fields(&[next(&mut one).await], "outcome"), outcome);
    }
    graph::expire(case, graph::mortal(case, graph::flow(case).await).await).await;
    assert_eq!(fields(&[next(&mut one).await], "outcome"), "expired");

    let chain = graph::chain::<5>(case, graph::flow(case).await).await;
    graph::fail(case, chain[0]).await;
    let burst = past(case.engine.subscribe_completion(Subscribe::after(one.cursor().clone()).into()).await).await;
    assert_eq!(fields(&burst, "outcome"), "failed skipped skipped skipped skipped");
    assert_eq!(burst.iter().filter_map(|event| event.execution_id).collect::<Vec<_>>(), chain);
}

pub async fn all_filters_must_hold(case: &mut Case) {
    let (other, bulk) = (Namespace::new("other"), LaneId::new("bulk"));
    let ids = [
        case.created(|args| args.lane_id = bulk.clone()).await,
        case.created(|args| args.tags = [("app.instance".into(), "i=1 &ü".into())].into()).await,
        case.created(|args| {
            (args.namespace, args.tags) = (other.clone(), [("app.instance".into(), "2".into())].into());
        })
        .await,
        case.created(|args| {
            (args.execution_kind, args.tags) = ("rare".into(), [("app.other".into(), "2".into())].into());
        })
        .await,
    ];
    for id in ids {
        graph::cancel(case, id).await;
    }
    for (args, expected) in [
        (Subscribe { lane_id: Some(bulk), ..all() }, &ids[..1]),
        (tagged("app.instance=i=1 &ü"), &ids[1..2]),
        (tagged("app.instance=2"), &ids[2..3]),
        (Subscribe { namespace: Some(other.clone()), ..all() }, &ids[2..3]),
        (Subscribe { namespace: Some(other.clone()), ..tagged("app.instance=2") }, &ids[2..3]),
        (Subscribe { kind: Some("rare".into()), ..all() }, &ids[3..]),
        (Subscribe { namespace: Some(other), ..tagged("app.other=2") }, &ids[..0]),
    ] {
        let events = past(case.engine.subscribe_completion(args.into()).await).await;
        assert_eq!(events.iter().filter_map(|event| event.execution_id).collect::<Vec<_>>(), expected);
    }
    let wrong = Subscribe { family: Some(EventFamily::Tag), ..all() };
    case.code(case.engine.subscribe_completion(wrong.into()).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    every_later_end_reaches_every_subscriber
    all_filters_must_hold
}
