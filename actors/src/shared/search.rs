//! Holds the state that the searches and bulk jobs of a node share.
//!
//! A *bulk job* applies one operation, such as a cancellation, to many executions. A duty runs the jobs, and sleeps
//! until a partition reports one here. Their list, the `BulkRoll`, is in the *system partition*, which holds the global
//! records.

use leasehold_core::bulk::BulkRoll;
use leasehold_core::decision::ChangeSet;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Record;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

/// The most concurrent reads of all searches: half the readers of a default store.
const READERS: usize = 2;

pub(crate) struct SearchState {
    readers: Semaphore,
    /// Wakes the duty of bulk jobs. Only the owner of the system partition is woken.
    pub(crate) bulk_open: Notify,
    /// Wakes callers that wait for the end of a job.
    pub(crate) bulk_ended: Notify,
    /// The id that the node had when it saw that the index of tags is complete. A restore or a failover may undo that,
    /// and also makes the node register under a new id.
    pub(crate) tags_complete_in: Mutex<Option<NodeId>>,
}

impl Default for SearchState {
    fn default() -> Self {
        Self {
            readers: Semaphore::new(READERS),
            bulk_open: Notify::new(),
            bulk_ended: Notify::new(),
            tags_complete_in: Mutex::default(),
        }
    }
}

impl SearchState {
    /// Runs a read once a permit is free, so that searches leave some of the store's readers to the partitions.
    pub(crate) async fn read<T>(&self, read: impl Future<Output = T>) -> T {
        let _permit = self.readers.acquire().await;
        read.await
    }

    /// Wakes the duty if a partition's changes add a bulk job.
    pub(crate) fn follow(&self, partition: Partition, set: &ChangeSet) {
        if partition == Partition::SYSTEM {
            self.notice(set.changes.iter().filter_map(|change| change.new.as_ref()));
        }
    }

    /// Wakes the duty if one of the records lists an open job.
    pub(crate) fn notice<'a>(&self, records: impl Iterator<Item = &'a Record>) {
        if records.filter_map(Record::named::<BulkRoll>).any(|roll| !roll.open.is_empty()) {
            self.bulk_open.notify_one();
        }
    }
}
