//! A replayed parent adopts its earlier children, and a child for which nobody waits is replayed alone.

use super::fixture::{result, running, running_with, spawn, undoable};
use crate::fixture::{World, refused};
use leasehold_core::command::flow::AddExecutionToFlow;
use leasehold_core::command::{HoldExecution, ReleaseHold};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::bulk::BulkAction;
use leasehold_core::state::PublicState::{Active, Completed, Failed, Waiting};
use serde_json::{Value, json};

fn pay() -> Value {
    json!({"kind": "pay", "payload": {"cents": 5}})
}

/// Returns a failed parent and its failed child, which has stored these entries.
fn failed(entries: Vec<Value>) -> (World, ExecutionId, ExecutionId) {
    let (mut world, id) = running();
    let child = world.write(id, [json!({"kind": "spawn", "name": "pay", "child": pay()})])[0];
    world.take(child);
    world.write(child, entries);
    world.give_up(child);
    refused(world.rerun(child), "invalid_input");
    world.give_up(id);
    (world, id, child)
}

fn spawn_again(world: &mut World, id: ExecutionId, child: &Value) -> ExecutionId {
    world.take_again(id);
    let spawned = world.write(id, [json!({"kind": "spawn", "name": "pay", "child": child, "of": 1})])[0];
    world.audit(spawned);
    spawned
}

#[test]
fn a_failed_child_goes_on_with_its_finished_steps() {
    let spelt = json!({"kind": "pay", "input_payload": "eyAiY2VudHMiOiA1IH0="});
    let sealed = r#"{"$leasehold":{"codec":"c","data":"x"},"digests":["d"]}"#;
    let encrypted = json!({"kind": "pay", "payload": serde_json::from_str::<Value>(sealed).unwrap()});
    for request in [pay(), spelt, encrypted] {
        let (mut world, id, child) = failed(vec![result("charge")]);
        assert!(!world.bars_older_workers(id));
        assert_eq!(spawn_again(&mut world, id, &request), child);
        assert_eq!((world.state(child), world.kinds(child).as_str()), (Waiting, "result"));
        world.take(child);
        world.succeed(child);
        assert_eq!((&world.last_entry(id)["of"], world.bars_older_workers(id)), (&json!(3), true));
    }
}

#[test]
fn a_child_that_was_replayed_alone_is_awaited_or_gives_its_result() {
    for state in [Active, Completed] {
        let (mut world, id, child) = failed(vec![result("charge")]);
        world.take_again(child);
        if state == Completed {
            world.succeed(child);
        }
        assert_eq!((spawn_again(&mut world, id, &pay()), world.state(child)), (child, state));
        assert_eq!(world.head(id).open_children, u64::from(state == Active));
        assert_eq!(world.last_entry(id)["outcome"] == "completed", state == Completed);
    }
}

#[test]
fn another_request_or_a_removal_gives_a_new_child_and_says_why() {
    for (request, why) in [
        (json!({"kind": "pay", "payload": {"cents": 6}}), "another kind or payload"),
        (json!({"kind": "bill", "payload": {"cents": 5}}), "another kind or payload"),
        (json!({"kind": "pay", "payload": {"cents": 5}, "lane": "bank"}), "other options"),
        (pay(), "was removed"),
    ] {
        let (mut world, id, child) = failed(Vec::new());
        assert!(request != pay() || world.hide(child));
        assert_ne!(spawn_again(&mut world, id, &request), child);
        let spawn = world.entries(id).pop().unwrap();
        assert!(spawn.of.is_none() && spawn.reason.unwrap().contains(why), "{why}");
        assert_eq!((world.state(child), world.bars_older_workers(id)), (Failed, false));
    }
}

#[test]
fn a_child_is_replayed_by_name_once_its_parent_has_completed_restarted_or_gone() {
    for fate in ["completed", "restarted", "gone"] {
        let (mut world, id) = running();
        let child = world.write(id, [spawn("a")])[0];
        world.cancel(child);
        if fate == "restarted" {
            world.write(id, [json!({"kind": "forget", "floor": 1})]);
        } else {
            world.succeed(id);
        }
        assert!(fate != "gone" || world.hide(id));
        refused(world.try_act_on(BulkAction::Replay, child), "invalid_input");
        assert_eq!(world.rerun(child).unwrap().public_state, Waiting, "{fate}");
    }
}

#[test]
fn children_and_undos_inherit_the_trace_unless_they_have_their_own() {
    let (mut world, id) =
        running_with(r#"{"trace_context":{"traceparent":"00-0123456789abcdef0123456789abcdef-00000000000000a1-01"}}"#);
    let own = json!({"trace_context": {"traceparent": "00-0123456789abcdef0123456789abcdef-00000000000000b2-01"}});
    let own = json!({"kind": "spawn", "name": "b", "child": {"kind": "b", "policy": own}});
    let mut all = world.write(id, [spawn("a"), own, undoable("c")]);
    world.give_up(id);
    all.extend(world.open_undo(id));
    let trace = |id| world.execution(id).extras.get().unwrap().trace_context.clone().unwrap();
    assert_eq!(all.into_iter().map(|id| trace(id).span_id()[14..].to_owned()).collect::<Vec<_>>(), ["a1", "b2", "a1"]);
}

#[test]
fn a_repeated_adoption_resumes_the_child_once_and_keeps_its_hold() {
    let (mut world, id) = running();
    let mut entry = json!({"kind": "spawn", "name": "pay", "child": pay()});
    let execution_id = world.write(id, [entry.clone()])[0];
    world.run(HoldExecution { execution_id, reason: None }).unwrap();
    world.cancel(execution_id);
    entry["of"] = 1.into();
    let write = world.write_args(id, json!({"entries": [entry]}));
    assert_eq!([write.clone(), write].map(|write| world.run(write).unwrap().length), [3, 3]);
    let child = world.execution(execution_id);
    assert_eq!((child.replay_count, child.vector().is_eligible()), (1, false));
    world.run(ReleaseHold { execution_id }).unwrap();
    world.take(execution_id);
}

#[test]
fn a_child_that_has_joined_a_flow_is_not_resumed_behind_its_back() {
    let (mut world, id, execution_id) = failed(vec![result("charge")]);
    let flow_id = world.create_flow();
    world.run(AddExecutionToFlow { flow_id, partition: 7, execution_id }).unwrap();
    assert_ne!(spawn_again(&mut world, id, &pay()), execution_id);
    assert!(world.entries(id).pop().unwrap().reason.unwrap().contains("has joined a flow"));
    world.check(flow_id);
}

#[test]
fn a_mended_quota_or_quota_key_takes_effect_for_a_child_without_steps() {
    let limited = |quota, key: &str| json!({"kind": "pay", "policy": {"quota_policy_id": uuid::Uuid::from_u128(quota), "quota_key": key}});
    for (request, adopts) in [(limited(1, "a"), true), (limited(2, "a"), false), (limited(1, "b"), false)] {
        let (mut world, id) = running();
        let child = world.write(id, [json!({"kind": "spawn", "name": "pay", "child": limited(1, "a")})])[0];
        world.cancel(child);
        world.give_up(id);
        assert_eq!(spawn_again(&mut world, id, &request) == child, adopts, "{request}");
    }
}
