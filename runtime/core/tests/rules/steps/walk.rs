//! Random histories of a tree of executions. The fixture checks every decision, and this file what holds at rest.

use super::fixture::{detached, result, running, spawn, undoable};
use crate::fixture::{TTL_MS, World};
use leasehold_core::command::{HoldExecution, ReleaseHold, ReplaySteps};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Record;
use leasehold_core::state::OwnershipState;
use leasehold_core::steps::{EntryKind, StepEntry};
use leasehold_generators::Dice;
use serde_json::json;
use std::collections::BTreeSet;

fn all(world: &World) -> Vec<ExecutionId> {
    let ids: BTreeSet<_> = world.records.values().filter_map(Record::as_execution).map(|found| found.id).collect();
    ids.into_iter().collect()
}

fn as_worker(world: &mut World, dice: &Dice, id: ExecutionId) {
    let length = world.head(id).length;
    match dice.below(14) {
        0 => world.succeed(id),
        1 => world.give_up(id),
        2 => world.park_for(id, 1 + dice.below(2)),
        3 => drop(world.write(id, [json!({"kind": "forget", "floor": dice.below(length + 2)})])),
        4 => drop(world.write(id, [json!({"kind": "forget", "from": 1 + dice.below(length + 1)})])),
        5 | 6 => {
            let is_b = |entry: &StepEntry| entry.name.as_deref() == Some("b");
            let of = world.entries(id).into_iter().rfind(is_b).map(|entry| entry.seq);
            world.write(id, [json!({"kind": "spawn", "name": "b", "child": {"kind": "b"}, "of": of})]);
        }
        _ => drop(world.write(id, [undoable("a"), dice.pick(&[spawn("b"), spawn("b"), detached("c"), result("d")])])),
    }
}

/// Changes one execution. Operators do not look first, so their calls may be refused.
fn step(world: &mut World, dice: &Dice, execution_id: ExecutionId) {
    let (id, vector) = (execution_id, *world.execution(execution_id).vector());
    match dice.below(16) {
        _ if dice.one_in(2) && (world.turn(id) || world.let_go(id)) => {}
        0 if !vector.is_terminal() => world.cancel(id),
        1 => drop(world.message(id, None)),
        2 => drop(world.run(HoldExecution { execution_id, reason: None })),
        3 | 4 => drop(world.run(ReleaseHold { execution_id })),
        5 => drop(world.rerun(id)),
        6 => drop(world.run(ReplaySteps::new(id, 1 + dice.below(3)))),
        _ if vector.is_eligible() => world.take(id),
        _ if vector.ownership_state() == OwnershipState::Leased => as_worker(world, dice, id),
        _ => {}
    }
}

#[test]
fn at_rest_each_child_has_ended_once_and_only_a_failed_undo_has_started_again() {
    let (mut undone, mut cancelled, mut adopted) = (0, 0, 0);
    for seed in 0..20 {
        let ((mut world, _), dice) = (running(), Dice::new(seed));
        for _ in 0..400 {
            let id = dice.pick(&all(&world));
            step(&mut world, &dice, id);
            world.audit(id);
            world.pass(TTL_MS / 1000);
        }
        while let Some(id) = all(&world)
            .into_iter()
            .find(|id| world.turn(*id) || world.let_go(*id) || !world.execution(*id).vector().is_terminal())
        {
            if !world.execution(id).vector().is_terminal() {
                world.cancel(id);
            }
        }
        for id in all(&world) {
            world.audit(id);
            let (head, entries) = (world.head(id), world.entries(id));
            assert!(!head.is_unwinding() && head.open_children == 0, "seed {seed}: {head:?}");
            assert_eq!(head.bytes, entries.iter().map(StepEntry::size).sum::<usize>() as u64);
            let restart = entries.iter().rposition(|entry| entry.floor.is_some()).unwrap_or(0);
            for spawn in entries[restart..].iter().filter(|entry| entry.kind == EntryKind::Spawn) {
                let later = entries.iter().filter(|entry| entry.of == Some(spawn.seq));
                let later: Vec<_> = later.map(|entry| entry.kind.as_str()).collect();
                assert!(matches!(later[..], ["ended" | "spawn"] | ["ended", "spawn"]), "seed {seed}: {later:?}");
                adopted += usize::from(spawn.of.is_some());
            }
            let mut started = BTreeSet::new();
            for (kind, result) in entries.iter().filter_map(|entry| Some((entry.kind, entry.undoes?))) {
                if kind == EntryKind::Kept {
                    started.remove(&result);
                } else {
                    assert!(started.insert(result), "seed {seed}");
                    undone += 1;
                }
            }
            cancelled += entries.iter().filter(|entry| entry.by_parent).count();
        }
    }
    assert!(undone > 100 && cancelled > 50 && adopted > 20, "{undone} undos, {cancelled} cancelled, {adopted} adopted");
}
