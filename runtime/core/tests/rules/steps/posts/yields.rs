//! A message that nobody waits for gives way in a deadlock, and runs again.

use super::{adopting, ask, call};
use crate::fixture::{World, code};
use crate::steps::fixture::{result, running, spawn};
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::PoisonChoice;
use leasehold_core::record::bulk::BulkAction;
use leasehold_core::state::PublicState::{Completed, Failed, Waiting, WaitingChildren};
use leasehold_core::steps::WRITE_ENTRIES_MAX;
use serde_json::{Value, json};

/// Two running `pay` at ann and then at bob, with a further tell behind each. `ann` is a client's ask if so marked.
fn opposite(is_asked: bool) -> (World, [ExecutionId; 2], [ExecutionId; 2]) {
    let mut world = World::new();
    let ann = world.send_call("ann", "pay", if is_asked { "skip" } else { "pause" });
    world.pass(1);
    let bob = world.send_call("bob", "pay", "pause");
    let backlog = ["ann", "bob"].map(|key| world.send_call(key, "note", "pause"));
    world.take_call(ann);
    world.take_call(bob);
    (world, [ann, bob], backlog)
}

/// Closes the cycle, and lets the method of `loser` end with its error. Returns the asks of both.
fn deadlock(world: &mut World, [ann, bob]: [ExecutionId; 2], loser: ExecutionId) -> [ExecutionId; 2] {
    let asks = [world.write(ann, [ask("bob")])[0], world.write(bob, [ask("ann")])[0]];
    world.land_all();
    assert_eq!(world.last_entry(loser)["category"], "deadlock");
    world.reject(loser, "deadlock");
    world.land_all();
    asks
}

fn body(undo: Option<Value>) -> Value {
    json!({"kind": "result", "name": "charge", "took_ms": 1, "undo": undo})
}

#[test]
fn the_younger_of_two_told_messages_lets_the_waiting_ask_pass_it_and_the_backlog() {
    let (mut world, [ann, bob], backlog) = opposite(false);
    let [waiting, _] = deadlock(&mut world, [ann, bob], bob);
    assert_eq!(world.queue_of("bob"), [waiting, bob, backlog[1]]);
    assert_eq!([waiting, bob].map(|id| world.public_state(id)), [Waiting, WaitingChildren]);
    assert!(world.mailbox_of("bob").pause.is_none());
    world.finish_call(waiting, Some("{}"));
    assert_eq!((world.public_state(bob), world.execution(bob).retry_count), (Waiting, 0));
}

#[test]
fn yields_use_no_replay_and_end_if_the_own_asks_form_the_cycle() {
    for (deadlocks, is_paused) in [(4, false), (5, true)] {
        let mut world = World::new();
        let mut policy = call("ann", "pay")["policy"].take();
        policy["max_replay_count"] = 1.into();
        let id = world.send_with("ann", "pay", &policy);
        for round in 0..deadlocks {
            world.take_call(id);
            world.landed(id, json!({"kind": "spawn", "name": round.to_string(), "child": call("ann", "debit")}));
            world.reject(id, "deadlock");
            world.land_all();
        }
        assert_eq!(world.mailbox_of("ann").poison(), is_paused.then_some(id));
        if !is_paused {
            world.take_call(id);
            world.reject(id, "no funds");
            assert_eq!(world.rerun(id).unwrap().public_state, Waiting);
        }
    }
}

#[test]
fn the_ask_of_a_client_fails_first_and_keeps_its_error() {
    let (mut world, [ann, bob], backlog) = opposite(true);
    deadlock(&mut world, [ann, bob], ann);
    assert_eq!([ann, backlog[0]].map(|id| world.public_state(id)), [Failed, Waiting]);
}

#[test]
fn it_unwinds_before_anything_passes_and_nobody_takes_that_for_its_end() {
    let (mut world, [ann, bob], _) = opposite(false);
    world.write(bob, [body(Some(json!({"kind": "refund"})))]);
    let [waiting, _] = deadlock(&mut world, [ann, bob], bob);
    assert_eq!(world.public_state(waiting), WaitingChildren);
    assert!(!world.execution(bob).has_ended_for_good());
    let refund = world.open_undo(bob).unwrap();
    world.take(refund);
    world.succeed(refund);
    world.land_all();
    world.finish_call(waiting, Some("{}"));
    assert_eq!(world.public_state(bob), Waiting);
}

#[test]
fn a_kept_result_pauses_the_mailbox_only_if_the_state_has_changed() {
    for (state, is_paused) in [(Some("{}"), true), (None, false)] {
        let (mut world, [ann, bob], _) = opposite(false);
        world.write(bob, [body(None)]);
        let [waiting, _] = deadlock(&mut world, [ann, bob], bob);
        world.finish_call(waiting, state);
        world.fire_due();
        assert_eq!(world.mailbox_of("bob").poison(), is_paused.then_some(bob));
        assert_eq!(world.public_state(bob), if is_paused { Failed } else { Waiting });
        if is_paused {
            assert!(world.execution(bob).failure_reason.as_ref().unwrap().contains("--keep-steps"));
            assert!(world.resume("bob", PoisonChoice::Retry).unwrap_err().to_string().contains("--keep-steps"));
        }
    }
}

