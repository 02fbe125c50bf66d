//! In-memory counters of partition moves and forwarded commands. `metrics.rs` exports them.
//!
//! While a partition moves to another node, it is paused and its callers wait.

use crate::shared::meters::{CALL, Histogram};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Meters {
    /// The partitions offered to other nodes, by reason and result.
    pub moves: BTreeMap<[&'static str; 2], u64>,
    /// The partitions acquired, by reason.
    pub takeovers: BTreeMap<&'static str, u64>,
    /// Commands by operation and result.
    pub forwarded: BTreeMap<[&'static str; 2], u64>,
    /// The latency of forwarded requests.
    pub forward: Histogram,
    /// The duration of handovers, with one sample for each moved partition.
    pub pause: Histogram,
}

impl Meters {
    /// Counts partitions that were offered to another node.
    pub fn moved(&mut self, reason: &'static str, result: &'static str, count: usize) {
        if count > 0 {
            *self.moves.entry([reason, result]).or_default() += count as u64;
        }
    }

    /// Counts partitions that this node has acquired.
    pub fn took(&mut self, reason: &'static str, count: usize) {
        *self.takeovers.entry(reason).or_default() += count as u64;
    }

    /// Records that `count` partitions were unavailable for `pause` while they moved.
    pub fn paused(&mut self, pause: Duration, count: usize) {
        (0..count).for_each(|_| self.pause.observe(&CALL, pause.as_micros() as u64));
    }

    /// Counts one forwarded request of `count` commands.
    pub fn forwarded(&mut self, op: &'static str, result: &'static str, count: usize, took: Duration) {
        *self.forwarded.entry([op, result]).or_default() += count as u64;
        self.forward.observe(&CALL, took.as_micros() as u64);
    }

    pub fn forwarded_total(&self) -> u64 {
        self.forwarded.values().sum()
    }

    /// Returns the number of partitions that this node has given away. Each has one sample of its pause.
    pub fn moved_total(&self) -> u64 {
        self.pause.count()
    }
}
