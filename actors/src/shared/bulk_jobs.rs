//! Wakes the duty that runs bulk jobs, and the callers that wait for one, so that neither polls the store.
//!
//! The list of open jobs, the [`BulkRoll`], is in the system partition. So only that partition's owner is woken.

use leasehold_core::bulk::BulkRoll;
use leasehold_core::decision::ChangeSet;
use leasehold_core::partition::Partition;
use leasehold_core::record::Record;
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct BulkJobSignals {
    /// Wakes the duty.
    pub opened: Notify,
    /// Wakes the callers that wait for the end of a job.
    pub ended: Notify,
}

impl BulkJobSignals {
    /// Wakes the duty if a partition's changes add a bulk job.
    pub fn follow(&self, partition: Partition, set: &ChangeSet) {
        if partition == Partition::SYSTEM {
            self.wake_if_open(set.changes.iter().filter_map(|change| change.new.as_ref()));
        }
    }

    /// Wakes the duty if one of the records lists an open job.
    pub fn wake_if_open<'a>(&self, records: impl Iterator<Item = &'a Record>) {
        if records.filter_map(Record::named::<BulkRoll>).any(|roll| !roll.open.is_empty()) {
            self.opened.notify_one();
        }
    }
}
