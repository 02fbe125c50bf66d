//! Reads records that implement the trait `Named` directly from the store, without asking their partition's actor.
//!
//! A named record is stored under its kind and a name in bytes, so that one code path in each store serves all such
//! kinds. These reads see only committed changes. `op` is the public operation, which appears in the error if the store
//! fails.

use super::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Kinded, Record, RecordKey, RecordRange};
use std::sync::Arc;

impl EngineHandle {
    /// Loads one record.
    pub(crate) async fn load_named<T: Kinded>(
        &self,
        op: &'static str,
        partition: Partition,
        key: RecordKey,
    ) -> EngineResult<Option<Arc<T>>> {
        let loaded = self.env.backend.load(partition, &[key], &[]).await.map_err(self.store_failed(op))?;
        Ok(loaded.records.iter().flatten().find_map(Record::named))
    }

    /// Loads a page of a range, in the order of the names.
    pub(crate) async fn scan_named<T: Kinded>(
        &self,
        op: &'static str,
        partition: Partition,
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> EngineResult<Vec<Arc<T>>> {
        let page = self.env.backend.scan_kept(partition, range, after, limit).await.map_err(self.store_failed(op))?;
        Ok(page.iter().filter_map(Record::named).collect())
    }
}
