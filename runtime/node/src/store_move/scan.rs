//! Reads everything in a store, page by page. The copy and its verification both receive these pages.

use leasehold_backend::transfer::Transfer;
use leasehold_backend::{LoggedEvent, PAGE_MAX, StoreError, StoreResult, kept_record};
use leasehold_core::event::EventId;
use leasehold_core::ids::{AttemptIndex, LaneId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{AttemptKey, Blob, BlobKey, BlobKind, Execution, KeptKind, Record, RecordKey, ResultRef};
use std::sync::Arc;

/// The length of a page of executions, attempts, idempotency keys or lanes.
const SMALL_ROWS: usize = 256;

/// The longest page of blobs or kept records, and the size that it aims for. A single row may have 1 MiB.
const LARGE_ROWS: usize = 32;
const PAGE_BYTES: usize = 2 << 20;

/// Counts what has been read from a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The partitions that are complete.
    pub partitions: usize,
    /// Executions.
    pub executions: usize,
    /// All other records, with payloads and results.
    pub records: usize,
    /// Entries of the event log.
    pub events: usize,
}

/// A part of one partition. It is never empty.
pub(super) enum Page {
    /// Records, with their size in bytes if they may be large.
    Records(Vec<Record>, usize),
    Blobs(Vec<(BlobKey, Blob)>),
    /// Events, with the id of the event before them.
    Events(Vec<LoggedEvent>, Option<EventId>),
}

/// Receives the pages of a store, one partition after the other.
pub(super) trait Sink {
    async fn accept(&mut self, partition: Partition, page: Page) -> StoreResult<()>;
}

pub(super) async fn run(
    store: &dyn Transfer,
    config: PartitionConfig,
    sink: &mut impl Sink,
    report: &mut dyn FnMut(Counts),
) -> StoreResult<Counts> {
    let lanes = lanes(store).await?;
    let mut scan = Scan { store, sink, report, counts: Counts::default(), blob_rows: 1, kept_rows: 1 };
    for partition in config.all() {
        scan.executions(partition).await?;
        scan.load(partition, lanes.iter().cloned().map(RecordKey::Lane)).await?;
        scan.idempotency_keys(partition).await?;
        scan.kept_records(partition).await?;
        scan.events(partition).await?;
        scan.counts.partitions += 1;
    }
    Ok(scan.counts)
}

async fn lanes(store: &dyn Transfer) -> StoreResult<Vec<LaneId>> {
    let mut lanes = Vec::new();
    loop {
        let page = store.list_lanes(lanes.last(), PAGE_MAX).await?;
        if page.is_empty() {
            return Ok(lanes);
        }
        lanes.extend(page);
    }
}

struct Scan<'a, S> {
    store: &'a dyn Transfer,
    sink: &'a mut S,
    report: &'a mut dyn FnMut(Counts),
    counts: Counts,
    /// The lengths of the next pages.
    blob_rows: usize,
    kept_rows: usize,
}