#[test]
fn an_ask_inside_the_cycle_runs_again_on_a_changed_state_unless_it_keeps_a_result() {
    for keeps_result in [false, true] {
        let mut world = World::new();
        let told = world.send_call("ann", "pay", "pause");
        world.take_call(told);
        let middle = world.landed(told, ask("bob"));
        world.take_call(middle);
        if keeps_result {
            world.write(middle, [body(None)]);
        }
        world.landed(middle, ask("bob"));
        for id in [middle, told] {
            world.reject(id, "deadlock");
            world.land_all();
        }
        let other = world.send_call("bob", "note", "pause");
        world.finish_call(other, Some("{}"));
        world.take_call(told);
        world.write(told, [json!({"kind": "forget", "names": ["bob"]})]);
        assert_eq!(world.landed(told, adopting(ask("bob"), 1)), middle);
        assert_eq!(world.public_state(middle), if keeps_result { Failed } else { Waiting });
        if keeps_result {
            assert_eq!(world.last_entry(told)["category"], "state_changed");
            world.reject(told, "state_changed");
            world.land_all();
            assert_eq!(world.mailbox_of("ann").poison(), Some(told));
        }
    }
}

#[test]
fn a_stored_deadlock_pauses_the_mailbox_instead_of_yielding_for_ever() {
    let (mut world, [ann, bob], _) = opposite(false);
    let [waiting, _] = deadlock(&mut world, [ann, bob], bob);
    world.finish_call(waiting, None);
    world.take_call(bob);
    world.reject(bob, "deadlock");
    world.land_all();
    assert_eq!(world.mailbox_of("bob").poison(), Some(bob));
}

#[test]
fn a_caught_deadlock_yields_nothing() {
    let (mut world, [ann, bob], backlog) = opposite(false);
    world.write(ann, [ask("bob")]);
    world.landed(bob, ask("ann"));
    world.succeed(bob);
    world.land_all();
    assert_eq!([bob, backlog[1]].map(|id| world.public_state(id)), [Completed, Waiting]);
}

#[test]
fn the_parent_of_a_message_that_yields_hears_only_its_last_end() {
    let (mut world, parent) = running();
    let mut child = call("ann", "pay");
    child["policy"]["mailbox"]["on_failure"] = "pause".into();
    let id = world.landed(parent, json!({"kind": "spawn", "name": "pay", "child": child}));
    world.take_call(id);
    world.landed(id, ask("ann"));
    world.reject(id, "deadlock");
    world.land_all();
    assert_eq!(world.kinds(parent), "spawn");
    world.finish_call(id, None);
    world.land_all();
    assert_eq!(world.last_entry(parent)["outcome"], "completed");
}

#[test]
fn a_bulk_job_replays_the_deadlock_of_a_tell_and_not_that_of_an_ask() {
    for (on_failure, answer) in [("pause", "ok"), ("skip", "invalid_input")] {
        let mut world = World::new();
        let id = world.send_call("ann", "pay", on_failure);
        world.take_call(id);
        world.reject(id, "deadlock");
        assert_eq!(code(&world.try_act_on(BulkAction::Replay, id)), answer);
        assert_eq!(world.public_state(id), if answer == "ok" { Waiting } else { Failed });
    }
}

/// Lets so many further wallets ask bob, one after the other. Returns their asks.
fn crowd(world: &mut World, count: usize) -> Vec<ExecutionId> {
    let asks = (0..count).map(|number| {
        world.pass(1);
        let asker = world.send_call(&number.to_string(), "pay", "pause");
        world.take_call(asker);
        world.landed(asker, ask("bob"))
    });
    asks.collect()
}

#[test]
fn the_newest_32_asks_pass_and_an_older_one_passes_at_the_next_yield() {
    for later in [31, 32] {
        let (mut world, [ann, bob], backlog) = opposite(false);
        // Asks are noted only while the front has an open child.
        world.write(bob, [spawn("mail")]);
        let oldest = world.landed(ann, ask("bob"));
        world.landed(bob, ask("ann"));
        let asks = crowd(&mut world, later);
        world.reject(bob, "deadlock");
        world.land_all();
        if later == 31 {
            assert_eq!(world.queue_of("bob"), [vec![oldest], asks, vec![bob, backlog[1]]].concat());
            continue;
        }
        assert_eq!(world.queue_of("bob"), [asks.clone(), vec![bob, backlog[1], oldest]].concat());
        for id in asks {
            world.finish_call(id, None);
        }
        world.take_call(bob);
        world.landed(bob, ask("ann"));
        world.reject(bob, "deadlock");
        world.land_all();
        assert_eq!(world.queue_of("bob"), [oldest, bob, backlog[1]]);
    }
}

#[test]
fn a_journal_of_more_than_1024_entries_counts_as_keeping_a_result() {
    for (length, is_paused) in [(1024, false), (1025, true)] {
        let (mut world, [ann, bob], _) = opposite(false);
        // The ask and its end are two further entries.
        let choices: Vec<_> = (2..length).map(|number| result(&number.to_string())).collect();
        for part in choices.chunks(WRITE_ENTRIES_MAX) {
            world.write(bob, part.iter().cloned());
        }
        let [waiting, _] = deadlock(&mut world, [ann, bob], bob);
        world.finish_call(waiting, Some("{}"));
        world.fire_due();
        assert_eq!(world.mailbox_of("bob").poison(), is_paused.then_some(bob), "{length}");
        assert_eq!(world.public_state(bob), if is_paused { Failed } else { Waiting });
    }
}
