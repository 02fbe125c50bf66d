//! Decides commands on cached records, stages their changes, and answers once those are durable.
//!
//! The changes are staged in the partition's [`Slot`](crate::write::slot::Slot), which a committer task empties. The
//! partition numbers its commits, and each response waits for one of these numbers.

mod commands;
mod history;
mod isolation;
mod outcome;
mod pending_metrics;
pub(super) mod quota_names;
pub(super) mod record_cache;
pub(super) mod release;
mod stage;
pub(super) mod weight;

use super::PartitionArgs;
use crate::write::commit_queue::CommitterHandle;
use crate::write::slot::Slot;
use history::History;
use isolation::Isolation;
use pending_metrics::PendingMetrics;
use release::Waiting;
use std::sync::Arc;

/// The state of the commit path, which lasts as long as the actor: staged changes and the responses that wait for them.
pub(super) struct Commit {
    pub committer: CommitterHandle,
    pub slot: Arc<Slot>,
    /// The epoch at the latest load. Each position in a fair lane records it, which shows whether that position was
    /// assigned since the load (`leases/fair.rs`).
    pub loaded_epoch: u64,
    /// The number of the latest durable commit.
    pub durable: u64,
    /// The commit of the latest staged change.
    pub last_staged: u64,
    /// The metrics of staged changes, which are counted once those are durable.
    pub metrics: PendingMetrics,
    /// Maintains the stored counts of finished executions.
    pub history: History,
    /// The responses, tasks and events that wait for a commit.
    pub waiting: Waiting,
    /// Retries the commands of a failed commit one by one, so that only the one that caused the failure fails.
    pub isolation: Isolation,
}

impl Commit {
    pub fn new(args: &PartitionArgs) -> Self {
        let PartitionArgs { env, taken, .. } = args;
        Self {
            committer: args.committer.clone(),
            slot: Arc::new(Slot::new(taken.partition, taken.epoch, args.nonce)),
            loaded_epoch: taken.epoch,
            durable: 0,
            last_staged: 0,
            metrics: PendingMetrics::new(env, taken),
            history: History::new(taken.time),
            waiting: Waiting::default(),
            isolation: Isolation::default(),
        }
    }

    /// Discards the staged changes before a reload. `epoch` is the partition's new epoch, if it already has one.
    /// Otherwise recovery takes one, and resets the slot then.
    ///
    /// The slot and the metrics are reset instead of replaced, because the committer and the node's meters share them.
    pub fn discard_staged(&mut self, epoch: Option<u64>) {
        self.metrics.discard();
        if let Some(epoch) = epoch {
            self.slot.reset(epoch);
        }
    }
}
