//! Holds claimed tasks until a slot is free for them.
//!
//! A fleet may claim more tasks than it has slots, so that the next handler can start without waiting for a claim.

use crate::lease::Lease;
use leasehold_contract::Task;
use leasehold_core::time::TimestampMs;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A claimed task whose handler has not started.
pub(crate) struct Held {
    pub lease: Arc<Lease>,
    pub task: Task,
}

/// The tasks that wait, by priority and then by arrival.
#[derive(Default)]
pub(crate) struct Prefetched {
    tasks: BTreeMap<(Reverse<i32>, u64), Box<Held>>,
    /// The sequence number of the last arrival.
    arrived: u64,
    /// The total size of their payloads.
    bytes: usize,
}

impl Prefetched {
    pub fn push(&mut self, held: Held) {
        self.arrived += 1;
        self.bytes += held.lease.bytes;
        self.tasks.insert((Reverse(held.task.priority), self.arrived), Box::new(held));
    }

    pub fn pop(&mut self) -> Option<Held> {
        let (_, held) = self.tasks.pop_first()?;
        self.bytes -= held.lease.bytes;
        Some(*held)
    }

    /// Removes the tasks whose lease meets a condition, which is called in queue order.
    pub fn remove(&mut self, mut meets: impl FnMut(&Lease) -> bool) -> Vec<Arc<Lease>> {
        let removed = self.tasks.extract_if(.., |_, held| meets(&held.lease)).map(|(_, held)| held.lease);
        removed.inspect(|lease| self.bytes -= lease.bytes).collect()
    }

    /// Returns the arrival time of the oldest task, on the host's steady clock.
    pub fn since(&self) -> Option<TimestampMs> {
        self.tasks.values().map(|held| held.lease.arrived_at).min()
    }

    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn len(&self) -> usize {
        self.tasks.len()
    }
}
