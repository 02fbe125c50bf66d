//! Replays: which steps run again.

use super::fixture::{detached, result, running, spawn};
use crate::fixture::{World, detail, refused};
use leasehold_core::command::flow::ReplayFlow;
use leasehold_core::record::bulk::BulkAction;
use leasehold_core::state::PublicState::Waiting;
use leasehold_core::steps::ReplaySteps;
use serde_json::json;

#[test]
fn a_replay_forgets_the_steps_of_a_success_and_keeps_those_of_a_failure() {
    let (mut world, id) = running();
    world.write(id, [result("a")]);
    world.give_up(id);
    world.rerun(id).unwrap();
    assert_eq!(world.kinds(id), "result");
    world.take(id);
    world.succeed(id);
    world.rerun(id).unwrap();
    assert_eq!(world.last_entry(id), json!({"seq": 2, "kind": "forget", "from": 1}));
}

#[test]
fn a_replay_gives_no_journal_to_an_execution_without_one() {
    let (mut world, id) = running();
    world.succeed(id);
    refused(world.run(ReplaySteps::new(id, 1)), "invalid_input");
    world.rerun(id).unwrap();
    assert_eq!(world.execution(id).journal(), Ok(None));
}

#[test]
fn an_ended_execution_is_replayed_from_a_step() {
    let (mut world, id) = running();
    world.write(id, ["a", "b", "c"].map(result));
    refused(world.run(ReplaySteps::new(id, 2)), "execution_not_terminal");
    world.succeed(id);
    for from in [0, 4] {
        refused(world.run(ReplaySteps::new(id, from)), "invalid_input");
    }
    assert_eq!(world.run(ReplaySteps::new(id, 2)).unwrap().public_state, Waiting);
    assert_eq!(world.last_entry(id), json!({"seq": 4, "kind": "forget", "from": 2}));
}

#[test]
fn a_child_is_replayed_through_its_parent_unless_it_is_detached() {
    let (mut world, id) = running();
    let children = world.write(id, [spawn("a"), detached("b")]);
    for child in &children {
        world.fail(*child);
    }
    assert!(detail(&refused(world.rerun(children[0]), "invalid_input")).contains(&id.to_string()));
    world.rerun(children[1]).unwrap();
    world.complete(children[1]);
    assert_eq!(world.kinds(id), "spawn spawn ended ended");
}

#[test]
fn a_member_forgets_its_steps_only_if_its_upstream_runs_again() {
    let mut world = World::new();
    let flow_id = world.create_flow();
    let [first, second] = world.members(flow_id);
    world.edge(flow_id, first, second);
    world.complete(first);
    for (from, kinds) in [(None, "result"), (Some(first.to_string()), "result result forget")] {
        world.take(second);
        world.write(second, [result("a")]);
        world.give_up(second);
        world.run(ReplayFlow { from, ..ReplayFlow::new(flow_id) }).unwrap();
        assert_eq!(world.kinds(second), kinds);
    }
}

#[test]
fn the_time_of_a_park_is_no_start_date_for_a_replay() {
    let (mut world, id) = running();
    world.park_for(id, 1);
    world.cancel(id);
    assert!(world.act_on(BulkAction::Replay, id));
    assert_eq!(world.state(id), Waiting);
}
