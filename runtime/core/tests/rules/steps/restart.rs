//! A restart: the floor rises, and what lies below it goes.

use super::fixture::{result, running, running_with, spawn, undoable};
use crate::situation::fail_args;
use leasehold_core::record::{RecordKey, RecordKind};
use leasehold_core::state::PublicState::{Resumable, Waiting};
use leasehold_core::steps::{JOURNAL_BYTES_MAX, WriteOutcome};
use serde_json::{Value, json};

fn restart(floor: u64) -> Value {
    json!({"kind": "forget", "floor": floor, "value": [1]})
}

#[test]
fn a_restart_parks_for_no_time_and_keeps_the_entries_from_its_floor() {
    let (mut world, id) = running();
    world.write(id, [json!({"kind": "result", "name": "large", "value": "x".repeat(200_000)})]);
    world.write(id, vec![result("a"); 99]);
    world.message(id, None).unwrap();
    let written = world.try_write(id, json!({"entries": [restart(101)]})).unwrap();
    assert_eq!((written.outcome, world.state(id)), (WriteOutcome::Parked, Resumable));
    assert_eq!(world.last_entry(id), json!({"seq": 102, "kind": "forget", "from": 1, "floor": 101, "value": [1]}));
    let kept: usize = world.entries(id)[100..].iter().map(leasehold_core::steps::StepEntry::size).sum();
    assert_eq!((world.head(id).entries(), world.head(id).bytes), (2, kept as u64), "before anything is deleted");
    assert_eq!((world.turns(id), world.kinds(id).as_str()), (2, "message forget"));
    assert!(!world.records.keys().any(|key| matches!(key, RecordKey::Named(key) if key.kind == RecordKind::StepBytes)));
}

#[test]
fn a_floor_never_sinks() {
    let (mut world, id) = running();
    world.write(id, [result("a"), result("b")]);
    world.write(id, [restart(3)]);
    world.take(id);
    world.write(id, [restart(1)]);
    world.turns(id);
    assert_eq!((world.head(id).floor, world.last_entry(id)["floor"].as_u64()), (3, Some(3)));
}

#[test]
fn a_restart_is_judged_by_its_new_floor() {
    let (mut world, id) = running();
    world.forge(id, |head| head.bytes = JOURNAL_BYTES_MAX - 70);
    world.write(id, [result("a")]);
    world.write(id, [restart(2)]);
    assert!(world.head(id).bytes < 100);
}

#[test]
fn a_restart_detaches_earlier_children_and_lets_earlier_undos_lapse() {
    let (mut world, id) = running();
    world.message(id, None).unwrap();
    let earlier = world.write(id, [undoable("a"), spawn("b"), spawn("c")]);
    world.write(id, [restart(1)]);
    world.complete(earlier[0]);
    assert_eq!(world.last_entry(id)["kind"], "forget");
    world.take(id);
    world.write(id, [undoable("d")]);
    world.give_up(id);
    assert_eq!((world.undo_all(id).as_str(), world.state(earlier[1])), ("und", Waiting));
}

#[test]
fn a_restart_gives_back_all_retries() {
    let (mut world, id) = running_with(r#"{"retry_policy":{"max_retries":1}}"#);
    for _ in 0..3 {
        world.run(fail_args(id, world.fence(id))).unwrap();
        world.wait(id, 60_000);
        world.take(id);
        assert_eq!(world.execution(id).retry_count, 1);
        world.write(id, [restart(1)]);
        world.take(id);
    }
}
