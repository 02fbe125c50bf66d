//! Describes what a failover or a restore can take from a store.

use crate::Expected;
use leasehold_core::ids::NodeId;

/// Identifies a part of a batch that the store has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acknowledged {
    /// The node that sent the batch.
    pub node: NodeId,
    /// The committer of that node.
    pub committer: usize,
    /// The sequence number of the batch.
    pub batch: u64,
    /// The head of the partition before the part was applied.
    pub expected: Expected,
}

impl Acknowledged {
    /// Returns true if a partition's stored heads prove that the part is gone.
    ///
    /// `previous` is the last head before `current` under which anything was written. If that is already from a later
    /// epoch, the heads prove nothing.
    pub fn is_missing_from(&self, current: Option<Expected>, previous: Option<Expected>) -> bool {
        let Expected { epoch, nonce, seq, .. } = self.expected;
        match current.iter().chain(&previous).find(|head| head.epoch == epoch && head.nonce == nonce) {
            Some(head) => head.seq <= seq,
            None => previous.is_none_or(|head| head.epoch <= epoch),
        }
    }
}

/// The result of waiting for the replicas of a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replication {
    /// Every replica that could be promoted has the commits, or there is no such replica.
    Confirmed,
    /// The store has stopped waiting, for this reason.
    Unconfirmed(String),
}
