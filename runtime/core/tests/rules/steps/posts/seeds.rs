//! Seeds: the same for work that a restore repeats, and different for all other work.

use super::{adopting, ask, call, spread};
use crate::fixture::{START, World};
use crate::steps::fixture::{running, spawn, undoable};
use leasehold_core::command::ReplaySteps;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{NamedRecord, Record, Seed};
use leasehold_core::state::PublicState;
use leasehold_generators::Dice;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl World {
    fn seed(&self, id: ExecutionId) -> Option<Seed> {
        self.execution(id).seed().unwrap()
    }

    fn restart_and_take(&mut self, id: ExecutionId) {
        self.write(id, [json!({"kind": "forget", "floor": 1})]);
        self.take_call(id);
    }

    /// Lets a new message set a periodic reminder of the wallet `ann`.
    fn remind(&mut self, at: Option<i64>) {
        let id = self.send_call("ann", "open", "skip");
        self.take_call(id);
        let reminder = json!({"name": "fee", "message": call("ann", "fee"), "every_ms": 1000, "at": at});
        self.end_call(id, None, json!({"reminders": [reminder]})).unwrap();
    }

    /// Runs that reminder so long after the start, and returns the seed of its message.
    fn reminded_at(&mut self, ms: u64) -> Seed {
        self.now = START.plus(ms);
        self.fire_due();
        let id = self.queue_of("ann")[0];
        self.finish_call(id, None);
        self.seed(id).unwrap()
    }
}

fn forget(name: &str) -> Value {
    json!({"kind": "forget", "names": [name]})
}

