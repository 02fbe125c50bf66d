//! Posts, the children that they create, and deadlocks. A test decides when each post lands.

mod children;
mod deadlocks;
mod erased;
mod once;
mod options;
mod payloads;
mod restores;
mod seeds;
mod tries;
mod undos;
mod unhandled;
mod wallets;
mod yields;

use crate::fixture::{World, offered};
use leasehold_core::command::{Claim, ClaimOutcome, ReceivePosts};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{PostPosition, Record, RecordKey};
use leasehold_core::steps::{STEPS_2_CAPABILITY, STEPS_CAPABILITY};
use serde_json::{Value, json};

fn spread(name: &str) -> Value {
    json!({"kind": "spawn", "name": name, "child": {"kind": name, "policy": {"spread": true}}})
}

fn call(key: &str, method: &str) -> Value {
    json!({"kind": format!("wallet.{method}"), "policy": {"mailbox": {"name": "wallet", "key": key, "actor": true}}})
}

/// An ask of `debit`, whose undo is `credit`.
fn ask(key: &str) -> Value {
    json!({"kind": "spawn", "name": key, "child": call(key, "debit"), "undo": call(key, "credit")})
}

fn adopting(mut spawn: Value, of: u64) -> Value {
    spawn["of"] = of.into();
    spawn
}

impl World {
    /// Takes the waiting posts for a partition.
    fn parcel(&mut self, home: Partition) -> ReceivePosts {
        let number = self.mint().as_u128() as u64;
        let places = (0..).map(|index| PostPosition { epoch: 2, number, index });
        let posts = places.zip(self.posts.extract_if(.., |post| post.to.home() == home)).collect();
        ReceivePosts { home, sender: Partition::flow(0), posts }
    }

    /// Delivers the waiting posts for the partition of an execution. Each decision gets the earlier posts again.
    fn land_at(&mut self, id: ExecutionId) {
        let parcel = self.parcel(id.home());
        loop {
            let count = self.run(parcel.clone()).unwrap();
            let mut changed = self.last.changes.iter().filter_map(|change| change.new.as_ref()?.as_execution());
            assert!(changed.all(|execution| execution.id.home() == id.home()));
            if count == parcel.posts.len() {
                break;
            }
        }
    }

    /// Delivers posts and fires the timers of journals until none is left.
    fn land_all(&mut self) {
        loop {
            let mut ids: Vec<_> = self.records.values().filter_map(Record::as_execution).map(|one| one.id).collect();
            ids.sort_unstable();
            for id in ids {
                self.turns(id);
            }
            let Some(post) = self.posts.first() else { break };
            self.land_at(post.to);
        }
    }

    /// Writes a spawn, and returns its child once all posts have landed.
    fn landed(&mut self, id: ExecutionId, spawn: Value) -> ExecutionId {
        let child = self.write(id, [spawn])[0];
        self.land_all();
        child
    }

    fn has_landed(&self, id: ExecutionId) -> bool {
        self.records.contains_key(&RecordKey::Execution(id.uuid()))
    }

    /// Claims as a worker with wallets.
    #[track_caller]
    fn take_call(&mut self, id: ExecutionId) {
        let capabilities = offered(&[STEPS_CAPABILITY, STEPS_2_CAPABILITY, "leasehold.actor.wallet"]);
        let claim = Claim { capabilities, ..self.take_args(id) };
        assert!(matches!(self.run(claim), Ok(ClaimOutcome::Claimed(_))));
    }

    #[track_caller]
    fn answer_call(&mut self, id: ExecutionId) {
        self.take_call(id);
        self.succeed(id);
    }
}
