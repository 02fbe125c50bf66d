//! `subscribe_events`: every family, from all partitions, behind a cursor.

use crate::case::Case;
use crate::flows::graph;
use leasehold_contract::{
    CursorTooOld, EngineError, EngineResult, EventCursor, EventFamily, EventFeed, EventItem, EventStream, EventView,
    Events, HoldExecution, ReleaseHold, RescheduleExecution, SUBSCRIPTIONS_MAX, Subscribe,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::flow::CancellationPolicy;
use leasehold_tests::harness::act::{cancellation, replay};
use serde_json::json;

pub async fn stream(feed: EngineResult<EventFeed>) -> EventStream {
    EventStream::new(feed.unwrap()).await.unwrap()
}

pub async fn next(events: &mut EventStream) -> EventView {
    events.next().await.unwrap().unwrap()
}

/// Returns the events from before the subscription.
pub async fn past(feed: EngineResult<EventFeed>) -> Vec<EventView> {
    let (mut feed, mut events) = (feed.unwrap(), Vec::new());
    loop {
        match feed.next().await.unwrap().unwrap() {
            EventItem::Event(event) => events.push(*event),
            EventItem::Checkpoint { caught_up: true, .. } => return events,
            EventItem::Checkpoint { .. } => {}
        }
    }
}

pub fn all() -> Subscribe {
    Subscribe::after(EventCursor::START)
}

pub fn tagged(tag: &str) -> Subscribe {
    Subscribe { tag: Some(tag.to_owned()), ..all() }
}

/// Joins one text field of each event's JSON.
pub fn fields(events: &[EventView], name: &str) -> String {
    events.iter().map(|event| json!(event)[name].as_str().unwrap_or("-").to_owned()).collect::<Vec<_>>().join(" ")
}

/// Logs one entry for each of `count` new executions, over all partitions, with one event for each tag.
async fn log(case: &Case, count: u16, tags: usize) -> Vec<ExecutionId> {
    let ids: Vec<_> = (0..count).map(|n| case.id_in(n % case.partitions())).collect();
    let mut creates: Vec<_> = ids.iter().map(|id| case.create(*id)).collect();
    for create in &mut creates {
        create.tags.extend((0..tags).map(|n| (format!("a.t{n}"), String::new())));
    }
    assert!(case.engine.create_executions(creates).await.unwrap().iter().all(Result::is_ok));
    ids
}

fn by_partition(mut events: Vec<EventView>) -> Vec<EventView> {
    events.sort_by_key(|event| event.id.partition);
    events
}

pub async fn a_subscriber_that_dies_after_each_event_misses_none_over_restarts(case: &mut Case) {
    let mut saved = stream(case.engine.subscribe_events(Subscribe::default()).await).await.cursor().to_string();
    let mut seen = Vec::new();
    for round in 0..48 {
        if round == 20 {
            case.kill().await;
        }
        let mut events = stream(case.engine.subscribe_events(Subscribe::after(saved.parse().unwrap())).await).await;
        if round % 12 == 0 {
            log(case, 4, 3).await;
        }
        seen.push(next(&mut events).await);
        saved = events.cursor().to_string();
    }
    assert_eq!(by_partition(seen), by_partition(past(case.engine.subscribe_events(all()).await).await));
}

pub async fn a_reader_that_falls_behind_the_buffer_loses_nothing(case: &mut Case) {
    case.options.engine.event_buffer = 4;
    case.restart().await;
    let mut feed = case.engine.subscribe_events(Subscribe::default()).await.unwrap();
    log(case, 60, 5).await;
    let (mut seen, mut checkpoints) = (Vec::new(), Vec::new());
    while seen.len() < 300 {
        match feed.next().await.unwrap().unwrap() {
            EventItem::Event(event) => seen.push(*event),
            EventItem::Checkpoint { .. } => checkpoints.push(seen.len()),
        }
    }
    assert_eq!(checkpoints, [0, 100, 200]);
    assert!(by_partition(seen).is_sorted_by(|one, other| one.id < other.id));
}

pub async fn interventions_are_logged_once(case: &mut Case) {
    let execution_id = case.waiting().await;
    let reschedule = RescheduleExecution { execution_id, delay_until: Some(case.now().plus(50)) };
    for _ in 0..2 {
        case.engine.hold_execution(HoldExecution { execution_id, reason: Some("audit".into()) }).await.unwrap();
    }
    for _ in 0..2 {
        case.engine.release_hold(ReleaseHold { execution_id }).await.unwrap();
        case.engine.reschedule_execution(reschedule.clone()).await.unwrap();
    }
    case.engine.cancel_execution(cancellation(execution_id)).await.unwrap();
    case.engine.replay_execution(replay(execution_id)).await.unwrap();
    let mut live = stream(case.engine.subscribe_events(Subscribe::default()).await).await;
    let flow = graph::flow(case).await;
    case.engine.cancel_flow_header(graph::heading(flow, CancellationPolicy::FlowOnly)).await.unwrap();
    let event = json!(next(&mut live).await);
    assert_eq!(
        json!([event["type"], event["flow_id"], event["execution_id"]]),
        json!(["flow_cancel_requested", flow, null])
    );

    let args = Subscribe { family: Some(EventFamily::Operator), execution_id: Some(execution_id), ..all() };
    let events = past(case.engine.subscribe_events(args).await).await;
    assert_eq!(fields(&events, "type"), "held hold_released rescheduled cancel_requested replayed");
}

async fn trim(case: &Case, max_age_ms: Option<u64>, max_entries: Option<u64>) -> Vec<ExecutionId> {
    while case.handle.trim_log(max_age_ms, max_entries).await.unwrap().more {}
    let events = past(case.engine.subscribe_events(all()).await).await;
    let mut ids: Vec<_> = events.iter().filter_map(|event| event.execution_id).collect();
    ids.sort_by_key(ExecutionId::uuid);
    ids
}

pub async fn trimming_takes_the_oldest_and_refuses_only_cursors_before_them(case: &mut Case) {
    let mut events = stream(case.engine.subscribe_events(Subscribe::default()).await).await;
    let (before, removed_until) = (Subscribe::after(events.cursor().clone()), case.now());
    for _ in log(case, 8, 1).await {
        next(&mut events).await;
    }
    case.advance(1000);
    let middle = log(case, 8, 1).await;
    case.kill_for(1000).await;
    let new = log(case, 8, 1).await;
    assert_eq!(trim(case, Some(2001), Some(24)).await.len(), 24);
    assert_eq!(trim(case, Some(2000), None).await, [middle, new.clone()].concat());
    let refusal = case.code(case.engine.subscribe_events(before).await, "invalid_input");
    assert_eq!(CursorTooOld::of(&refusal), Some(CursorTooOld { removed_until }));
    assert_eq!(past(case.engine.subscribe_events(Subscribe::after(events.cursor().clone())).await).await.len(), 16);

    assert_eq!(trim(case, None, Some(13)).await.len(), 13);
    case.restart().await;
    assert_eq!(trim(case, None, Some(8)).await, new);
    assert_eq!(trim(case, None, Some(0)).await, []);
    assert_eq!(case.log(0).await, []);
}

pub async fn a_trim_ends_a_stalled_reader_and_spares_a_filtered_one(case: &mut Case) {
    case.options.engine.event_buffer = 4;
    case.restart().await;
    let mut stalled = stream(case.engine.subscribe_events(Subscribe::default()).await).await;
    let mut quiet =
        case.engine.subscribe_events(Subscribe { kind: Some("rare".into()), ..Subscribe::default() }).await.unwrap();
    quiet.next().await;
    log(case, 2, 60).await;
    case.settle().await;
    log(case, 20, 1).await;
    case.pass(1000).await;
    let Some(Ok(EventItem::Checkpoint { cursor, .. })) = quiet.next().await else { panic!("no checkpoint") };
    trim(case, Some(1), None).await;
    assert_eq!(past(case.engine.subscribe_events(Subscribe::after(cursor.clone())).await).await, []);
    for _ in 0..120 {
        next(&mut stalled).await;
    }
    assert!(CursorTooOld::of(&stalled.next().await.unwrap().unwrap_err()).is_some());

    case.restart().await;
    assert_eq!(quiet.next().await, Some(Err(EngineError::StreamDisconnected { cursor: cursor.to_string().into() })));
    assert_eq!(quiet.next().await, None);
}

pub async fn bad_arguments_and_too_many_subscribers_are_refused(case: &mut Case) {
    let foreign = EventCursor::NOW.bound(uuid::Uuid::max(), &[].into()).unwrap();
    for (args, code) in [
        (Subscribe::after(foreign), "invalid_input"),
        (tagged("a.b"), "invalid_input"),
        (tagged("a=b"), "invalid_tag_key"),
    ] {
        assert_eq!(CursorTooOld::of(&case.code(case.engine.subscribe_events(args).await, code)), None);
    }
    let mut feeds = Vec::new();
    for _ in 0..SUBSCRIPTIONS_MAX {
        feeds.push(case.handle.subscribe_events(Subscribe::default()).await.unwrap());
    }
    case.code(case.engine.subscribe_events(all()).await, "resource_exhausted");
    feeds.pop();
    case.settle().await;
    case.engine.subscribe_events(Subscribe::default()).await.unwrap();
}

crate::suite::cases! {
    codes [invalid_input invalid_tag_key resource_exhausted]
    a_subscriber_that_dies_after_each_event_misses_none_over_restarts
    a_reader_that_falls_behind_the_buffer_loses_nothing
    interventions_are_logged_once
    trimming_takes_the_oldest_and_refuses_only_cursors_before_them
    #[in_process] a_trim_ends_a_stalled_reader_and_spares_a_filtered_one
    #[pure] bad_arguments_and_too_many_subscribers_are_refused
}
