//! The undo of an ask runs exactly if the ask has completed.

use super::{adopting, ask};
use crate::fixture::{World, refused};
use crate::steps::fixture::running;
use leasehold_core::ids::ExecutionId;
use leasehold_core::log::Notice;
use leasehold_core::state::PublicState::{Failed, Waiting};

#[test]
fn an_ask_that_completes_while_its_cancel_is_on_the_way_is_undone_and_then_asked_anew() {
    let (mut world, id) = running();
    let [done, failed, _waiting] = ["ann", "bob", "eve"].map(|key| world.landed(id, ask(key)));
    world.give_up(id);
    world.turns(id);
    world.answer_call(done);
    world.take_call(failed);
    world.give_up(failed);
    world.land_all();
    let undo = world.open_undo(id).unwrap();
    let record = world.execution(undo);
    assert_eq!((&*record.spec.kind, record.tags["mailbox.address"].as_str()), ("wallet.credit", "wallet/ann"));
    assert_eq!(record.spec.policy.clone().unwrap().retry_policy.unwrap().max_retries, 150);
    world.answer_call(undo);
    world.land_all();
    assert_eq!(world.kinds(id), "spawn spawn spawn ended ended ended spawn ended");
    assert!(refused(world.rerun(failed), "invalid_input").to_string().contains("nothing could undo it"));
    world.take_again(id);
    assert_ne!(world.landed(id, adopting(ask("ann"), 1)), done);
    assert_eq!(world.landed(id, adopting(ask("bob"), 2)), failed);
}

/// Returns an order whose refund has failed, and that refund.
fn unrefunded() -> (World, ExecutionId, ExecutionId) {
    let (mut world, id) = running();
    let child = world.landed(id, ask("ann"));
    world.answer_call(child);
    world.give_up(id);
    world.land_all();
    let undo = world.open_undo(id).unwrap();
    world.take_call(undo);
    world.give_up(undo);
    world.land_all();
    assert_eq!(world.kinds(id), "spawn ended spawn ended kept");
    (world, id, undo)
}

#[test]
fn two_replays_of_a_failed_undo_run_it_once_and_forget_its_step() {
    let (mut world, id, undo) = unrefunded();
    world.rerun(undo).unwrap();
    world.rerun(undo).unwrap();
    world.land_all();
    refused(world.rerun(id), "execution_not_terminal");
    world.answer_call(undo);
    world.land_all();
    assert_eq!(world.kinds(id), "spawn ended spawn ended kept spawn ended");
    assert_eq!((world.execution(id).kept_steps(), world.execution(undo).replay_count), (Ok(Vec::new()), 1));
}

#[test]
fn the_replay_of_a_parent_wins_over_that_of_its_undo_which_is_on_the_way() {
    let (mut world, id, undo) = unrefunded();
    world.rerun(undo).unwrap();
    world.take_again(id);
    refused(world.execution(id).check_replay_of(&world.execution(undo)), "invalid_input");
    world.land_all();
    let notices = &world.last.events[0].notices;
    assert!(
        matches!(&notices[..], [Notice::PostRefused { message, .. }] if message.contains("has relied on")),
        "{notices:?}"
    );
    assert_eq!(world.public_state(undo), Failed);
    world.give_up(id);
    world.land_all();
    assert_eq!((world.open_undo(id), world.public_state(undo)), (Some(undo), Waiting));
}

#[test]
fn an_undo_whose_parent_is_gone_is_replayed_alone() {
    let (mut world, id, undo) = unrefunded();
    assert!(world.hide(id));
    world.rerun(undo).unwrap();
    world.land_at(id);
    world.land_at(undo);
    assert_eq!(world.public_state(undo), Waiting);
}
