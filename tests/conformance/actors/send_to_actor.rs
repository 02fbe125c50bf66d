//! `send_to_actor`: stores messages in order, and waits for the outcomes of asks.

use super::{about, address, automatic, claim, finish, mailbox, poll, replace, send, tell, to};
use crate::case::Case;
use leasehold_contract::{OnFailure, PollTasks, SendToActor};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::mailbox::Mailbox;
use leasehold_core::record::Kinded;
use leasehold_core::record::RecordKind;
use leasehold_core::state::PublicState;
use serde_json::json;
use std::sync::Arc;

pub async fn a_message_gets_the_lane_the_capability_and_the_retries_of_its_kind(case: &mut Case) {
    let items = json!([{"method": "add", "payload": null}, {"method": "unknown", "ask": true}, {"method": "add", "on_failure": "skip"}]);
    let ids = send(case, items).await;
    let unable = PollTasks { capabilities: CapabilitySet::EMPTY, ..poll(case) };
    assert_eq!((case.engine.poll_tasks(unable).await.unwrap().len(), mailbox(case).await.messages), (0, ids));
    for expected in [
        ("cart.add", 4, OnFailure::Pause, 150),
        ("cart.unknown", 0, OnFailure::Skip, 0),
        ("cart.add", 0, OnFailure::Skip, 0),
    ] {
        let task = claim(case).await;
        let (actor, terms) = (task.actor.as_ref().unwrap(), task.terms.as_ref().unwrap());
        assert_eq!((&*task.execution_kind, task.payload.len(), actor.on_failure, terms.max_retries), expected);
        assert_eq!((task.claimed.lane_id.as_str(), &*actor.key, actor.now), ("leasehold.actors", "ann", case.now()));
        finish(case, &task, json!({})).await;
    }
    let sent =
        case.engine.send_to_actor(about(json!({"name": "shop:cart", "items": [{"method": "add"}]}))).await.unwrap();
    assert_eq!(
        case.record(sent.items[0].as_ref().unwrap().execution_id).await.lane_id.as_str(),
        "shop:leasehold.actors"
    );
}

pub async fn an_idempotency_key_counts_for_one_address_and_one_method(case: &mut Case) {
    let item = |method| json!({"method": method, "idempotency_key": "k"});
    // Five keys cannot all lie in different partitions.
    for key in ["1", "2", "3", "4", "ä /&?"] {
        let args = about(json!({"key": key, "items": [item("add"), item("pay"), item("add")]}));
        let sent: Vec<_> = case.engine.send_to_actor(args).await.unwrap().items.into_iter().flatten().collect();
        assert_eq!(sent.iter().map(|one| one.duplicate).collect::<Vec<_>>(), [false, false, true]);
        assert_eq!((sent[2].execution_id, sent[2].public_state), (sent[0].execution_id, Some(PublicState::Waiting)));
    }
}

pub async fn the_answer_has_the_outcomes_that_came_in_time_and_cancels_nothing(case: &mut Case) {
    let item = |key, ask| json!({"method": "add", "ask": ask, "idempotency_key": key});
    let items = [item("a", true), item("b", true), item("c", false), item("d", true)];
    let mut args: SendToActor = about(json!({"items": items, "wait_ms": 100}));
    let large = json!("x".repeat(1000));
    let (sent, ()) = tokio::join!(case.engine.send_to_actor(args.clone()), async {
        case.settle().await;
        for end in
            [json!({"result": large}), json!({"rejected": {"reason": "no", "category": "empty"}}), json!({"result": 1})]
        {
            finish(case, &claim(case).await, json!({"messages": [end]})).await;
        }
        case.pass(100).await;
    });
    args.wait_ms = None;
    for sent in [sent, case.engine.send_to_actor(args).await] {
        let items = json!(sent.unwrap().items.into_iter().flatten().collect::<Vec<_>>());
        assert_eq!((&items[0]["public_state"], &items[0]["result"]), (&json!("completed"), &large));
        assert_eq!(
            [&items[1]["public_state"], &items[1]["reason"], &items[1]["category"]],
            ["failed", "no", "rejected:empty"]
        );
        assert_eq!([items[2].get("result"), items[3].get("result")], [None; 2]);
    }
    assert_eq!(mailbox(case).await.count, 1);
}

