//! Loads records and blobs (payloads and results) by key. It also counts the executions that are read, so that tests
//! can check that an operation reads no more than it needs.

use crate::backend::MemoryBackend;
use crate::data::Data;
use leasehold_backend::{Loaded, Loads, StoreResult, Wanted};
use leasehold_core::partition::Partition;
use leasehold_core::record::{BlobKey, RecordKey};
use leasehold_macros::async_impl;
use std::sync::atomic::Ordering;

impl MemoryBackend {
    /// Counts the executions that this connection was asked for by id, or has read from a queue or a list.
    pub fn executions_read(&self) -> u64 {
        self.executions_read.load(Ordering::Relaxed) + self.entries_read()
    }

    pub(crate) fn count_executions(&self, count: usize) {
        self.executions_read.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// Counts the requested records, and fails if a test has made one of them unreadable.
    fn begin_load(&self, keys: &[RecordKey]) -> StoreResult<()> {
        self.records_read.fetch_add(keys.len() as u64, Ordering::Relaxed);
        self.count_executions(keys.iter().filter(|key| matches!(key, RecordKey::Execution(_))).count());
        Ok(self.faults.check_load(keys)?)
    }
}

/// Looks up records and blobs, with `None` for each one that does not exist.
fn find(data: &Data, partition: Partition, keys: &[RecordKey], blobs: &[BlobKey]) -> Loaded {
    let partition = data.partitions.get(&partition);
    Loaded {
        records: keys.iter().map(|key| partition?.records.get(key).cloned()).collect(),
        blobs: blobs.iter().map(|key| partition?.blobs.get(key).cloned()).collect(),
    }
}

#[async_impl]
impl Loads for MemoryBackend {
    async fn load(&self, partition: Partition, keys: &[RecordKey], blobs: &[BlobKey]) -> StoreResult<Loaded> {
        self.begin_load(keys)?;
        self.read(|data| Ok(find(data, partition, keys, blobs))).await
    }

    async fn load_many(&self, wanted: &[Wanted]) -> StoreResult<Vec<Loaded>> {
        for one in wanted {
            self.begin_load(&one.keys)?;
        }
        self.read(|data| {
            Ok(wanted.iter().map(|one| one.bound(find(data, one.partition, &one.keys, &one.blobs))).collect())
        })
        .await
    }
}
