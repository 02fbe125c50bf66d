//! Counts the payments of a deduplicating bank when a workflow takes another course after a restore.

use super::{adopting, ask, call, spread};
use crate::fixture::World;
use crate::steps::fixture::{result, running, running_with, spawn, undoable};
use leasehold_core::command::ReplaySteps;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Record;
use leasehold_core::state::PublicState;
use leasehold_core::steps::WRITE_ENTRIES_MAX;
use serde_json::json;
use std::collections::BTreeSet;

const CHARGE: &str = "wallet.debit";
const REFUND: &str = "wallet.credit";

/// Counts the calls of a kind that the bank accepts, from all sides of a restore.
fn accepted(sides: &[World], kind: &str) -> usize {
    let all = sides.iter().flat_map(|world| world.records.values().filter_map(Record::as_execution));
    let ran = all.filter(|one| &*one.spec.kind == kind && one.vector().public_state() == PublicState::Completed);
    ran.map(|one| one.seed().unwrap().unwrap().hash).collect::<BTreeSet<_>>().len()
}

/// Something that makes a told message run again.
type Detour = fn(&mut World, ExecutionId);

const DETOURS: [Detour; 3] = [yield_once, replay, replay_from_start];

fn yield_once(world: &mut World, id: ExecutionId) {
    world.landed(id, json!({"kind": "spawn", "name": "cycle", "child": call("shop", "look")}));
    world.write(id, [json!({"kind": "forget", "names": ["cycle"]})]);
    world.reject(id, "deadlock");
    unwind(world, id);
    world.take_call(id);
}

fn replay(world: &mut World, id: ExecutionId) {
    fail(world, id);
    world.rerun(id).unwrap();
    world.take_call(id);
}

fn replay_from_start(world: &mut World, id: ExecutionId) {
    world.write(id, [result("look")]);
    fail(world, id);
    world.run(ReplaySteps::new(id, 1)).unwrap();
    world.take_call(id);
}

fn unwind(world: &mut World, id: ExecutionId) {
    world.land_all();
    while world.head(id).open_children > 0 {
        let undo = world.open_undo(id).unwrap();
        finish(world, undo);
    }
}

fn fail(world: &mut World, id: ExecutionId) {
    world.give_up(id);
    unwind(world, id);
}

fn finish(world: &mut World, id: ExecutionId) {
    world.answer_call(id);
    world.land_all();
}

fn charge(world: &mut World, id: ExecutionId) {
    let child = world.landed(id, ask("ann"));
    finish(world, child);
}

/// Returns two copies of a world with a running told message.
fn order() -> ([World; 2], ExecutionId) {
    let mut world = World::new();
    let id = world.send_call("shop", "pay", "pause");
    world.take_call(id);
    ([world.clone(), world], id)
}

#[test]
fn a_yield_or_a_replay_on_one_side_repeats_no_later_charge_or_refund() {
    for detour in DETOURS {
        let (mut sides, id) = order();
        detour(&mut sides[0], id);
        for world in &mut sides {
            charge(world, id);
            for entry in [spawn("local"), spread("spread")] {
                let child = world.landed(id, entry);
                finish(world, child);
            }
            world.write(id, [undoable("pack")]);
            fail(world, id);
        }
        assert_eq!([CHARGE, REFUND, "local", "spread", "unpack"].map(|kind| accepted(&sides, kind)), [1; 5]);
    }
}

#[test]
fn a_charge_that_one_side_refunds_and_repeats_is_paid_once() {
    for detour in DETOURS {
        let (mut sides, id) = order();
        charge(&mut sides[0], id);
        detour(&mut sides[0], id);
        for world in &mut sides {
            charge(world, id);
        }
        assert_eq!([CHARGE, REFUND].map(|kind| accepted(&sides, kind)), [2, 1]);

        fail(&mut sides[0], id);
        assert_eq!(accepted(&sides, REFUND), 2);
    }
}

#[test]
fn an_adoption_on_one_side_does_not_change_the_key_of_the_next_charge() {
    let (mut sides, id) = order();
    let cancelled = sides[0].landed(id, ask("ann"));
    replay(&mut sides[0], id);
    assert_eq!(sides[0].landed(id, adopting(ask("ann"), 1)), cancelled);
    finish(&mut sides[0], cancelled);
    charge(&mut sides[1], id);

    for world in &mut sides {
        replay(world, id);
        charge(world, id);
    }
    assert_eq!([CHARGE, REFUND].map(|kind| accepted(&sides, kind)), [2, 1]);
}

#[test]
fn the_first_failure_hook_runs_once_however_many_replays_came_before() {
    let (backup, id) = running_with(r#"{"after_failure":{"kind":"hook"}}"#);
    let mut sides = [backup.clone(), backup];
    sides[0].succeed(id);
    sides[0].take_again(id);
    for world in &mut sides {
        world.give_up(id);
        world.fire_due();
        let failed = world.execution(id);
        finish(world, failed.hook_id(failed.replay_count));
    }
    assert_eq!(accepted(&sides, "hook"), 1);
}

#[test]
fn a_replay_after_a_success_charges_again_also_beyond_the_tracked_entries_and_names() {
    let many_names: Vec<_> = (0..1024).map(|number| number.to_string()).collect();
    let forgets = many_names.chunks(64).map(|names| json!({"kind": "forget", "names": names})).collect();
    for padding in [Vec::new(), vec![result("look"); 256], forgets] {
        let (mut world, id) = running();
        for entries in padding.chunks(WRITE_ENTRIES_MAX) {
            world.write(id, entries.to_vec());
        }
        for _ in 0..3 {
            charge(&mut world, id);
            world.succeed(id);
            world.take_again(id);
        }
        assert_eq!(accepted(&[world], CHARGE), 3);
    }
}

#[test]
fn a_cancelled_child_that_an_old_worker_replaces_gets_new_keys() {
    for entry in [spawn("a"), spread("a"), ask("a")] {
        let (mut world, id) = running();
        let seeds = [(); 3].map(|()| {
            let child = world.landed(id, entry.clone());
            replay(&mut world, id);
            world.execution(child).seed().unwrap().unwrap().hash
        });
        assert_eq!(BTreeSet::from(seeds).len(), 3);
    }
}

/// This is why the idempotency key of an ask cannot take the place of its asker in the seed.
#[test]
fn an_ask_with_an_idempotency_key_is_paid_once_per_window() {
    let mut child = call("ann", "debit");
    child["policy"]["mailbox"]["idempotency_key"] = "fee".into();
    let pay = |world: &mut World, asker| {
        let child = world.landed(asker, json!({"kind": "spawn", "name": "fee", "child": child}));
        finish(world, child);
    };

    let (mut sides, id) = order();
    for world in &mut sides {
        pay(world, id);
    }
    assert_eq!(accepted(&sides, CHARGE), 1);

    let [_, restored] = &mut sides;
    restored.pass(86_400_000);
    restored.records.retain(|_, record| !matches!(record, Record::Idempotency(_)));
    let later = restored.create_with_policy("{}");
    restored.take(later);
    pay(restored, later);
    assert_eq!(accepted(&sides, CHARGE), 2);
}
