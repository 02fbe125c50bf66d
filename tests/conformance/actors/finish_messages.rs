//! `finish_messages`: ends messages, and stores the state, the tells and the reminders together.

use super::{
    about, ask, automatic, claim, fail_for_good, finish, finishing, listed, mailbox, pause, poll, put, send, stored,
    tell, text, to, write_step,
};
use crate::case::Case;
use crate::controls::hold_execution::{hold, polled};
use crate::flows::graph::cancel;
use crate::journal::{result, state};
use crate::limited::{ID, load, quota};
use crate::retention::set_retention::{age, left, set};
use leasehold_contract::{FinishOutcome, MailboxView, PollTasks, ReleaseHold, SetRetention, Task};
use leasehold_core::ids::LaneId;
use leasehold_core::state::PublicState;
use leasehold_tests::harness::{LANE, act};
use serde_json::{Value, json};

pub async fn all_is_stored_once_and_survives_a_crash(case: &mut Case) {
    automatic(case).await;
    let [id, _] = [tell(case).await, tell(case).await];
    let end = json!({"result": 7, "tells": [to("bob", "a"), to("bob", "b"), {"kind": "task", "lane": LANE}]});
    let args = finishing(&claim(case).await, json!({"state": {"n": 1}, "schema": 2, "messages": [end]}));
    for _ in 0..2 {
        assert_eq!(case.engine.finish_messages(args.clone()).await.unwrap().outcome, FinishOutcome::Finished);
        case.kill().await;
    }
    case.settle().await;
    let now = stored(case).await;
    assert_eq!((text(&now), now.schema), (r#"{"n":1}"#, Some(2)));
    assert_eq!(case.engine.get_execution_result(id).await.unwrap().unwrap(), "7");
    let entries = case.log(id.partition()).await.iter().filter(|logged| logged.event.execution_id == id).count();
    assert_eq!((entries, case.story(id).await.join(", ").as_str()), (1, "completed success"));
    let bob = case.engine.describe_mailbox(about(json!({"key": "bob"}))).await.unwrap();
    assert_eq!(kinds(case, bob).await, "cart.a cart.b");
    assert_eq!([polled(case).await.len(), polled(case).await.len()], [1, 0]);
}

async fn kinds(case: &Case, of: MailboxView) -> String {
    let records = futures::future::join_all(of.messages.into_iter().map(|id| case.record(id))).await;
    records.iter().map(|one| &*one.spec.kind).collect::<Vec<_>>().join(" ")
}

pub async fn no_other_end_changes_the_state_and_a_rejection_stops_nobody(case: &mut Case) {
    let before = put(case, "{}").await.unwrap();
    let ids = [tell(case).await, tell(case).await, ask(case).await];
    finish(case, &claim(case).await, json!({"messages": [{"rejected": {"reason": "no"}}]})).await;
    for category in ["rejected:empty", "bug"] {
        fail_for_good(case, &claim(case).await, category).await;
    }
    for id in ids {
        assert_eq!(state(case, id).await, PublicState::Failed);
    }
    assert_eq!((stored(case).await, mailbox(case).await.paused), (before, None));
}

pub async fn a_repeated_poll_and_a_reclaim_get_the_stored_state(case: &mut Case) {
    automatic(case).await;
    let before = put(case, r#"{"z": 1.10, "a": 123456789012345678901234567890}"#).await.unwrap();
    let id = tell(case).await;
    let (args, mut tasks) = (PollTasks { request_id: Some(case.request_id()), ..poll(case) }, Vec::new());
    for _ in 0..2 {
        case.restart().await;
        tasks.extend(case.engine.poll_tasks(args.clone()).await.unwrap());
    }
    case.engine.revoke_lease(act::revocation(id)).await.unwrap();
    tasks.push(claim(case).await);
    assert_eq!(tasks.iter().map(|task| &task.actor.as_ref().unwrap().stored).collect::<Vec<_>>(), [&before; 3]);
    let call = |task| case.engine.finish_messages(finishing(task, json!({"state": {}})));
    case.refused(id, call(&tasks[0]), "stale_lease").await;
    cancel(case, id).await;
    case.refused(id, call(&tasks[2]), "execution_not_active").await;
    let mut unknown = tasks[2].clone();
    unknown.claimed.execution_id = case.id();
    case.code(call(&unknown).await, "execution_not_found");
    assert_eq!(stored(case).await, before);
}

fn followers(task: &Task) -> usize {
    task.actor.as_ref().unwrap().followers.len()
}

/// Returns the members of a pure finish that ends a task with all its followers.
fn pure(task: &Task) -> Value {
    json!({"pure": true, "state": {}, "messages": vec![json!({}); 1 + followers(task)]})
}

pub async fn batches_double_while_the_methods_are_pure(case: &mut Case) {
    automatic(case).await;
    let ids = send(case, json!(vec![json!({"method": "add", "payload": 1}); 128])).await;
    for expected in [0, 2, 6, 14, 30, 62] {
        let task = claim(case).await;
        let mut members = pure(&task);
        members["messages"][expected] = json!({"rejected": {"reason": "no"}});
        members["state"].take();
        members["pure"] = json!(expected < 62);
        assert_eq!(followers(&task), expected);
        finish(case, &task, members).await;
    }
    for (id, end) in [(ids[2], PublicState::Completed), (ids[3], PublicState::Failed)] {
        assert_eq!((state(case, id).await, case.record(id).await.total_attempt_count), (end, 1));
    }
    let task = claim(case).await;
    assert_eq!((task.claimed.execution_id, followers(&task)), (ids[120], 0));
    finish(case, &task, pure(&task)).await;
    assert_eq!(followers(&claim(case).await), 2);
    case.engine.revoke_lease(act::revocation(ids[121])).await.unwrap();
    assert_eq!(followers(&claim(case).await), 0, "a message that may have killed its worker runs alone");
}

pub async fn followers_end_before_a_message_that_needs_more_than_its_turn(case: &mut Case) {
    let gpu = json!({"routing_requirements": {"required_capabilities": ["gpu"]}});
    let limit = crate::limited::unlimited(case, case.id().uuid()).await;
    for (member, value) in [
        ("lane_id", json!("other")),
        ("policy", gpu),
        ("policy", json!({"budget_ids": [limit]})),
        ("policy", json!({"quota_policy_id": limit})),
        ("execution_deadline_at", json!(case.now())),
    ] {
        let plain = json!({"method": "add"});
        let ids = send(case, json!([plain, plain, plain, {"method": "add", member: value}])).await;
        finish(case, &claim(case).await, json!({"pure": true})).await;
        let task = claim(case).await;
        assert_eq!(followers(&task), 1, "{member}");
        cancel(case, ids[3]).await;
        finish(case, &task, pure(&task)).await;
    }
}

pub async fn a_result_and_a_rejection_return_the_slot_of_a_quota_at_once(case: &mut Case) {
    automatic(case).await;
    quota(case, 0, 1).await;
    let limited = json!({"method": "add", "policy": {"quota_policy_id": ID}});
    send(case, json!([limited, limited])).await;
    for end in [json!({"result": 7}), json!({"rejected": {"reason": "no"}})] {
        case.settle().await;
        let task = claim(case).await;
        assert_eq!(load(case).await.active, 1);
        finish(case, &task, json!({"messages": [end]})).await;
        case.settle().await;
        assert_eq!(load(case).await.active, 0);
    }
}

pub async fn a_stale_finish_stores_nothing_and_its_front_ends_alone_under_the_same_lease(case: &mut Case) {
    let ids = send(case, json!(vec![json!({"method": "add"}); 9])).await;
    finish(case, &claim(case).await, json!({"pure": true})).await;
    for change in ["edit", "cancel", "hold", "pause"] {
        let task = claim(case).await;
        match change {
            "edit" => drop(case.engine.put_actor(about(json!({"state": {"n": 5}, "force": true}))).await.unwrap()),
            "cancel" => cancel(case, ids[4]).await,
            "hold" => _ = hold(case, ids[6], "audit").await.unwrap(),
            _ => drop(pause(case).await),
        }
        let before = stored(case).await;
        let answer = case
            .changes_nothing(task.claimed.execution_id, case.engine.finish_messages(finishing(&task, pure(&task))))
            .await;
        assert_eq!((answer.outcome, answer.stored.as_ref()), (FinishOutcome::Stale, Some(&before)), "{change}");
        case.engine.release_hold(ReleaseHold { execution_id: ids[6] }).await.unwrap();
        finish(case, &task, json!({"pure": true, "version": before.version})).await;
    }
}

pub async fn a_tell_to_itself_goes_first_unless_its_sender_did(case: &mut Case) {
    send(case, json!([{"method": "add"}, {"method": "other"}])).await;
    for (tells, expected) in [
        (vec![to("ann", "a"), to("ann", "b")], "cart.a cart.b cart.other"),
        (vec![to("ann", "c")], "cart.b cart.other cart.c"),
    ] {
        finish(case, &claim(case).await, json!({"messages": [{"tells": tells}]})).await;
        assert_eq!(kinds(case, mailbox(case).await).await, expected);
    }
}

pub async fn a_finish_that_is_refused_for_its_content_leaves_no_trace(case: &mut Case) {
    let (before, id) = (put(case, "{}").await.unwrap(), tell(case).await);
    let task = claim(case).await;
    let end = |end: Value| json!({"state": {"n": 1}, "messages": [end]});
    let reminder =
        |name: usize, time: &str, ms, key| json!({"name": name.to_string(), time: ms, "message": to(key, "a")});
    let reminders = |count| (0..count).map(|name| reminder(name, "every_ms", 1000, "ann")).collect::<Vec<_>>();
    let large = |bytes: usize| json!({"kind": "task", "payload": "x".repeat(bytes)});
    for (members, code) in [
        (json!({"state": {"a": "x".repeat(999_993)}}), "payload_too_large"),
        (end(json!({"result": "x".repeat(196_607)})), "payload_too_large"),
        (end(json!({"tells": [to("ann", "a"), to("bob", "a"), large(196_607)]})), "payload_too_large"),
        (json!({"state": [1]}), "invalid_input"),
        (json!({"state": {}, "delete": true}), "invalid_input"),
        (json!({"messages": []}), "invalid_input"),
        (end(json!({"rejected": {"reason": "no"}})), "invalid_input"),
        (end(json!({"tells": vec![to("bob", "a"); 16_385]})), "invalid_input"),
        (end(json!({"tells": vec![large(190_000); 23]})), "invalid_input"),
        (end(json!({"reminders": reminders(65)})), "invalid_input"),
        (end(json!({"reminders": [reminder(0, "every_ms", 999, "ann")]})), "invalid_input"),
        (end(json!({"reminders": [reminder(0, "after_ms", 1, "bob")]})), "invalid_input"),
        (end(json!({"reminders": [{"name": "a", "after_ms": 1}]})), "invalid_input"),
    ] {
        case.refused(id, case.engine.finish_messages(finishing(&task, members)), code).await;
    }
    assert_eq!((stored(case).await, mailbox(case).await.count), (before, 1));
    assert_eq!(listed(case, json!({})).await, ["cart/ann"]);
    finish(case, &task, end(json!({"reminders": reminders(64), "tells": vec![to("ann", "a"); 32]}))).await;
}

pub async fn a_completed_message_is_kept_for_an_hour_unless_something_asks_for_more(case: &mut Case) {
    let with = |member: &str, value| json!({"method": "add", member: value});
    let items = json!([{"method": "add"}, with("idempotency_key", json!("k")), with("policy", json!({"retention_ms": 7_200_000})), with("lane", json!(LANE))]);
    set(case, SetRetention { lane_id: Some(LaneId::new(LANE)), ..age(7_200_000) }).await;
    let mut ids = send(case, items).await;
    for _ in 0..4 {
        finish(case, &claim(case).await, json!({"state": {}})).await;
    }
    ids.extend([ask(case).await, ask(case).await]);
    fail_for_good(case, &claim(case).await, "bug").await;
    let task = claim(case).await;
    write_step(case, &task, result("a")).await;
    finish(case, &task, json!({})).await;
    case.advance(3_599_999);
    assert_eq!(left(case, &ids).await, ids);
    case.advance(1);
    assert_eq!(left(case, &ids).await, ids[1..]);
    case.advance(86_400_000);
    assert_eq!((left(case, &ids).await, text(&stored(case).await)), (ids[4..].to_vec(), "{}"));
}

crate::suite::cases! {
    codes [execution_not_active execution_not_found invalid_input payload_too_large stale_lease]
    all_is_stored_once_and_survives_a_crash
    no_other_end_changes_the_state_and_a_rejection_stops_nobody
    a_repeated_poll_and_a_reclaim_get_the_stored_state
    batches_double_while_the_methods_are_pure
    followers_end_before_a_message_that_needs_more_than_its_turn
    a_result_and_a_rejection_return_the_slot_of_a_quota_at_once
    a_stale_finish_stores_nothing_and_its_front_ends_alone_under_the_same_lease
    a_tell_to_itself_goes_first_unless_its_sender_did
    a_finish_that_is_refused_for_its_content_leaves_no_trace
    #[one_node] a_completed_message_is_kept_for_an_hour_unless_something_asks_for_more
}
