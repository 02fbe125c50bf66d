//! Children: what they inherit, and how their ends reach the parent.

use super::fixture::{detached, running, spawn};
use crate::fixture::{START, World, lane, refused};
use leasehold_core::command::limits::Admitted;
use leasehold_core::command::{CreateExecution, Operation};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{Lane, Record, RecordKey};
use leasehold_core::state::LaneState;
use leasehold_core::state::PublicState::{Delayed, Resumable, Waiting};
use serde_json::json;
use uuid::Uuid;

#[test]
fn a_spawn_creates_one_execution_beside_its_parent() {
    let (mut world, id) = running();
    let own = json!({"kind": "b", "lane": "other", "priority": 9, "payload": [1], "tags": {"app.k": "v"}});
    let children = world.write(id, [spawn("a"), json!({"kind": "spawn", "name": "b", "child": own})]);
    let [parent, plain, own] = [id, children[0], children[1]].map(|id| world.execution(id));
    assert_eq!((plain.id.home(), &plain.spec.namespace), (id.home(), &parent.spec.namespace));
    assert_eq!((&plain.lane_id, plain.priority, &plain.spec.policy), (&parent.lane_id, parent.priority, &None));
    assert!(plain.spec.requirements.is_empty());
    assert_eq!((own.lane_id.as_str(), own.priority, own.tags.len()), ("other", 9, 1));
    assert_eq!((world.payload(own.id).unwrap(), own.spec.payload_encoding.as_deref()), ("[1]".into(), Some("json")));
    assert_eq!(own.parent().unwrap().map(|link| (link.id, link.seq)), Some((id, 2)));
    assert_eq!(world.last_entry(id), json!({"seq": 2, "kind": "spawn", "name": "b", "child_id": own.id}));
}

/// Returns a running execution with a budget and a quota policy.
fn limited() -> (World, ExecutionId) {
    let mut world = World::new();
    let policy = json!({"budget_ids": [Uuid::from_u128(1)], "quota_policy_id": Uuid::from_u128(2)});
    let id = world.create_with(|args| args.policy_json = Some(policy.to_string().into()));
    let command = world.take_args(id).into_command();
    world.run(Admitted { execution_id: id, ticket: Some(1), command }).unwrap();
    (world, id)
}

#[test]
fn a_child_inherits_the_limits_that_it_does_not_name_and_an_undo_no_budget() {
    let (mut world, id) = limited();
    let with = |policy| json!({"kind": "spawn", "name": "a", "child": {"kind": "a", "policy": policy}});
    let own = [json!({"max_replay_count": 1}), json!({"budget_ids": []}), json!({"quota_policy_id": null})];
    let children = world.write(id, own.map(with).into_iter().chain([super::fixture::undoable("b")]));
    let limits =
        |world: &World, id| world.execution(id).limits().map(|limit| limit.uuid().as_u128()).collect::<Vec<_>>();
    assert_eq!(children.iter().map(|id| limits(&world, *id)).collect::<Vec<_>>(), [vec![1, 2], vec![2], vec![1]]);
    assert_eq!(world.execution(children[0]).replay_cap(), 1);
    world.give_up(id);
    world.turns(id);
    assert_eq!(limits(&world, world.entries(id).pop().unwrap().child_id.unwrap()), [2]);
}

#[test]
fn a_child_inherits_the_quota_key_unless_it_names_a_key_or_a_policy() {
    let mut world = World::new();
    let policy = json!({"quota_policy_id": Uuid::from_u128(2), "quota_key": "acme"});
    let id = world.create_with(|args| args.policy_json = Some(policy.to_string().into()));
    let command = world.take_args(id).into_command();
    world.run(Admitted { execution_id: id, ticket: Some(1), command }).unwrap();
    let with = |policy| json!({"kind": "spawn", "name": "a", "child": {"kind": "a", "policy": policy}});
    let own = [json!({}), json!({"quota_key": "own"}), json!({"quota_policy_id": Uuid::from_u128(3)})];
    let children = world.write(id, own.map(with));
    let keys: Vec<_> =
        children.iter().map(|id| world.execution(*id).quota_key().unwrap().map(|key| key.name)).collect();
    assert_eq!(keys, [Some("acme".into()), Some("own".into()), None]);
}

#[test]
fn a_park_frees_the_slot_of_its_quota_at_once() {
    let (mut world, id) = limited();
    assert!(world.execution(id).admission().seated);
    world.park_for(id, 1);
    assert!(!world.execution(id).admission().seated);
    assert_eq!(world.last.changes.len(), 1, "no timer keeps the slot");
}

#[test]
fn a_closed_lane_accepts_a_child() {
    let (mut world, id) = running();
    let closed = Record::Lane(Lane { lane_id: lane(), state: LaneState::Disabled, registered_at: START }.into());
    world.records.insert(closed.key(), closed);
    let child = world.write(id, [spawn("a")])[0];
    assert_eq!(world.state(child), Waiting);
}

