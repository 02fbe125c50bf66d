//! Maps each partition to the actor that serves it.
//!
//! A partition has a route only while its actor runs on this node.

use crate::write::messages::PartitionHandle;
use leasehold_core::partition::Partition;
use parking_lot::RwLock;
use tokio::sync::Notify;

/// Handles of the partitions served by this node.
pub struct Routes {
    /// Sorted, so the partitions of executions come first.
    partitions: Vec<Partition>,
    /// One entry for each of `partitions`, in the same order.
    table: RwLock<Vec<Option<PartitionHandle>>>,
    /// For each of `partitions`, is notified when its route changes.
    changed: Vec<Notify>,
}

impl Routes {
    /// Creates routes for the partitions that a node is to take. None is served yet.
    pub fn new(partitions: impl IntoIterator<Item = Partition>) -> Self {
        let mut partitions = Vec::from_iter(partitions);
        partitions.sort_unstable();
        let changed = partitions.iter().map(|_| Notify::new()).collect();
        Self { table: RwLock::new(vec![None; partitions.len()]), changed, partitions }
    }

    /// Returns a partition's index in `table`.
    fn position(&self, partition: Partition) -> Option<usize> {
        // Partitions of executions come first, so their index is normally their position and no search is needed.
        let at = usize::from(partition.index);
        if self.partitions.get(at) == Some(&partition) {
            Some(at)
        } else {
            self.partitions.binary_search(&partition).ok()
        }
    }

    /// Returns the handle of a partition.
    pub fn get(&self, partition: Partition) -> Option<PartitionHandle> {
        self.table.read()[self.position(partition)?].clone()
    }

    /// Sets or removes a route.
    pub fn set(&self, partition: Partition, handle: Option<PartitionHandle>) {
        if let Some(at) = self.position(partition) {
            self.table.write()[at] = handle;
            self.changed[at].notify_waiters();
        }
    }

    /// Waits until this node serves a partition.
    pub async fn until_served(&self, partition: Partition) {
        let Some(at) = self.position(partition) else { return std::future::pending().await };
        loop {
            let changed = self.changed[at].notified();
            if self.table.read()[at].is_some() {
                return;
            }
            changed.await;
        }
    }

    /// Returns all partitions, served or not.
    pub fn partitions(&self) -> &[Partition] {
        &self.partitions
    }

    /// Returns the number of partitions.
    pub fn count(&self) -> u16 {
        u16::try_from(self.partitions.len()).unwrap_or(u16::MAX)
    }

    /// Returns the handles of all served partitions.
    pub fn served(&self) -> Vec<PartitionHandle> {
        self.table.read().iter().flatten().cloned().collect()
    }

    /// Returns the partitions without a route.
    pub fn unserved(&self) -> Vec<Partition> {
        let table = self.table.read();
        self.partitions.iter().zip(table.iter()).filter(|(_, handle)| handle.is_none()).map(|(at, _)| *at).collect()
    }
}
