//! Compares the index entries with the records, one partition at a time.
//!
//! This is the memory store's part of `leasehold doctor --deep`. It also finds the index entries, attempts, payloads
//! and results whose execution no longer exists.

use crate::backend::MemoryBackend;
use leasehold_backend::{AuditCursor, AuditPage, Audits, Flaw, FlawKind, StoreResult};
use leasehold_core::event::EventId;
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKey;
use leasehold_macros::async_impl;
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// Returns the execution that a record belongs to, if the record is an execution or an attempt.
const fn execution_of(key: &RecordKey) -> Option<Uuid> {
    match key {
        RecordKey::Execution(id) => Some(*id),
        RecordKey::Attempt(key) => Some(key.execution),
        _ => None,
    }
}

#[async_impl]
impl Audits for MemoryBackend {
    /// Checks one whole partition per call.
    async fn audit(&self, from: &AuditCursor) -> StoreResult<AuditPage> {
        self.read(|data| {
            let mut left =
                data.partitions.iter().filter(|(at, _)| at.holds_executions() && at.number() >= from.partition);
            let Some((&partition, found)) = left.next() else { return Ok(AuditPage::default()) };

            let ids = found.records.keys().filter_map(execution_of).chain(found.blobs.keys().map(|key| key.execution));
            let ids: BTreeSet<Uuid> = ids.chain(found.entries.ids()).collect();
            let flaw = |&id: &Uuid| match found.execution(id).map(Arc::as_ref) {
                None => Some(Flaw::of(FlawKind::Orphan, "records", (partition, id))),
                record => (!found.entries.agree(id, record))
                    .then(|| Flaw::of(FlawKind::Misindexed, "entries", (partition, id))),
            };

            let next = left.next().map(|(at, _)| AuditCursor { partition: at.number(), ..AuditCursor::default() });
            Ok(AuditPage { checked: ids.len(), flaws: ids.iter().filter_map(flaw).collect(), next })
        })
        .await
    }

    async fn blank_event(&self, partition: Partition, id: EventId) -> StoreResult<()> {
        self.ownership(|data| {
            if let Some(event) = data.partitions.get_mut(&partition).and_then(|found| found.events.get_mut(&id)) {
                event.blank();
            }
            Ok(())
        })
        .await
    }

    /// Rebuilds an execution's index entries from its record. If it has no record, deletes everything that it has left.
    async fn mend(&self, flaw: &Flaw) -> StoreResult<bool> {
        self.ownership(|data| {
            let Some((found, id)) = data.partitions.get_mut(&flaw.partition).zip(flaw.execution) else {
                return Ok(false);
            };
            let record = found.execution(id).cloned();
            let rows = found.records.len() + found.blobs.len();
            let agreed = found.entries.agree(id, record.as_deref());

            found.entries.rebuild(id, record.as_deref());
            if record.is_none() {
                found.records.retain(|key, _| execution_of(key) != Some(id));
                found.blobs.retain(|key, _| key.execution != id);
            }
            // Report whether anything has changed.
            Ok(!agreed || rows != found.records.len() + found.blobs.len())
        })
        .await
    }
}
