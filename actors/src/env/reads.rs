//! Reads the store for scanners and reconcilers. They end with their partition, but a call that has begun goes on.

use super::Env;
use leasehold_backend::{Backend, DueEntry, ReadyGroup, StoreResult};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, KeptRange, Record, RecordKey};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use uuid::Uuid;

impl Env {
    /// Makes one call, which the node finishes if the caller ends first.
    pub(crate) fn read<F: Future + Send + 'static>(
        &self,
        call: impl FnOnce(Arc<dyn Backend>) -> F,
    ) -> impl Future<Output = F::Output> {
        self.tasks.finish(Box::pin(call(self.backend.clone())))
    }

    pub(crate) async fn scan_due(
        &self,
        partition: Partition,
        after: Option<(TimestampMs, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<DueEntry>> {
        self.read(|store| async move { store.scan_due(partition, after, limit).await }).await
    }

    pub(crate) async fn scan_ready(
        &self,
        partition: Partition,
        group: Arc<ReadyGroup>,
        after: Option<(i64, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        self.read(|store| async move { store.scan_ready(partition, &group, after, limit).await }).await
    }

    pub(crate) async fn scan_kept(
        &self,
        partition: Partition,
        range: KeptRange,
        after: Option<RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>> {
        self.read(|store| async move { store.scan_kept(partition, range, after.as_ref(), limit).await }).await
    }
}
