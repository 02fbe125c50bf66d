//! A step whose undo has failed stays, until that undo completes.

use super::fixture::{running, undoable};
use crate::fixture::{World, detail, refused};
use leasehold_core::command::ReplaySteps;
use leasehold_core::ids::ExecutionId;
use leasehold_core::steps::{KEPT_MAX, StoredStep};

/// Returns an order whose refund has failed, and that refund.
fn unrefunded() -> (World, ExecutionId, ExecutionId) {
    let (mut world, id) = running();
    world.write(id, [undoable("charge")]);
    world.give_up(id);
    let undo = world.open_undo(id).unwrap();
    world.take(undo);
    world.give_up(undo);
    assert_eq!(world.turns(id), 0);
    (world, id, undo)
}

#[test]
fn a_failed_undo_keeps_its_step() {
    let (world, id, undo) = unrefunded();
    let kept = world.entries(id).pop().unwrap();
    assert_eq!((kept.kind.as_str(), kept.undoes, kept.child_id), ("kept", Some(1), Some(undo)));
    assert!(world.bars_older_workers(id));
}

#[test]
fn a_later_unwinding_runs_the_same_undo_again_after_newer_ones() {
    for is_removed in [false, true] {
        let (mut world, id, undo) = unrefunded();
        assert!(!is_removed || world.hide(undo));
        world.take_again(id);
        world.write(id, [undoable("pack")]);
        world.give_up(id);
        assert_eq!(world.undo_all(id), "unpack uncharge");
        assert_eq!(world.execution(undo).replay_count, u32::from(!is_removed));
        world.take_again(id);
        world.give_up(id);
        assert_eq!(world.undo_all(id), "");
    }
}

#[test]
fn an_undo_that_completes_on_its_own_replay_forgets_its_step() {
    let (mut world, id, undo) = unrefunded();
    world.rerun(undo).unwrap();
    refused(world.rerun(id), "execution_not_terminal");
    world.cancel(undo);
    world.rerun(undo).unwrap();
    world.complete(undo);
    assert_eq!(world.kinds(id), "result spawn ended kept spawn ended kept spawn ended");
    assert_eq!(world.execution(id).kept_steps().unwrap(), []);
}

#[test]
fn the_undo_of_a_step_that_a_replay_relies_on_is_refused() {
    let (mut world, id, undo) = unrefunded();
    world.take_again(id);
    refused(world.rerun(undo), "invalid_input");
    world.succeed(id);
    assert!(detail(&refused(world.rerun(undo), "invalid_input")).contains("\"charge\""));
    world.run(ReplaySteps::new(id, 1)).unwrap();
    world.rerun(undo).expect("the step runs again under a new key");
}

#[test]
fn a_failed_undo_beyond_the_list_keeps_its_step_until_its_own_replay() {
    let (mut world, id) = running();
    world.hot = true;
    for entries in vec![undoable("a"); KEPT_MAX + 1].chunks(256) {
        world.write(id, entries.to_vec());
    }
    world.give_up(id);
    let mut undo = id;
    while world.turn(id) {
        let spawn = world.records[&StoredStep::key_of(id, world.head(id).length)].named::<StoredStep>().unwrap();
        undo = spawn.shown(&[]).unwrap().child_id.unwrap();
        world.cancel(undo);
    }
    assert_eq!(world.execution(id).kept_steps().unwrap().len(), KEPT_MAX);
    world.rerun(undo).unwrap();
    world.complete(undo);
    assert!(world.kinds(id).ends_with("spawn ended kept spawn ended"));
}