/// A random workload with few names and payloads, so that origins recur.
struct Workload {
    world: World,
    number: u64,
    dice: Dice,
    /// Adds what differs after a restore: ids, times, journal positions and ciphertexts.
    is_restored: bool,
    /// Every seed that has occurred, with its execution and the position of that execution's last restart.
    seeds: BTreeMap<[u8; 16], (ExecutionId, u64)>,
    restarts: BTreeMap<ExecutionId, u64>,
    /// The steps that a worker would find in the journal, and so must forget before it runs them again.
    stored: BTreeSet<(ExecutionId, &'static str)>,
}

impl Workload {
    fn run(seed: u64, is_restored: bool) -> Self {
        let mut world = World::new();
        let roots = [(); 2].map(|()| world.create_with_policy(r#"{"after_failure":{"kind":"hook"}}"#));
        if is_restored {
            world.mint();
            world.pass(12_345);
        }

        let mut this = Self {
            world,
            number: seed,
            dice: Dice::new(seed),
            is_restored,
            seeds: BTreeMap::new(),
            restarts: BTreeMap::new(),
            stored: BTreeSet::new(),
        };
        for root in roots {
            this.world.take(root);
            this.handle(root, 2);
            this.fail(root);
            this.replay(root);
            this.handle(root, 1);
            this.fail(root);
        }
        this
    }

    fn replay(&mut self, id: ExecutionId) {
        if self.dice.one_in(2) {
            return self.world.take_again(id);
        }
        self.world.run(ReplaySteps::new(id, 1)).unwrap();
        self.stored.retain(|(owner, _)| *owner != id);
        self.world.take(id);
    }

    fn collect_seeds(&mut self) {
        for execution in self.world.records.values().filter_map(Record::as_execution) {
            let work = (execution.id, self.restarts.get(&execution.id).copied().unwrap_or(0));
            match execution.seed().unwrap() {
                Some(seed) => {
                    assert_eq!(*self.seeds.entry(seed.hash).or_insert(work), work, "workload {}", self.number);
                }
                None => assert!(execution.may_have_hooks(), "{} has no seed", execution.spec.kind),
            }
        }
    }

    fn handle(&mut self, id: ExecutionId, depth: u32) {
        for _ in 0..2 * depth {
            if self.is_restored {
                self.world.message(id, None).unwrap();
            }
            if self.dice.one_in(5) {
                self.collect_seeds();
                self.world.restart_and_take(id);
                self.restarts.insert(id, self.world.head(id).length);
                self.stored.retain(|(owner, _)| *owner != id);
            }

            let name = self.dice.pick(&["a", "b"]);
            if !self.stored.insert((id, name)) {
                self.world.write(id, [forget(name)]);
            }
            self.step(id, name, depth);
        }
    }

    fn step(&mut self, id: ExecutionId, name: &str, depth: u32) {
        let mut entry = self.dice.pick(&[spawn("task"), spread("task"), ask("ann"), undoable("task")]);
        entry["name"] = name.into();
        if entry["kind"] == "result" {
            self.world.write(id, [entry]);
            return;
        }

        let encrypted = json!({"$leasehold": {"codec": "aes", "data": self.world.mint()}});
        entry["child"]["payload"] = self.dice.pick(&[json!(1), encrypted]);
        let child = self.world.landed(id, entry);
        self.world.take_call(child);
        if self.world.execution(child).message().unwrap().is_some() {
            let tells = [call("ann", "told"), call("ann", "told"), call("bob", "told"), json!({"kind": "started"})];
            let reminders = ["a", "b"].map(|name| json!({"name": name, "message": call("ann", "due"), "after_ms": 0}));
            self.world.end_call(child, None, json!({"tells": tells, "reminders": reminders})).unwrap();
        } else {
            self.handle(child, depth - 1);
            self.world.succeed(child);
        }
        self.drain();
    }

    fn fail(&mut self, id: ExecutionId) {
        self.world.give_up(id);
        self.drain();
        self.collect_seeds();
    }

    /// Completes all tells, reminders, undos and hooks.
    fn drain(&mut self) {
        loop {
            self.world.land_all();
            self.world.fire_due();
            let all = self.world.records.values().filter_map(Record::as_execution);
            let ready = all.filter(|one| one.vector().public_state() == PublicState::Waiting && !one.may_have_hooks());
            let Some(id) = ready.map(|one| one.id).min() else { return };
            self.world.answer_call(id);
        }
    }
}

#[test]
fn different_work_never_shares_a_seed_and_repeated_work_keeps_it() {
    let mut kinds = BTreeSet::new();
    for seed in 0..12 {
        let lost = Workload::run(seed, false);
        let restored = Workload::run(seed, true);
        assert!(lost.seeds.keys().eq(restored.seeds.keys()), "workload {seed}");
        kinds.extend(lost.seeds.values().map(|(id, _)| lost.world.execution(*id).spec.kind.to_string()));
    }
    for kind in ["task", "untask", "hook", "started", "wallet.debit", "wallet.credit", "wallet.told", "wallet.due"] {
        assert!(kinds.contains(kind), "no workload has created {kind}");
    }
}

#[test]
fn after_a_restore_another_kind_actor_or_payload_gets_another_seed() {
    let (backup, id) = running();
    let seed = |mut child: Value, payload: Value| {
        let mut world = backup.clone();
        child["payload"] = payload;
        let child = world.landed(id, json!({"kind": "spawn", "name": "pay", "child": child}));
        world.seed(child).unwrap()
    };

    let first = seed(call("ann", "debit"), json!(20));
    assert_eq!(first, seed(call("ann", "debit"), json!(20.0)));
    assert_ne!(first, seed(call("ann", "debit"), json!(21)));
    assert_ne!(first, seed(call("bob", "debit"), json!(20)));
    assert_ne!(first, seed(call("ann", "credit"), json!(20)));
    assert!(seed(call("ann", "debit"), json!({"$leasehold": {"codec": "aes", "data": "x"}})).lacks_payload);
}

#[test]
fn the_retry_of_a_step_changes_the_seeds_of_neither_its_undo_nor_later_children() {
    let seeds = |retries: usize| {
        let (mut world, id) = running();
        world.write(id, vec![forget("charge"); retries]);
        let child = world.write(id, [undoable("charge"), spawn("ship")])[0];
        world.answer_call(child);
        world.give_up(id);
        let undo = world.open_undo(id).unwrap();
        [child, undo].map(|id| world.seed(id).unwrap())
    };
    assert_eq!(seeds(0), seeds(2));
}

#[test]
fn an_adopted_child_keeps_its_seed_and_gains_none_from_the_format_switch() {
    for is_from_format_6 in [true, false] {
        for entry in [spawn("a"), spread("a"), ask("a")] {
            let (mut world, id) = running();
            let child = world.write(id, [entry.clone()])[0];
            world.land_all();
            if is_from_format_6 {
                world.remove_tag::<crate::extensions::Seed>(child);
            }
            let seed = world.seed(child);
            assert_eq!(seed.is_none(), is_from_format_6);

            world.give_up(id);
            world.land_all();
            world.take_again(id);
            assert_eq!(world.landed(id, adopting(entry, 1)), child);
            assert_eq!(world.seed(child), seed);
        }
    }
}

#[test]
fn a_period_keeps_its_seed_when_a_restore_skips_periods_or_loses_a_confirmation() {
    let mut lost = World::new();
    lost.remind(None);
    let mut restored = lost.clone();

    lost.remind(None);
    let seeds = [1000, 2000, 3000].map(|ms| lost.reminded_at(ms).hash);
    assert_eq!(BTreeSet::from(seeds).len(), 3);
    assert_eq!([2500, 3000].map(|ms| restored.reminded_at(ms).hash), [seeds[0], seeds[2]]);
}

#[test]
fn a_reminder_from_before_the_format_switch_gets_a_seed_for_each_period() {
    let mut lost = World::new();
    lost.remind(Some(START.0));
    for record in lost.records.values_mut() {
        if let Record::Named(NamedRecord::Mailbox(mailbox)) = record {
            Arc::make_mut(mailbox).extensions.remove::<crate::extensions::ReminderOrigins>();
        }
    }
    let mut restored = lost.clone();

    let first = lost.reminded_at(1000);
    assert_eq!(restored.reminded_at(1500), first);
    assert_ne!(restored.reminded_at(2000), first);
}
