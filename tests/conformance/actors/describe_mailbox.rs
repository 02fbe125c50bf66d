//! `describe_mailbox`: shows the messages and the reminders of an actor, and whether it is stuck.

use super::{about, automatic, claim, fail_for_good, finish, listed, mailbox, notices, send, stored, tell, to};
use crate::case::Case;
use crate::journal::state;
use leasehold_contract::{ActorSnapshot, OnFailure, SetLaneState};
use leasehold_core::ids::LaneId;
use leasehold_core::state::{LaneState, PublicState};
use leasehold_tests::harness::act;
use serde_json::{Value, json};

/// Ends the front with one change of the reminder `r`. Returns the time until that fires.
async fn remind(case: &Case, mut change: Value) -> Option<u64> {
    if change != json!({}) {
        change["message"] = to("ann", "ring");
    }
    change["name"] = json!("r");
    finish(case, &claim(case).await, json!({"messages": [{"reminders": [change]}]})).await;
    due_in(case).await
}

async fn due_in(case: &Case) -> Option<u64> {
    Some(mailbox(case).await.reminders.first()?.due_at?.0.since(case.now()))
}

pub async fn each_time_of_a_reminder_replaces_or_keeps_the_one_before(case: &mut Case) {
    for (change, expected) in [
        (json!({"at": case.now().plus(900)}), Some(900)),
        (json!({"after_ms": 5000}), Some(5000)),
        (json!({"within_ms": 5000}), Some(4900)),
        (json!({"within_ms": 700}), Some(700)),
        (json!({"every_ms": 2000}), Some(2000)),
        (json!({"every_ms": 2000}), Some(1900)),
        (json!({"every_ms": 3000}), Some(3000)),
        (json!({}), None),
    ] {
        tell(case).await;
        assert_eq!(remind(case, change.clone()).await, expected, "{change}");
        case.advance(100);
    }
    assert_eq!(listed(case, json!({})).await, [""; 0]);
    case.code(case.engine.describe_mailbox(about(json!({"key": ""}))).await, "invalid_input");
}

pub async fn a_reminder_fires_once_and_never_early_even_into_a_closed_lane(case: &mut Case) {
    automatic(case).await;
    tell(case).await;
    remind(case, json!({"after_ms": 1000})).await;
    case.engine.set_lane_state(SetLaneState::new(LaneId::new("leasehold.actors"), LaneState::Draining)).await.unwrap();
    for (ms, count) in [(999, 0), (1, 1), (1000, 1)] {
        case.kill().await;
        case.pass(ms).await;
        assert_eq!(mailbox(case).await.count, count);
    }
    let task = claim(case).await;
    assert_eq!((&*task.execution_kind, task.actor.as_ref().unwrap().on_failure), ("cart.ring", OnFailure::Pause));
}

pub async fn only_within_keeps_the_waiting_message_of_a_reminder(case: &mut Case) {
    automatic(case).await;
    for (change, expected) in [
        (json!({}), PublicState::Cancelled),
        (json!({"after_ms": 50}), PublicState::Cancelled),
        (json!({"within_ms": 50}), PublicState::Waiting),
    ] {
        send(case, json!([{"method": "add"}, {"method": "add"}])).await;
        remind(case, json!({"after_ms": 10})).await;
        case.pass(10).await;
        let rung = mailbox(case).await.reminders[0].message.unwrap();
        remind(case, change).await;
        assert_eq!(state(case, rung).await, expected);
    }
    assert_eq!(due_in(case).await, None);
}

pub async fn ticks_do_not_pile_up_and_a_failed_one_stops_nothing(case: &mut Case) {
    automatic(case).await;
    tell(case).await;
    remind(case, json!({"every_ms": 1000})).await;
    case.kill_for(3200).await;
    case.pass(2000).await;
    assert_eq!((mailbox(case).await.count, due_in(case).await), (1, Some(800)));
    fail_for_good(case, &claim(case).await, "bug").await;
    case.pass(800).await;
    finish(case, &claim(case).await, json!({"state": {}})).await;
    case.pass(1000).await;
    finish(case, &claim(case).await, json!({"delete": true, "messages": [{"forget_all": true}]})).await;
    assert_eq!((stored(case).await, listed(case, json!({})).await.len()), (ActorSnapshot::default(), 0));
}

pub async fn a_front_that_holds_others_up_for_five_minutes_is_reported_once(case: &mut Case) {
    automatic(case).await;
    let stuck_after = async |ms| {
        case.advance(ms);
        case.settle().await;
        (mailbox(case).await.stuck_since.is_some(), notices(case, "mailbox_stuck").await)
    };
    tell(case).await;
    assert_eq!(stuck_after(600_000).await, (false, 0), "nobody waits behind it");
    tell(case).await;
    assert_eq!(
        [stuck_after(299_999).await, stuck_after(1).await, stuck_after(600_000).await],
        [(false, 0), (true, 1), (true, 1)]
    );
    assert_eq!(listed(case, json!({"stuck": true})).await, ["cart/ann"]);
    finish(case, &claim(case).await, json!({})).await;
    assert_eq!(stuck_after(0).await, (false, 1));
    case.engine.fail_execution(act::failure(&claim(case).await.claimed)).await.unwrap();
    assert_eq!(stuck_after(300_000).await, (true, 2), "it has failed a try");
}

crate::suite::cases! {
    codes [invalid_input]
    each_time_of_a_reminder_replaces_or_keeps_the_one_before
    a_reminder_fires_once_and_never_early_even_into_a_closed_lane
    only_within_keeps_the_waiting_message_of_a_reminder
    ticks_do_not_pile_up_and_a_failed_one_stops_nothing
    #[one_node] a_front_that_holds_others_up_for_five_minutes_is_reported_once
}