#[test]
fn each_end_reaches_the_parent_and_the_last_one_wakes_it() {
    let (mut world, id) = running();
    let children = world.write(id, ["a", "b", "c", "d"].map(spawn));
    world.park_for(id, 4);
    let large = format!("\"{}\"", "x".repeat(100_000));
    for (child, result) in [(children[0], "[1]".to_owned()), (children[1], large)] {
        world.take(child);
        world.complete_with(child, world.fence(child), Some(result.clone().into()));
        assert_eq!(world.entries(id).pop().unwrap().value.unwrap().bytes(), &result);
    }
    world.fail(children[2]);
    let failed = world.execution(children[2]);
    let (reason, category) = (&failed.failure_reason, &failed.attempt.as_ref().unwrap().failure_category);
    let ended = json!({"seq": 7, "kind": "ended", "of": 3, "child_id": failed.id, "outcome": "failed", "reason": reason, "category": category});
    assert_eq!((world.last_entry(id), world.state(id)), (ended, Delayed));
    assert!(world.execution(id).has_open_children());
    world.cancel(children[3]);
    let ended = json!({"seq": 8, "kind": "ended", "of": 4, "child_id": children[3], "outcome": "cancelled", "reason": "by hand"});
    assert_eq!((world.last_entry(id), world.state(id)), (ended, Resumable));
    assert!(!world.execution(id).has_open_children());
}

#[test]
fn a_child_that_expires_reaches_its_parent() {
    let (mut world, id) = running();
    let child = json!({"kind": "a", "execution_deadline_at": START.plus(5)});
    let child = world.write(id, [json!({"kind": "spawn", "name": "a", "child": child})])[0];
    world.wait(child, 5);
    assert_eq!(world.last_entry(id)["outcome"], "expired");
    assert_eq!(world.execution(id).last_mutation_at, START, "the lease may still have to follow a step of the clock");
}

#[test]
fn children_nest_a_hundred_deep() {
    let (mut world, mut id) = running();
    for _ in 0..100 {
        id = world.write(id, [spawn("a")])[0];
        world.take(id);
    }
    refused(world.try_write(id, json!({"entries": [spawn("a")]})), "invalid_input");
    world.write(id, [super::fixture::undoable("a")]);
    world.give_up(id);
    world.turns(id);
    assert_eq!(world.kinds(id), "result spawn");
}

#[test]
fn a_chain_of_detached_children_has_no_end() {
    let (mut world, mut page) = running();
    for _ in 0..150 {
        let next = world.write(page, [detached("next")])[0];
        world.succeed(page);
        world.take(next);
        page = next;
    }
    assert_eq!(world.write(page, [spawn("attached")]).len(), 1);
}

#[test]
fn a_child_that_names_the_quota_of_its_parent_keeps_the_key() {
    let [own, other] = [1, 2].map(|number| Uuid::from_u128(number).to_string());
    let (mut world, id) = running();
    let mut parent = (*world.execution(id)).clone();
    let policy = json!({"quota_policy_id": own, "quota_key": "acme"}).to_string();
    let keyed = CreateExecution { policy_json: Some(policy.into()), ..world.create_args() }.preview(world.now).unwrap();
    (parent.spec, parent.extras) = (keyed.spec, keyed.extras);
    world.records.insert(RecordKey::Execution(id.uuid()), Record::Execution(parent.into()));
    for (quota, key) in [(own, Some("acme")), (other, None)] {
        let child = json!({"kind": "page", "policy": {"quota_policy_id": quota}});
        let child = world.write(id, [json!({"kind": "spawn", "name": quota, "child": child})])[0];
        assert_eq!(world.execution(child).quota_key().unwrap().as_ref().map(|key| &*key.name), key);
    }
}

#[test]
fn a_detached_child_and_an_undo_that_name_the_same_quota_keep_the_key() {
    let mut world = World::new();
    let quota = Uuid::from_u128(2);
    let policy = json!({"quota_policy_id": quota, "quota_key": "acme"});
    let id = world.create_with(|args| args.policy_json = Some(policy.to_string().into()));
    let command = world.take_args(id).into_command();
    world.run(Admitted { execution_id: id, ticket: Some(1), command }).unwrap();
    let mut page = detached("next");
    page["child"]["policy"] = json!({"quota_policy_id": quota});
    let mut charge = super::fixture::undoable("charge");
    charge["undo"]["policy"] = json!({"quota_policy_id": quota});
    let page = world.write(id, [page, charge])[0];
    world.give_up(id);
    for child in [page, world.open_undo(id).unwrap()] {
        assert_eq!(world.execution(child).quota_key().unwrap().map(|key| key.name), Some("acme".into()));
    }
}
