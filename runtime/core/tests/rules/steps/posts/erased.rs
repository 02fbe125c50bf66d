//! A parent that awaits an erased child.

use super::{adopting, ask, spread};
use crate::fixture::World;
use crate::steps::fixture::{running, spawn, undoable};
use leasehold_core::command::{Erase, ErasePart, EraseStage};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;

fn erase(world: &mut World, execution_id: ExecutionId) {
    let created_at = world.execution(execution_id).spec.created_at;
    assert_eq!(world.run(Erase { execution_id, created_at, part: ErasePart::Begin }), Ok(EraseStage::Begun));
    world.land_all();
}

#[test]
fn a_completed_child_that_was_erased_is_an_error_and_does_not_run_again() {
    for mut request in [spawn("charge"), spread("charge")] {
        request["child"]["payload"] = 5.into();
        let (mut world, parent) = running();
        let child = world.landed(parent, request.clone());
        world.take(child);
        world.complete_with(child, world.fence(child), Some("true".into()));
        world.land_all();

        erase(&mut world, child);
        assert_eq!(world.last_entry(parent)["value"], true, "the parent has its own copy");

        for earlier_spawn in [1, 3] {
            request["child"]["lane_id"] = format!("lane-{earlier_spawn}").into();
            assert_eq!(world.landed(parent, adopting(request.clone(), earlier_spawn)), child);
            let end = world.last_entry(parent);
            assert_eq!([&end["kind"], &end["outcome"], &end["category"]], ["ended", "failed", "result_erased"]);
            assert_eq!(world.head(parent).open_children, 0);
        }
    }
}

#[test]
fn a_failed_child_that_was_erased_is_replaced_at_once() {
    for request in [spawn("charge"), spread("charge"), ask("charge")] {
        let (mut world, parent) = running();
        let child = world.landed(parent, request.clone());
        world.take_call(child);
        world.give_up(child);
        erase(&mut world, child);

        let next = world.landed(parent, adopting(request, 1));
        assert_eq!(world.public_state(next), PublicState::Waiting);
        assert_eq!(world.kinds(parent), "spawn ended spawn");
        assert!(world.last_entry(parent)["reason"].as_str().unwrap().contains("was erased"));
    }
}

#[test]
fn a_failed_undo_that_was_erased_is_replaced_in_the_next_unwinding() {
    for is_spread in [false, true] {
        let (mut world, parent) = running();
        let mut step = undoable("charge");
        step["undo"]["policy"]["spread"] = is_spread.into();
        world.write(parent, [step]);
        world.give_up(parent);
        world.land_all();
        let undo = world.open_undo(parent).unwrap();
        world.take(undo);
        world.give_up(undo);
        erase(&mut world, undo);

        world.take_again(parent);
        world.give_up(parent);
        world.land_all();
        let next = world.open_undo(parent).unwrap();
        assert_eq!(world.public_state(next), PublicState::Waiting);
    }
}
