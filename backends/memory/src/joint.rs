//! Reads many partitions in one call, as a store with slow round trips does.
//!
//! It lets simulations cover the way in which a node loads its partitions from PostgreSQL.

use crate::backend::{MemoryBackend, page, resolve};
use crate::partition::PartitionData;
use leasehold_backend::{HeadLimits, HeadPages, JointReads, ReadyGroup, StoreResult, kept_bounds};
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use leasehold_macros::async_impl;
use std::sync::Arc;

/// Returns a partition's *head pages*: the first page of each index, which its owner needs before it serves. A
/// partition that was never written has empty pages.
fn head(partition: Option<&PartitionData>, limits: &HeadLimits) -> StoreResult<HeadPages> {
    let mut head = HeadPages::default();
    // `kept` lists the kinds of records that are stored under a name, and are read in the order of those names.
    for (kind, limit) in &limits.kept {
        let names = kept_bounds((*kind).into(), None)?;
        let records = partition.map(|partition| partition.listed.range(names)).into_iter().flatten();
        head.kept.push(records.take(page(*limit)).map(|(_, record)| record.clone()).collect());
    }
    if let Some(partition) = partition {
        head.active = resolve(partition, partition.entries.active(None), limits.active)?;
        head.groups = partition.entries.ready_groups(None, page(limits.groups));
        head.due = partition.entries.due(None).take(page(limits.due)).collect();
    }
    Ok(head)
}

#[async_impl]
impl JointReads for MemoryBackend {
    async fn read_heads(&self, partitions: &[Partition], limits: &HeadLimits) -> StoreResult<Vec<HeadPages>> {
        self.read(|data| partitions.iter().map(|partition| head(data.partitions.get(partition), limits)).collect())
            .await
    }

    async fn read_queues(
        &self,
        partitions: &[Partition],
        group: &ReadyGroup,
        limit: usize,
    ) -> StoreResult<Vec<Vec<Arc<Execution>>>> {
        let scan = |found: &PartitionData| {
            resolve(found, found.entries.ready(group, None), limit).inspect(|page| self.count_executions(page.len()))
        };
        self.read(|data| {
            partitions.iter().map(|partition| data.partitions.get(partition).map_or(Ok(Vec::new()), scan)).collect()
        })
        .await
    }
}
