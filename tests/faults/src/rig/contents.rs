//! Reads all records and events of a store.

use crate::Fallible;
use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_core::event::Fact;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use leasehold_core::time::TimestampMs;
use std::sync::Arc;

/// Returns all executions.
pub async fn executions(store: &dyn Backend, partitions: u16) -> Fallible<Vec<Arc<Execution>>> {
    let mut all = Vec::new();
    for partition in (0..partitions).map(Partition::flow) {
        let mut page = store.list_executions(partition, None, PAGE_MAX).await?;
        while let Some(last) = page.last().map(|execution| execution.id.uuid()) {
            all.extend(page);
            page = store.list_executions(partition, Some(last), PAGE_MAX).await?;
        }
    }
    Ok(all)
}

/// Returns the facts of all events, in the order of each partition's log.
pub(crate) async fn facts(store: &dyn Backend, partitions: u16) -> Fallible<Vec<(ExecutionId, TimestampMs, Fact)>> {
    let mut all = Vec::new();
    for partition in (0..partitions).map(Partition::flow) {
        let mut page = store.read_events(partition, None, PAGE_MAX).await?;
        while let Some(last) = page.last().map(|logged| logged.id) {
            for event in page.into_iter().map(|logged| logged.event.event) {
                all.extend(event.facts.into_iter().map(|fact| (event.execution_id, event.at, fact)));
            }
            page = store.read_events(partition, Some(last), PAGE_MAX).await?;
        }
    }
    Ok(all)
}
