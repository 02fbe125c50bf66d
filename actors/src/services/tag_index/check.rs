//! Compares the tag index with the executions, after the store's own audit in `upkeep.rs`.
//!
//! Each partition gets two passes: one finds missing entries, and the other finds entries without an execution. The
//! reads are not from one snapshot, so they only yield suspects, which the partition's actor then confirms and repairs.

use super::build;
use crate::engine::EngineHandle;
use crate::services::repairs;
use leasehold_backend::{AUDIT_PAGE, AuditCursor};
use leasehold_contract::{EngineError, EngineResult, IndexFlaw, IndexFlawKind, IndexReconciled};
use leasehold_core::command::{IndexTags, RepairTagEntry};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::tag_index::{TagEntry, TagProgress};
use leasehold_core::record::{Named, Record, RecordKey, RecordKind};
use uuid::Uuid;

const OP: &str = "reconcile_execution_index";

/// The numbers of the two passes in an `AuditCursor`. They are higher than those of any store's own passes.
const EXECUTIONS: u8 = 200;
const ENTRIES: u8 = 201;

/// Returns the start of the first pass.
pub(crate) fn start() -> AuditCursor {
    AuditCursor { pass: EXECUTIONS, ..AuditCursor::default() }
}

/// Returns true if the cursor lies in one of these passes.
pub(crate) const fn covers(place: &AuditCursor) -> bool {
    matches!(place.pass, EXECUTIONS | ENTRIES)
}

/// Checks one page, adds its results to the outcome, and returns the next cursor, or `None` after the last page.
pub(crate) async fn page(
    engine: &EngineHandle,
    place: &AuditCursor,
    dry_run: bool,
    outcome: &mut IndexReconciled,
) -> EngineResult<Option<AuditCursor>> {
    let index = u16::try_from(place.partition).ok().filter(|index| *index < engine.partition_count());
    let index = index.ok_or_else(|| EngineError::invalid_input("cursor: must be the `next` of an earlier call"))?;
    let mut check = Check { engine, partition: Partition::flow(index), dry_run, outcome };
    let result = match place.pass {
        EXECUTIONS => check.executions(&place.after).await,
        _ => check.entries(&place.after).await,
    };
    let last = match result {
        // The store's audit reports an unreadable execution. It must not hide the other partitions.
        Err(error) if error.code() == "corruption" => {
            tracing::warn!(
                partition = %check.partition,
                %error,
                "the tag index of a partition could not be checked; a record is damaged, so part of the index was \
                 skipped"
            );
            None
        }
        result => result?,
    };

    Ok(match last {
        Some(after) => Some(AuditCursor { after, ..*place }),
        None if place.pass == EXECUTIONS => Some(AuditCursor { pass: ENTRIES, after: Vec::new(), ..*place }),
        None if index + 1 == engine.partition_count() => None,
        None => Some(AuditCursor { pass: EXECUTIONS, partition: place.partition + 1, after: Vec::new() }),
    })
}

struct Check<'a> {
    engine: &'a EngineHandle,
    partition: Partition,
    dry_run: bool,
    outcome: &'a mut IndexReconciled,
}

impl Check<'_> {
    /// Looks for missing entries. Returns the last id of a full page.
    async fn executions(&mut self, after: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        let Self { engine, partition, .. } = *self;
        let is_built = build::progress(engine, partition).await? == Some(TagProgress::Complete);
        let page = engine.env.backend.list_executions(partition, Uuid::from_slice(after).ok(), AUDIT_PAGE).await;
        let page = page.map_err(engine.store_failed(OP))?;
        self.outcome.processed += page.len() as u32;

        // Once the index is built, no execution may still be waiting to be indexed.
        for execution in page.iter().filter(|execution| is_built && TagEntry::are_pending(execution)) {
            if !self.dry_run {
                engine.router.submit(IndexTags { partition, ids: vec![execution.id], from: None, to: None }).await?;
            }
            self.report(IndexFlawKind::Misindexed, execution.id);
        }

        // Each entry that an indexed execution should have must exist.
        let expected: Vec<_> = page.iter().flat_map(|execution| TagEntry::stored(execution)).collect();
        let keys: Vec<_> = expected.iter().map(Named::key).collect();
        for (entry, stored) in expected.into_iter().zip(engine.read(OP, partition, &keys).await?) {
            if stored.is_none() {
                self.repair(IndexFlawKind::Misindexed, entry).await?;
            }
        }
        Ok(page.get(AUDIT_PAGE - 1).map(|last| last.id.uuid().as_bytes().to_vec()))
    }

    /// Looks for entries that no execution accounts for. Returns the last name of a full page, without its kind.
    async fn entries(&mut self, after: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        let Self { engine, partition, .. } = *self;
        let kind = RecordKind::TagEntry;
        let after = kind.key(&[after]);
        let page = engine.scan_named::<TagEntry>(OP, partition, kind.into(), Some(&after), AUDIT_PAGE).await?;
        self.outcome.processed += page.len() as u32;

        let keys: Vec<_> = page.iter().map(|entry| RecordKey::Execution(entry.place.1.uuid())).collect();
        for (entry, record) in page.iter().zip(engine.read(OP, partition, &keys).await?) {
            let execution = record.as_ref().and_then(Record::as_execution);
            if !execution.is_some_and(|execution| TagEntry::stored(execution).contains(entry)) {
                self.repair(IndexFlawKind::Orphan, TagEntry::clone(entry)).await?;
            }
        }
        Ok(page.get(AUDIT_PAGE - 1).and_then(|last| last.key().kept()).map(|(_, name)| name[1..].to_vec()))
    }

    /// Asks the partition to check a suspect entry, and reports the flaw if the partition confirms it.
    async fn repair(&mut self, kind: IndexFlawKind, entry: TagEntry) -> EngineResult<()> {
        let id = entry.place.1;
        if self.engine.router.submit(RepairTagEntry { entry, dry_run: self.dry_run }).await? {
            self.report(kind, id);
        }
        Ok(())
    }

    fn report(&mut self, kind: IndexFlawKind, id: ExecutionId) {
        let place = format!("{} tags", self.partition);
        repairs::report(self.outcome, IndexFlaw::new(kind, place, Some(id), !self.dry_run));
    }
}