impl<S: Sink> Scan<'_, S> {
    /// Reads the executions, with their blobs and their earlier attempts.
    async fn executions(&mut self, partition: Partition) -> StoreResult<()> {
        let mut after = None;
        loop {
            let page = self.store.list_executions(partition, after, SMALL_ROWS).await?;
            let Some(last) = page.last() else { return Ok(()) };
            after = Some(last.id.uuid());

            self.emit(partition, Page::Records(page.iter().cloned().map(Record::Execution).collect(), 0)).await?;
            self.load(partition, page.iter().flat_map(attempt_keys)).await?;
            self.blobs(partition, page.iter().flat_map(blob_keys)).await?;
        }
    }

    async fn blobs(&mut self, partition: Partition, mut keys: impl Iterator<Item = BlobKey>) -> StoreResult<()> {
        loop {
            let page: Vec<_> = keys.by_ref().take(self.blob_rows).collect();
            if page.is_empty() {
                return Ok(());
            }
            let blobs = self.store.load(partition, &[], &page).await?.blobs;
            self.blob_rows = next_length(self.blob_rows, blobs.iter().flatten().map(Blob::len));

            let found = page.into_iter().zip(blobs).filter_map(|(key, blob)| Some((key, blob?)));
            self.emit(partition, Page::Blobs(found.collect())).await?;
        }
    }

    /// Reads those of these records that exist.
    async fn load(&mut self, partition: Partition, mut keys: impl Iterator<Item = RecordKey>) -> StoreResult<()> {
        loop {
            let page: Vec<_> = keys.by_ref().take(SMALL_ROWS).collect();
            if page.is_empty() {
                return Ok(());
            }
            let records = self.store.load(partition, &page, &[]).await?.records;
            self.emit(partition, Page::Records(records.into_iter().flatten().collect(), 0)).await?;
        }
    }

    async fn idempotency_keys(&mut self, partition: Partition) -> StoreResult<()> {
        let mut cursor = None;
        loop {
            let (keys, next) = self.store.scan_idempotency(partition, cursor.as_deref(), SMALL_ROWS).await?;
            self.emit(partition, Page::Records(keys.into_iter().map(Record::Idempotency).collect(), 0)).await?;
            cursor = next;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    /// Reads every row that the store has, so a new kind of kept record needs no change here.
    async fn kept_records(&mut self, partition: Partition) -> StoreResult<()> {
        let mut cursor = None;
        loop {
            let page = self.store.scan_all_kept(partition, cursor.as_deref(), self.kept_rows).await?;
            self.kept_rows = next_length(self.kept_rows, page.rows.iter().map(|(_, bytes)| bytes.len()));

            let size = page.rows.iter().map(|(_, bytes)| bytes.len()).sum();
            let records = page.rows.into_iter().map(|(name, bytes)| decode_kept(partition, &name, &bytes));
            self.emit(partition, Page::Records(records.collect::<StoreResult<_>>()?, size)).await?;
            cursor = page.next;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    async fn events(&mut self, partition: Partition) -> StoreResult<()> {
        let mut after = None;
        loop {
            let page = self.store.read_events(partition, after, PAGE_MAX).await?;
            let Some(last) = page.last().map(|event| event.id) else { return Ok(()) };
            self.emit(partition, Page::Events(page, after)).await?;
            after = Some(last);
        }
    }

    async fn emit(&mut self, partition: Partition, page: Page) -> StoreResult<()> {
        let before = self.counts;
        match &page {
            Page::Records(records, _) => records.iter().for_each(|record| self.count(record)),
            Page::Blobs(blobs) => self.counts.records += blobs.len(),
            Page::Events(events, _) => self.counts.events += events.len(),
        }

        if self.counts != before {
            self.sink.accept(partition, page).await?;
            (self.report)(self.counts);
        }
        Ok(())
    }

    /// The match has no wildcard on purpose: a new variant needs a scan of its own in [`run`].
    fn count(&mut self, record: &Record) {
        match record {
            Record::Execution(_) => self.counts.executions += 1,
            Record::Attempt(_)
            | Record::Idempotency(_)
            | Record::Lane(_)
            | Record::Wait(_)
            | Record::Flow(_)
            | Record::Named(_) => self.counts.records += 1,
        }
    }
}

/// Sizes are unknown before a read, so a page grows while its rows are small, and shrinks after a large one.
fn next_length(length: usize, sizes: impl Iterator<Item = usize>) -> usize {
    (PAGE_BYTES / sizes.fold(1, usize::max)).clamp(1, LARGE_ROWS.min(2 * length))
}

/// The latest attempt is part of the execution's own record.
fn attempt_keys(execution: &Arc<Execution>) -> impl Iterator<Item = RecordKey> {
    let earlier = execution.attempt.as_ref().map_or(execution.total_attempt_count, |latest| latest.index.0);
    (0..earlier).map(AttemptIndex).map(|index| RecordKey::Attempt(AttemptKey { execution: execution.id.uuid(), index }))
}

fn blob_keys(execution: &Arc<Execution>) -> impl Iterator<Item = BlobKey> {
    let kinds = [BlobKind::Payload, BlobKind::Result].into_iter().filter(|kind| match kind {
        BlobKind::Payload => true,
        BlobKind::Result => matches!(execution.result, Some(ResultRef::Stored(_))),
    });
    kinds.map(|kind| BlobKey { execution: execution.id.uuid(), kind })
}

fn decode_kept(partition: Partition, name: &[u8], bytes: &[u8]) -> StoreResult<Record> {
    let Some(kind) = name.first().copied().and_then(KeptKind::from_byte) else {
        return Err(StoreError::refused(format!(
            "Partition {partition} holds the record {}, whose kind this version does not know. Move the store with \
             the newest version that has served it.",
            name.escape_ascii()
        )));
    };
    kept_record(partition, kind, name, bytes)
}
