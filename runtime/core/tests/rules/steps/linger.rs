//! The lease of a cancelled or expired execution: no undo starts before its worker has let go.

use super::fixture::{result, running, running_with, spawn, undoable};
use crate::fixture::{TTL_MS, World, refused};
use leasehold_core::command::RunDeferred;
use leasehold_core::explain::{Facts, explain};
use leasehold_core::record::{Record, Timer};
use leasehold_core::wire::decode_request;
use serde_json::json;
use std::sync::Arc;

fn timers(world: &World) -> Vec<Arc<Timer>> {
    world.records.values().filter_map(Record::named::<Timer>).collect()
}

#[test]
fn a_body_that_ends_after_a_cancel_a_timeout_or_a_deadline_is_undone_first() {
    for policy in
        ["{}", r#"{"timeout_policy":{"attempt_timeout_ms":50}}"#, r#"{"timeout_policy":{"execution_deadline_ms":50}}"#]
    {
        let (mut world, id) = running_with(policy);
        world.write(id, [undoable("intent")]);
        if policy == "{}" {
            world.cancel(id);
        }
        world.wait(id, 50);
        assert_eq!(world.open_undo(id), None, "{policy}");
        refused(world.try_write(id, json!({"entries": [undoable("book")]})), "execution_not_active");
        let late = world.write_args(id, json!({"entries": [undoable("book")], "linger_ms": 100}));
        assert_eq!([late.clone(), late].map(|write| world.run(write).unwrap().length), [2, 2]);
        assert!(world.let_go(id));
        assert_eq!(world.undo_all(id), "unbook unintent");
        assert!(timers(&world).is_empty());
    }
}

#[test]
fn the_unwinding_starts_when_the_lease_of_a_silent_worker_lapses() {
    for (renewal, lapse) in [(None, TTL_MS), (Some(3 * TTL_MS), 3 * TTL_MS)] {
        let (mut world, id) = running();
        world.write(id, [undoable("a")]);
        world.cancel(id);
        if let Some(ms) = renewal {
            world.try_write(id, json!({"linger_ms": ms})).unwrap();
        }
        assert!(!world.hide(id));
        world.pass(lapse);
        let [timer] = timers(&world).try_into().unwrap();
        assert_eq!(timer.at, world.now);
        world.run(RunDeferred::new(decode_request(timer.command.bytes()).unwrap(), Some(timer))).unwrap();
        refused(world.try_write(id, json!({"entries": [undoable("b")], "linger_ms": 1})), "execution_not_active");
        assert_eq!(world.undo_all(id), "una");
    }
}

#[test]
fn an_undo_waits_for_the_worker_of_a_child_without_steps() {
    let (mut world, id) = running();
    let child = world.write(id, [undoable("intent"), spawn("book")])[0];
    world.take(child);
    world.give_up(id);
    assert_eq!(world.open_undo(id), None);
    world.try_write(child, json!({"linger_ms": 5})).unwrap();
    assert_eq!(world.execution(child).journal().unwrap(), None);
    assert!(world.let_go(child));
    assert_eq!(world.undo_all(id), "unintent");
}

#[test]
fn nothing_lingers_without_a_journal_or_after_a_lapse() {
    for (writes, passed) in [(false, 0), (true, TTL_MS)] {
        let (mut world, id) = running();
        if writes {
            world.write(id, [result("a")]);
        }
        world.pass(passed);
        world.cancel(id);
        assert!(world.execution(id).is_settled().unwrap() && timers(&world).is_empty());
    }
}

#[test]
fn a_lingering_lease_stores_only_bodies_and_ends_with_a_replay() {
    let (mut world, id) = running();
    world.write(id, []);
    refused(world.try_write(id, json!({"linger_ms": 1})), "invalid_input");
    world.cancel(id);
    for write in [
        json!({"linger_ms": 1, "entries": [spawn("a")]}),
        json!({"linger_ms": 1, "park": {"until_length": 9}}),
        json!({"linger_ms": 3_600_001}),
    ] {
        refused(world.try_write(id, write), "invalid_input");
    }
    let mut stranger = world.write_args(id, json!({"linger_ms": 1}));
    stranger.write.fence.lease_id = world.lease_id();
    refused(world.run(stranger), "execution_not_active");
    world.try_write(id, json!({"linger_ms": 1})).unwrap();
    world.rerun(id).unwrap();
    assert!(!world.let_go(id) && timers(&world).is_empty());
}

#[test]
fn explain_warns_of_a_cancel_that_met_a_running_handler_with_or_without_steps() {
    for (has_steps, is_parked) in [(false, false), (true, false), (true, true)] {
        let (mut world, id) = running();
        if has_steps {
            world.write(id, [result("charge")]);
        }
        if is_parked {
            world.park_for(id, 1);
        }
        world.cancel(id);
        let warnings = explain(&world.execution(id), &Facts::default()).warnings;
        assert_eq!(warnings.iter().any(|warning| warning.cause == "cancel_met_handler"), !is_parked, "{warnings:?}");
    }
}

#[test]
fn explain_warns_of_a_cancel_that_met_a_handler_after_a_park() {
    let (mut world, id) = running();
    world.park_for(id, 1);
    world.message(id, None).unwrap();
    world.take(id);
    world.cancel(id);
    let warnings = explain(&world.execution(id), &Facts::default()).warnings;
    assert!(warnings.iter().any(|warning| warning.cause == "cancel_met_handler"), "{warnings:?}");
}