pub async fn a_bad_message_is_refused_alone_and_a_bad_address_whole(case: &mut Case) {
    let sized = |bytes: usize| json!({"method": "add", "payload": "x".repeat(bytes - 2)});
    let with = |member: &str, value| json!({"method": "add", member: value});
    let (mut items, codes): (Vec<_>, Vec<_>) = [
        (sized(196_609), "payload_too_large"),
        (json!({"method": ""}), "invalid_input"),
        (with("priority", json!(9001)), "invalid_input"),
        (with("policy", json!({"delay_until": case.now().plus(1000)})), "invalid_input"),
        (with("policy", json!([])), "invalid_policy_json"),
        (with("policy", json!({"mailbox": {"key": "bob"}})), "invalid_policy_json"),
    ]
    .into_iter()
    .unzip();
    items.push(sized(196_608));
    let sent = case.engine.send_to_actor(about(json!({"items": items}))).await.unwrap().items;
    assert_eq!(mailbox(case).await.messages, [sent[6].as_ref().unwrap().execution_id]);
    for (item, code) in sent.into_iter().zip(codes) {
        case.code(item, code);
    }
    let call = |name: &str, key: &str, count| {
        case.engine.send_to_actor(about(json!({"name": name, "key": key, "items": vec![sized(2); count]})))
    };
    for name in ["", "a/b", "a,b", "a b", "ordered", &"n".repeat(129)] {
        case.code(call(name, "k", 1).await, "invalid_input");
    }
    for (key, count) in [("", 1), ("a\0", 1), (&"k".repeat(257), 1), ("k", 129)] {
        case.code(call("cart", key, count).await, "invalid_input");
    }
    call(&"n".repeat(128), &"k".repeat(256), 1).await.unwrap().items.remove(0).unwrap();
}

/// Changes the stored count of the mailbox, in place of so many sends.
async fn set_count(case: &mut Case, count: u64) {
    replace(case, address().record_key(RecordKind::Mailbox), |old| {
        let mut stored = Arc::unwrap_or_clone(old?.named::<Mailbox>()?);
        stored.count = count;
        Some(Arc::new(stored).into_record())
    })
    .await;
}

pub async fn a_full_mailbox_refuses_clients_and_takes_the_actors_own_messages(case: &mut Case) {
    tell(case).await;
    set_count(case, 99_999).await;
    automatic(case).await;
    let args: SendToActor = about(json!({"items": [{"method": "add"}, {"method": "add"}]}));
    let sent = case.engine.send_to_actor(args.clone()).await.unwrap().items;
    let error = case.code(sent[1].clone(), "resource_exhausted");
    assert!(sent[0].is_ok() && error.to_string().contains("cart/ann is full"), "{error}");
    case.code(case.engine.send_to_actor(args).await, "resource_exhausted");
    let end =
        json!({"tells": [to("ann", "a")], "reminders": [{"name": "r", "after_ms": 1, "message": to("ann", "b")}]});
    finish(case, &claim(case).await, json!({"messages": [end]})).await;
    case.pass(10).await;
    assert_eq!(mailbox(case).await.count, 100_001);
    set_count(case, 3).await;
}

crate::suite::cases! {
    codes [invalid_input invalid_policy_json payload_too_large resource_exhausted]
    a_message_gets_the_lane_the_capability_and_the_retries_of_its_kind
    an_idempotency_key_counts_for_one_address_and_one_method
    the_answer_has_the_outcomes_that_came_in_time_and_cancels_nothing
    a_bad_message_is_refused_alone_and_a_bad_address_whole
    a_full_mailbox_refuses_clients_and_takes_the_actors_own_messages
}
