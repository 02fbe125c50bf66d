//! Reads everything in a store, page by page. The copy and its verification both receive the rows in chunks.
//!
//! The memory does not grow with the store. It holds one page of each kind of row, and three chunks: one is being
//! filled, one waits, and the receiver works on the third.

use super::chunk::{Chunk, Counts, Row, existing};
use leasehold_backend::transfer::Transfer;
use leasehold_backend::{PAGE_MAX, StoreError, StoreResult, kept_record};
use leasehold_core::codec::{self, Stored};
use leasehold_core::ids::{AttemptIndex, LaneId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{AttemptKey, BlobKey, BlobKind, Execution, Record, RecordKey, RecordKind, ResultRef};
use std::cell::Cell;
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc};

/// The longest page of executions, attempts, idempotency keys or lanes.
pub(super) const SMALL_ROWS: usize = 128;

/// The longest page of blobs or of *kept* records, which a store holds as opaque bytes under a name. Each may have 1
/// MiB.
const LARGE_ROWS: usize = 32;

/// The size that a page aims for.
const PAGE_BYTES: usize = 2 << 20;

/// Passes the whole store to `accept`, and reads ahead meanwhile.
pub(super) async fn run(
    store: &dyn Transfer,
    config: PartitionConfig,
    mut accept: impl AsyncFnMut(Chunk) -> StoreResult<()>,
    report: &mut dyn FnMut(Counts),
) -> StoreResult<Counts> {
    let mut counts = Counts::default();
    report(counts);

    let (sender, mut receiver) = mpsc::channel(1);
    let read = Scan::new(store, sender).all(config);
    let receive = async {
        while let Some(chunk) = receiver.recv().await {
            counts = chunk.counts;
            accept(chunk).await?;
            report(counts);
        }
        Ok(())
    };
    futures::future::try_join(Box::pin(read), Box::pin(receive)).await?;
    Ok(counts)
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

/// Rows, each with its stored size in bytes.
type Page = Vec<(Row, usize)>;

/// The number of rows to ask for in the next page. Sizes are unknown before a read, so a page grows while its rows are
/// small, and shrinks after a large one.
struct PageLength {
    next: Cell<usize>,
    max: usize,
}

impl PageLength {
    const fn up_to(max: usize) -> Self {
        Self { next: Cell::new(1), max }
    }

    const fn get(&self) -> usize {
        self.next.get()
    }

    fn adapt(&self, page: &Page) {
        let largest = page.iter().map(|(_, bytes)| *bytes).fold(1, usize::max);
        self.next.set((PAGE_BYTES / largest).clamp(1, self.max.min(2 * self.get())));
    }
}

struct Scan<'a> {
    store: &'a dyn Transfer,
    /// The lock is held while a chunk is sent, so that events stay in order.
    chunk: Mutex<Chunk>,
    sender: mpsc::Sender<Chunk>,
    execution_rows: PageLength,
    blob_rows: PageLength,
    kept_rows: PageLength,
    event_rows: PageLength,
}

impl<'a> Scan<'a> {
    fn new(store: &'a dyn Transfer, sender: mpsc::Sender<Chunk>) -> Self {
        Self {
            store,
            chunk: Mutex::default(),
            sender,
            execution_rows: PageLength::up_to(SMALL_ROWS),
            blob_rows: PageLength::up_to(LARGE_ROWS),
            kept_rows: PageLength::up_to(LARGE_ROWS),
            event_rows: PageLength::up_to(PAGE_MAX),
        }
    }

    async fn all(self, config: PartitionConfig) -> StoreResult<()> {
        let lanes = lanes(self.store).await?;
        for partition in config.all() {
            // The two kinds of large rows take turns, so that only one such page is in memory.
            let large_rows = async {
                self.executions(partition).await?;
                self.kept_records(partition).await
            };
            let lanes = self.load(partition, lanes.iter().cloned().map(RecordKey::Lane));
            futures::future::try_join4(large_rows, lanes, self.idempotency_keys(partition), self.events(partition))
                .await?;
            self.chunk.lock().await.counts.partitions += 1;
        }
        self.send(self.chunk.lock().await.take()).await
    }

