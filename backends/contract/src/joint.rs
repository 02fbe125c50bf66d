//! Defines the reads that cover many partitions in one round trip.
//!
//! A node that takes hundreds of partitions must read the first pages of each one's indexes ([`HeadPages`]). On a
//! distant server, separate reads would take minutes.

use crate::{DueEntry, Loaded, ReadyGroup, StoreResult};
use async_trait::async_trait;
use leasehold_core::partition::Partition;
use leasehold_core::record::{BlobKey, Execution, Record, RecordKey, RecordKind};
use std::sync::Arc;

/// Reads the first pages of many partitions at once, for stores where round trips are expensive.
///
/// Each result has one entry per given partition, in the same order. Each page is the same as a scan of that
/// partition alone would return.
#[async_trait]
pub trait JointReads: Send + Sync {
    /// Returns the pages that a partition needs before it serves.
    async fn read_heads(&self, partitions: &[Partition], limits: &HeadLimits) -> StoreResult<Vec<HeadPages>>;

    /// Returns the first page of [`scan_ready`](crate::Queues::scan_ready) for one group.
    async fn read_queues(
        &self,
        partitions: &[Partition],
        group: &ReadyGroup,
        limit: usize,
    ) -> StoreResult<Vec<Vec<Arc<Execution>>>>;
}

/// The lengths of the pages in [`HeadPages`]. None exceeds [`PAGE_MAX`](crate::PAGE_MAX).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HeadLimits {
    /// For active executions.
    pub active: usize,
    /// For ready groups.
    pub groups: usize,
    /// For timers of executions.
    pub due: usize,
    /// For each requested record kind. Only kinds that support scans are allowed.
    pub kept: Vec<(RecordKind, usize)>,
}

/// The first pages of a partition's indexes.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct HeadPages {
    /// The page of [`scan_active`](crate::Scans::scan_active).
    pub active: Vec<Arc<Execution>>,
    /// The page of [`ready_groups`](crate::Queues::ready_groups).
    pub groups: Vec<ReadyGroup>,
    /// The page of [`scan_due`](crate::Scans::scan_due).
    pub due: Vec<DueEntry>,
    /// A page of [`scan_kept`](crate::Scans::scan_kept) for each entry of [`HeadLimits::kept`].
    pub kept: Vec<Vec<Record>>,
}

/// One load among those of [`load_many`](crate::Loads::load_many).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The partition.
    pub partition: Partition,
    /// The records.
    pub keys: Vec<RecordKey>,
    /// The payloads and results.
    pub blobs: Vec<BlobKey>,
    /// Larger blobs are reported as missing. This limits how much a node prefetches.
    pub blob_bytes_max: Option<usize>,
}

impl Wanted {
    /// Returns a load of blobs of any length.
    pub const fn new(partition: Partition, keys: Vec<RecordKey>, blobs: Vec<BlobKey>) -> Self {
        Self { partition, keys, blobs, blob_bytes_max: None }
    }

    /// Removes the blobs that exceed `blob_bytes_max` from a result.
    pub fn bound(&self, mut loaded: Loaded) -> Loaded {
        for blob in &mut loaded.blobs {
            blob.take_if(|blob| self.blob_bytes_max.is_some_and(|most| blob.len() > most));
        }
        loaded
    }
}
