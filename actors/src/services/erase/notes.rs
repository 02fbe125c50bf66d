//! Removes the failure and cancellation reasons that are kept outside an execution's partition.
//!
//! They are in `Loss` records (accepted work that did not run), in the audit log, and in each node's error samples.

use super::OP;
use super::records::PAGE;
use crate::engine::{EngineHandle, remote_calls};
use futures::future::try_join_all;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::EngineResult;
use leasehold_core::access::AuditEntry;
use leasehold_core::command::EraseReasons;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Record, RecordKind};
use leasehold_core::time::TimestampMs;

/// The name of the call to each node.
pub(crate) const FORGET_SAMPLES: &str = "forget_samples";

/// Removes the reasons of these executions from the stored records, and then from the memory of every node.
pub(super) async fn blank(engine: &EngineHandle, executions: &[&Execution]) -> EngineResult<()> {
    let Some(since) = executions.iter().map(|execution| execution.spec.created_at).min() else { return Ok(()) };
    let ids: Vec<_> = executions.iter().map(|execution| execution.id).collect();
    for kind in [RecordKind::Loss, RecordKind::AuditEntry] {
        blank_kind(engine, kind, &ids, since).await?;
    }

    forget_samples_here(engine, &ids);
    // A node that does not answer may still show a sample, so its silence fails the call.
    let peers = engine.env.cluster.as_ref().map_or_default(|cluster| cluster.peers());
    try_join_all(peers.iter().map(|peer| remote_calls::call::<()>(peer, FORGET_SAMPLES, &ids))).await.map(drop)
}

/// Removes the errors of these executions from this node's groups of failures.
pub(crate) fn forget_samples_here(engine: &EngineHandle, ids: &[ExecutionId]) {
    engine.env.meters.failures.forget(ids);
}

/// Scans one kind of record in the system partition, and blanks those with a reason of these executions.
async fn blank_kind(
    engine: &EngineHandle,
    kind: RecordKind,
    ids: &[ExecutionId],
    since: TimestampMs,
) -> EngineResult<()> {
    let mut after = None;
    loop {
        let page = engine.env.backend.scan_kept(Partition::SYSTEM, kind.into(), after.as_ref(), PAGE_MAX).await;
        let page = page.map_err(engine.store_failed(OP))?;
        let keys: Vec<_> = page.iter().filter_map(|record| Some(record.without_reason_of(ids)?.key())).collect();
        for keys in keys.chunks(PAGE) {
            engine.router.submit(EraseReasons { execution_ids: ids.to_vec(), keys: keys.to_vec() }).await?;
        }
        // The audit log is stored newest first, so its scan can stop at entries older than the executions.
        let is_recent = |last: &&Record| last.named::<AuditEntry>().is_none_or(|entry| entry.at >= since);
        after = page.get(PAGE_MAX - 1).filter(is_recent).map(Record::key);
        if after.is_none() {
            return Ok(());
        }
    }
}
