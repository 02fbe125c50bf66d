//! The rules of children hold between partitions, also when posts cross.

use super::{adopting, ask, call, spread};
use crate::fixture::{World, detail, refused};
use crate::situation::complete_args;
use crate::steps::fixture::{result, running, running_with, spawn};
use leasehold_core::command::CompleteExecution;
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::{MESSAGE_BYTES_MAX, OnFailure};
use leasehold_core::record::RecordKey;
use leasehold_core::state::PublicState::{Cancelled, Delayed, Resumable, Waiting};
use leasehold_core::steps::{DEPTH_MAX, StoredStep};
use serde_json::json;
use std::collections::BTreeSet;

#[test]
fn spread_children_lie_apart_and_their_last_end_wakes_the_parent() {
    let (mut world, id) = running();
    let children = world.write(id, vec![spread("part"); 8]);
    assert!(children.iter().map(ExecutionId::partition).collect::<BTreeSet<_>>().len() > 4);
    assert!(!children.iter().any(|child| world.has_landed(*child)));
    world.park_for(id, 8);
    world.land_all();
    for child in &children {
        world.take(*child);
        world.complete_with(*child, world.fence(*child), Some("7".into()));
    }
    assert_eq!(world.public_state(id), Delayed);
    let ends = world.parcel(id.home());
    assert_eq!(world.run(ends), Ok(8));
    assert_eq!((world.public_state(id), world.head(id).open_children), (Resumable, 0));
    assert_eq!(world.last_entry(id)["value"], 7);
}

#[test]
fn a_payload_and_a_result_must_fit_into_a_post() {
    let (mut world, id) = running();
    let mut large = spread("part");
    large["child"]["payload"] = "x".repeat(MESSAGE_BYTES_MAX - 1).into();
    refused(world.try_write(id, json!({"entries": [large]})), "payload_too_large");
    let child = world.landed(id, spread("part"));
    world.take(child);
    let result_payload = Some(vec![0; MESSAGE_BYTES_MAX + 1].into());
    let complete = CompleteExecution { result_payload, ..complete_args(child, world.fence(child)) };
    refused(world.run(complete), "payload_too_large");
    world.complete_with(child, world.fence(child), Some(vec![0; MESSAGE_BYTES_MAX].into()));
    world.land_all();
    assert_eq!(world.entries(id)[1].bytes().unwrap().len(), MESSAGE_BYTES_MAX);
}

#[test]
fn a_child_and_its_undo_are_checked_when_they_are_stored() {
    let (mut world, id) = running();
    let (mut near, mut told, mut misnamed, mut vague) = (spawn("a"), ask("ann"), ask("ann"), spread("a"));
    near["undo"] = call("ann", "credit");
    told["child"]["detached"] = true.into();
    misnamed["undo"]["kind"] = "cart.credit".into();
    vague["child"]["policy"]["spread"] = "yes".into();
    for (entry, says) in
        [(near, "cannot have an undo"), (told, "cannot have an undo"), (misnamed, "wallet.METHOD"), (vague, "spread")]
    {
        let error = world.try_write(id, json!({"entries": [entry]})).unwrap_err();
        assert!(detail(&error).contains(says), "{error}");
    }
    assert!(world.posts.is_empty());
}

