//! Decides commands on cached records, stages their changes, and answers once those are durable.

mod commands;
mod ending;
mod history;
pub(super) mod hot;
mod isolation;
mod ledger;
pub(super) mod quota_names;
pub(super) mod release;
mod stage;
pub(super) mod weight;

use super::{PartitionArgs, Watcher};
use crate::env::cache::CachePart;
use crate::shared::hub::EventHub;
use crate::write::commit_queue::CommitterHandle;
use crate::write::slot::Slot;
use history::History;
use hot::Hot;
use isolation::Isolation;
use ledger::Ledger;
use release::Waiting;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// The cached records, the staged changes, and all that waits for them.
pub(super) struct Commit {
    committer: CommitterHandle,
    events: EventHub,
    pub slot: Arc<Slot>,
    /// The epoch with which this life began.
    pub loaded_epoch: u64,
    /// The turn of a slot that has something, until the committer is told.
    unannounced: Option<u64>,
    pub durable: u64,
    /// The commit of the latest staged change.
    pub last_staged: u64,
    /// A commit that has used up its allowance. Commands, claims and timers wait until it is durable.
    pub crowded: Option<u64>,
    pub hot: Hot,
    pub ledger: Ledger,
    pub history: History,
    pub waiting: Waiting,
    pub isolation: Isolation,
    pub watchers: BTreeMap<Uuid, Vec<Watcher>>,
}

impl Commit {
    pub fn new(args: &PartitionArgs) -> Self {
        let PartitionArgs { env, taken, .. } = args;
        let cache = CachePart::new(env.cache.clone());
        let hot = if taken.previous_owner.is_none() { Hot::of_nothing(cache) } else { Hot::new(cache) };
        Self {
            committer: args.committer.clone(),
            events: args.events.clone(),
            slot: Arc::new(Slot::new(taken.partition, taken.epoch, args.nonce)),
            loaded_epoch: taken.epoch,
            unannounced: None,
            durable: 0,
            last_staged: 0,
            crowded: None,
            hot: hot.in_store(env.options.partitions),
            ledger: Ledger::new(env, taken),
            history: History::new(taken.time),
            waiting: Waiting::default(),
            isolation: Isolation::default(),
            watchers: BTreeMap::new(),
        }
    }

    /// Forgets the records and the staged changes of a life.
    pub fn restart(&mut self, env: &crate::env::Env, epoch: Option<u64>) {
        self.ledger.discard();
        if let Some(epoch) = epoch {
            self.slot.reset(epoch);
        }
        self.unannounced = None;
        self.crowded = None;
        self.hot = Hot::new(CachePart::new(env.cache.clone())).in_store(env.options.partitions);
    }
}
