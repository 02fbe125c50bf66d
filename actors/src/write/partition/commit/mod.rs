//! Decides commands on cached records, stages their changes, and answers once those are durable.

mod commands;
mod history;
pub(super) mod hot;
mod isolation;
mod ledger;
mod outcome;
pub(super) mod quota_names;
pub(super) mod release;
mod stage;
pub(super) mod weight;

use super::PartitionArgs;
use crate::shared::hub::EventHub;
use crate::write::commit_queue::CommitterHandle;
use crate::write::slot::Slot;
use history::History;
use isolation::Isolation;
use ledger::Ledger;
use release::Waiting;
use std::sync::Arc;

/// The staged changes, and the responses that wait for them.
pub(super) struct Commit {
    committer: CommitterHandle,
    events: EventHub,
    pub slot: Arc<Slot>,
    /// The epoch with which this life began.
    pub loaded_epoch: u64,
    pub durable: u64,
    /// The commit of the latest staged change.
    pub last_staged: u64,
    pub ledger: Ledger,
    pub history: History,
    pub waiting: Waiting,
    pub isolation: Isolation,
}

impl Commit {
    pub fn new(args: &PartitionArgs) -> Self {
        let PartitionArgs { env, taken, .. } = args;
        Self {
            committer: args.committer.clone(),
            events: args.events.clone(),
            slot: Arc::new(Slot::new(taken.partition, taken.epoch, args.nonce)),
            loaded_epoch: taken.epoch,
            durable: 0,
            last_staged: 0,
            ledger: Ledger::new(env, taken),
            history: History::new(taken.time),
            waiting: Waiting::default(),
            isolation: Isolation::default(),
        }
    }

    /// Discards the staged changes. Without an `epoch`, recovery resets the slot once it has taken one.
    ///
    /// The slot and the metrics outlive a generation, because the committer and the node's meters share them.
    pub fn discard_staged(&mut self, epoch: Option<u64>) {
        self.ledger.discard();
        if let Some(epoch) = epoch {
            self.slot.reset(epoch);
        }
    }
}