#[test]
fn an_ask_inherits_only_the_fair_key_and_its_tasks_leave_the_lane_of_actors() {
    let (mut world, id) = running_with(r#"{"fair_key":"acme"}"#);
    let (part, asked) = (world.landed(id, spread("part")), world.landed(id, ask("ann")));
    world.take_call(asked);
    let task = world.landed(asked, spawn("mail"));
    let own = world.execution(id).lane_id.clone();
    for (child, expected) in [(part, (own.as_str(), 5)), (asked, ("leasehold.actors", 0)), (task, ("default", 0))] {
        let child = world.execution(child);
        assert_eq!((child.lane_id.as_str(), child.priority), expected);
        assert_eq!(child.fair_key().unwrap().as_deref(), Some("acme"));
    }
    assert_eq!(world.execution(asked).message().unwrap().unwrap().on_failure, OnFailure::Skip);
}

#[test]
fn a_chain_of_tells_has_no_depth() {
    let (mut world, mut id) = running();
    let mut tell = json!({"kind": "spawn", "name": "next", "child": call("ann", "debit")});
    tell["child"]["detached"] = true.into();
    for _ in 0..=DEPTH_MAX {
        let told = world.write(id, [tell.clone()])[0];
        world.succeed(id);
        world.land_at(told);
        world.take_call(told);
        id = told;
    }
}

/// Returns a replayed parent, and the child that its unwinding has cancelled.
fn interrupted(has_steps: bool) -> (World, ExecutionId, ExecutionId) {
    let (mut world, id) = running();
    let child = world.landed(id, spread("part"));
    world.take(child);
    world.write(child, has_steps.then(|| result("charge")));
    world.give_up(id);
    world.land_all();
    assert_eq!(world.public_state(child), Cancelled);
    refused(world.rerun(id), "execution_not_terminal");
    refused(world.rerun(child), "invalid_input");
    assert!(world.let_go(child));
    world.land_all();
    world.take_again(id);
    (world, id, child)
}

#[test]
fn a_replay_adopts_the_child_unless_it_is_another_one() {
    let changes = [("priority", json!(5), true, true), ("payload", json!(1), true, false)];
    let lanes = [("lane", json!("other"), true, true), ("lane", json!("other"), false, false)];
    for (field, value, has_steps, adopts) in changes.into_iter().chain(lanes) {
        let (mut world, id, child) = interrupted(has_steps);
        let mut again = adopting(spread("part"), 1);
        again["child"][field] = value;
        let next = world.landed(id, again);
        assert_eq!((next == child, world.kinds(next) == "result"), (adopts, adopts), "{field} {has_steps}");
        world.answer_call(next);
        world.land_all();
        assert_eq!((world.kinds(id).as_str(), world.head(id).open_children), ("spawn ended spawn ended", 0));
    }
}

#[test]
fn a_removed_child_starts_anew() {
    let (mut world, id, child) = interrupted(false);
    world.records.remove(&RecordKey::Execution(child.uuid()));
    let next = world.landed(id, adopting(spread("part"), 1));
    assert_eq!((world.public_state(next), world.execution(next).replay_count), (Waiting, 0));
}

#[test]
fn an_end_that_crosses_an_adoption_counts_once() {
    let (mut world, id) = running();
    let child = world.landed(id, spread("part"));
    world.answer_call(child);
    world.write(id, [json!({"kind": "forget", "names": ["part"]}), adopting(spread("part"), 1)]);
    assert_eq!(world.head(id).open_children, 1);
    world.land_all();
    assert_eq!((world.kinds(id).as_str(), world.entries(id)[3].of), ("spawn forget spawn ended", Some(3)));
    assert_eq!((world.head(id).open_children, world.execution(child).replay_count), (0, 0));
}

#[test]
fn an_end_that_crosses_a_restart_is_dropped() {
    let (mut world, id) = running();
    let child = world.landed(id, spread("part"));
    world.answer_call(child);
    world.write(id, [json!({"kind": "forget", "floor": 2})]);
    world.land_all();
    assert_eq!(world.kinds(id), "forget");
}

#[test]
fn the_digest_of_a_childs_options_is_that_of_version_0_4_0() {
    let limit = uuid::Uuid::from_u128(1);
    let mut limited = spread("part");
    limited["child"]["policy"] =
        json!({"spread": true, "budget_ids": [limit], "quota_policy_id": limit, "quota_key": "k"});

    let digests = [spread("part"), limited, ask("ann")].map(|entry| {
        let (mut world, id) = running_with(r#"{"fair_key":"a","group":"g"}"#);
        world.write(id, [entry]);
        let stored = world.records[&StoredStep::key_of(id, 1)].named::<StoredStep>().unwrap();
        let tag = format!("{:x?}", stored.posted().unwrap());
        tag.split(", ").find_map(|field| field.strip_prefix("options: ")).unwrap().to_owned()
    });
    assert_eq!(
        digests,
        ["ebf21553386551adbe56cc10fb2e89ad", "4f002c1df25951efac543c55fd5751c7", "cad83c09592453469f3d9e54b74b0501"]
    );
}

#[test]
fn an_undo_that_is_an_actors_message_has_no_start_deadline() {
    let (mut world, id) = running();
    let mut undo = call("ann", "credit");
    undo["policy"]["start_within_ms"] = 1.into();
    world.write(id, [json!({"kind": "result", "name": "debit", "undo": undo})]);
    world.give_up(id);
    world.land_all();

    let undo = world.open_undo(id).unwrap();
    assert_eq!(world.execution(undo).expires_at(), None);
}