    /// Reads the executions, with their blobs and their earlier attempts.
    async fn executions(&self, partition: Partition) -> StoreResult<()> {
        let mut after = None;
        loop {
            let executions = self.store.list_executions(partition, after, self.execution_rows.get()).await?;
            let Some(last) = executions.last() else { return Ok(()) };
            after = Some(last.id.uuid());

            let page = page_of(executions.iter().cloned().map(Record::Execution))?;
            self.execution_rows.adapt(&page);
            self.emit(partition, page).await?;

            self.load(partition, executions.iter().flat_map(attempt_keys)).await?;
            self.blobs(partition, executions.iter().flat_map(blob_keys)).await?;
        }
    }

    async fn blobs(&self, partition: Partition, mut all: impl Iterator<Item = BlobKey>) -> StoreResult<()> {
        loop {
            let keys: Vec<_> = all.by_ref().take(self.blob_rows.get()).collect();
            if keys.is_empty() {
                return Ok(());
            }
            let blobs = self.store.load(partition, &[], &keys).await?.blobs;

            let mut page = Page::new();
            for (key, blob) in existing(keys, blobs) {
                let bytes = blob.len();
                page.push((Row::Blob(key, blob), bytes));
            }
            self.blob_rows.adapt(&page);
            self.emit(partition, page).await?;
        }
    }

    /// Reads those of these records that exist.
    async fn load(&self, partition: Partition, mut all: impl Iterator<Item = RecordKey>) -> StoreResult<()> {
        loop {
            let keys: Vec<_> = all.by_ref().take(SMALL_ROWS).collect();
            if keys.is_empty() {
                return Ok(());
            }
            let records = self.store.load(partition, &keys, &[]).await?.records;
            self.emit(partition, page_of(records.into_iter().flatten())?).await?;
        }
    }

    async fn idempotency_keys(&self, partition: Partition) -> StoreResult<()> {
        let mut cursor = None;
        loop {
            let (keys, next) = self.store.scan_idempotency(partition, cursor.as_deref(), SMALL_ROWS).await?;
            self.emit(partition, page_of(keys.into_iter().map(Record::Idempotency))?).await?;
            cursor = next;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    /// Reads every row that the store has, so a new kind of kept record needs no change here.
    async fn kept_records(&self, partition: Partition) -> StoreResult<()> {
        let mut cursor = None;
        loop {
            let found = self.store.scan_all_kept(partition, cursor.as_deref(), self.kept_rows.get()).await?;

            let mut page = Page::new();
            for (name, bytes) in found.rows {
                page.push((Row::Record(decode_kept(partition, &name, &bytes)?), bytes.len()));
            }
            self.kept_rows.adapt(&page);
            self.emit(partition, page).await?;

            cursor = found.next;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    async fn events(&self, partition: Partition) -> StoreResult<()> {
        let mut after = None;
        loop {
            let events = self.store.read_events(partition, after, self.event_rows.get()).await?;
            let Some(last) = events.last() else { return Ok(()) };
            after = Some(last.id);

            let mut page = Page::new();
            for logged in events {
                let bytes = stored_size(&logged.event)?;
                page.push((Row::Event(logged), bytes));
            }
            self.event_rows.adapt(&page);
            self.emit(partition, page).await?;
        }
    }

    async fn emit(&self, partition: Partition, page: Page) -> StoreResult<()> {
        let mut chunk = self.chunk.lock().await;
        for (row, bytes) in page {
            chunk.push(partition, row, bytes);
            if chunk.is_full() {
                self.send(chunk.take()).await?;
            }
        }
        Ok(())
    }

    async fn send(&self, chunk: Chunk) -> StoreResult<()> {
        self.sender.send(chunk).await.map_err(|_| StoreError::permanent("the receiver of the scan has stopped"))
    }
}

/// Measures records that the store has decoded. Lanes and idempotency keys are too small to count.
fn page_of(records: impl Iterator<Item = Record>) -> StoreResult<Page> {
    let measure = |record| {
        let bytes = match &record {
            Record::Execution(execution) => stored_size(&**execution)?,
            Record::Attempt(attempt) => stored_size(&**attempt)?,
            _ => 0,
        };
        Ok((Row::Record(record), bytes))
    };
    records.map(measure).collect()
}

fn stored_size(value: &impl Stored) -> StoreResult<usize> {
    Ok(codec::encode(value)?.len())
}

/// Returns the keys of an execution's earlier attempts. The latest attempt is part of the execution's own record.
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
    let Some(kind) = name.first().copied().and_then(RecordKind::from_byte) else {
        return Err(StoreError::refused(format!(
            "Partition {partition} holds the record {}, whose kind this version does not know. Move the store with \
             the newest version that has served it.",
            name.escape_ascii()
        )));
    };
    kept_record(partition, kind, name, bytes)
}
