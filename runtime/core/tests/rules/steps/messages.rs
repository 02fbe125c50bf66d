//! Messages, their keys and their limits.

use super::fixture::{running, running_with};
use crate::fixture::{World, refused};
use leasehold_core::ids::ExecutionId;
use leasehold_core::log::Notice;
use leasehold_core::steps::{CLOSED_MAX, MessageOutcome, MessageSent, SendMessage};
use serde_json::json;

#[test]
fn a_message_is_stored_from_the_creation_to_the_end() {
    let mut world = World::new();
    let id = world.create();
    assert_eq!(json!(world.message(id, None).unwrap()), json!({"outcome": "sent", "seq": 1}));
    assert_eq!(world.last_entry(id), json!({"seq": 1, "kind": "message", "topic": "chat", "value": "hello"}));
    world.take(id);
    world.message(id, Some("")).unwrap();
    world.message(id, Some("")).unwrap();
    world.succeed(id);
    refused(world.message(id, None), "execution_not_active");
    assert_eq!(world.head(id).length, 3);
    let unknown = ExecutionId::from_parts(7, world.mint());
    refused(world.message(unknown, None), "execution_not_found");
}

#[test]
fn a_key_counts_once_also_after_a_restart_and_the_end() {
    let (mut world, id) = running();
    let duplicate = Ok(MessageSent::new(MessageOutcome::Duplicate, 1));
    world.message(id, Some("k")).unwrap();
    assert_eq!(world.message(id, Some("k")), duplicate);
    world.write(id, [json!({"kind": "forget", "floor": 2})]);
    world.turns(id);
    world.cancel(id);
    assert_eq!(world.message(id, Some("k")), duplicate);
    assert_eq!(world.kinds(id), "forget");
}

#[test]
fn only_messages_above_the_floor_count_against_the_limit() {
    let (mut world, id) = running_with(r#"{"max_signals_per_execution":2}"#);
    for _ in 0..2 {
        world.message(id, None).unwrap();
    }
    refused(world.message(id, Some("k")), "signal_limit_exceeded");
    world.write(id, [json!({"kind": "forget", "floor": 2})]);
    assert_eq!(world.message(id, Some("k")).unwrap().outcome, MessageOutcome::Sent);
    refused(world.message(id, None), "signal_limit_exceeded");
}

#[test]
fn a_message_has_bounds() {
    let (mut world, id) = running();
    refused(world.run(SendMessage::new(id, "")), "invalid_input");
    refused(world.run(SendMessage::new(id, "t".repeat(257))), "invalid_input");
    refused(world.message(id, Some(&"k".repeat(257))), "invalid_input");
    refused(world.run(SendMessage::new(id, "t").with_value(vec![0; 65_537])), "payload_too_large");
    world.run(SendMessage::new(id, "t").with_value(vec![0; 65_536])).unwrap();
}

#[test]
fn taken_messages_do_not_count_behind_one_that_nobody_takes() {
    let (mut world, id) = running_with(r#"{"max_signals_per_execution":2}"#);
    world.run(SendMessage::new(id, "mistyped")).unwrap();
    for _ in 0..3 {
        let of = world.message(id, None).unwrap().seq;
        world.write(id, [json!({"kind": "result", "name": "a", "of": of}), json!({"kind": "forget", "floor": 1})]);
        world.take(id);
    }
    world.succeed(id);
    let notices: Vec<_> = world.last.events.iter().flat_map(|entry| &entry.notices).collect();
    assert_eq!(notices, [&Notice::MessagesUntaken { count: 1 }]);
}

#[test]
fn a_closed_topic_refuses_messages_until_the_close_is_forgotten() {
    for forget in [json!({"kind": "forget", "floor": 1}), json!({"kind": "forget", "from": 2})] {
        let (mut world, id) = running();
        world.message(id, Some("k")).unwrap();
        world.write(id, [json!({"kind": "close", "name": "rest", "topic": "chat"})]);
        assert!(world.bars_older_workers(id));
        assert!(refused(world.message(id, None), "execution_not_active").to_string().contains("closed the topic"));
        assert_eq!(world.message(id, Some("k")).unwrap().outcome, MessageOutcome::Duplicate);
        world.run(SendMessage::new(id, "other")).unwrap();
        world.write(id, [forget]);
        world.message(id, None).unwrap();
    }
}

#[test]
fn closed_topics_have_a_bound() {
    let (mut world, id) = running();
    let close = |topic: usize| json!({"kind": "close", "name": topic.to_string(), "topic": topic.to_string()});
    world.write(id, (0..CLOSED_MAX).map(close));
    let refusal = refused(world.try_write(id, json!({"entries": [close(CLOSED_MAX)]})), "invalid_input");
    assert!(refusal.to_string().contains("64 topics"), "{refusal}");
}
