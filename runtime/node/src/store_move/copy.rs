//! Writes what the target of a move lacks, through ordinary commits, so that the target builds its own indexes.

use super::scan::{self, Page, Sink};
use super::{Move, Progress, Report, nonce, overtaken, register_alone, take_all};
use leasehold_backend::transfer::Transfer;
use leasehold_backend::{Batch, Expected, LoggedEvent, Part, PartOutcome, Setting, StoreResult, Taken};
use leasehold_core::decision::{BlobWrite, Change, ChangeSet};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Record, RecordKey};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;

/// Pending rows are committed once they reach either bound.
const COMMIT_ROWS: usize = 2048;
const COMMIT_BYTES: usize = 2 << 20;

/// Copies the store. `source` has the epoch and the time of each of its partitions.
pub(super) async fn run(job: &Move<'_>, node: NodeId, source: &[Taken], report: Report<'_>) -> StoreResult<()> {
    let epoch_floor = source.iter().map(|taken| taken.epoch).max().unwrap_or_default();
    register_alone(job.target, node).await?;
    let mut writer = Writer { store: job.target, node, batches: 0, heads: BTreeMap::new(), pending: None };
    writer.note_taken(&take_all(job.target, job.config, node, epoch_floor).await?);

    scan::run(job.source, job.config, &mut writer, &mut |counts| report(Progress::Copying(counts))).await?;
    writer.flush().await?;

    // The events were written under their old epochs. Epochs and partition times must continue from the source's.
    writer.note_taken(&take_all(job.target, job.config, node, epoch_floor).await?);
    let parts = source.iter().map(|taken| Part { time: taken.time, ..writer.part(taken.partition) }).collect();
    writer.commit(parts).await?;

    if let (Some(source), Some(target)) = (job.source.membership(), job.target.membership()) {
        for setting in settings() {
            if let Some(value) = source.read_setting(setting).await? {
                target.swap_setting(setting, target.read_setting(setting).await?.as_deref(), &value).await?;
            }
        }
    }
    job.target.bury_node(node, true).await.map(drop)
}

/// Returns the settings that move between two stores that can serve a cluster.
fn settings() -> impl Iterator<Item = Setting> {
    [Setting::Secret, Setting::Wishes, Setting::Incidents].into_iter().filter(|setting| match setting {
        Setting::Secret | Setting::Wishes => true,
        // These describe the source's servers. Stranded work stops the move before it begins.
        Setting::Incidents => false,
    })
}

struct Writer<'a> {
    store: &'a dyn Transfer,
    node: NodeId,
    batches: u64,
    heads: BTreeMap<Partition, Expected>,
    pending: Option<(Partition, Pending)>,
}

/// Rows that wait for the next commit.
#[derive(Default)]
struct Pending {
    /// A scan may return a record twice, and a commit must not.
    records: BTreeMap<RecordKey, Record>,
    blobs: Vec<BlobWrite>,
    bytes: usize,
}

impl Sink for Writer<'_> {
    async fn accept(&mut self, partition: Partition, page: Page) -> StoreResult<()> {
        match page {
            Page::Records(records, bytes) => {
                let store = self.store;
                let pending = self.pending(partition).await?;
                let keys: Vec<_> = records.iter().map(Record::key).collect();
                let stored = store.load(partition, &keys, &[]).await?.records;

                let missing = keys.into_iter().zip(records).zip(stored).filter(|(_, stored)| stored.is_none());
                pending.records.extend(missing.map(|(entry, _)| entry));
                pending.bytes += bytes;
            }
            Page::Blobs(blobs) => {
                let keys: Vec<_> = blobs.iter().map(|(key, _)| *key).collect();
                let stored = self.store.load(partition, &[], &keys).await?.blobs;

                for ((key, bytes), _) in blobs.into_iter().zip(stored).filter(|(_, stored)| stored.is_none()) {
                    let pending = self.pending(partition).await?;
                    pending.bytes += bytes.len();
                    pending.blobs.push(BlobWrite { key, bytes: Some(bytes) });
                }
            }
            Page::Events(events, _) => self.append(partition, events).await?,
        }
        Ok(())
    }
}

impl Writer<'_> {
    fn note_taken(&mut self, taken: &[Taken]) {
        for &Taken { partition, epoch, .. } in taken {
            self.heads.insert(partition, Expected { partition, epoch, nonce: nonce(self.node), seq: 0 });
        }
    }

    /// Returns the partition's pending rows. Commits the earlier ones first if they leave no room.
    async fn pending(&mut self, partition: Partition) -> StoreResult<&mut Pending> {
        if let Some((owner, rows)) = &self.pending
            && (*owner != partition
                || rows.records.len() + rows.blobs.len() >= COMMIT_ROWS
                || rows.bytes >= COMMIT_BYTES)
        {
            self.flush().await?;
        }
        Ok(&mut self.pending.get_or_insert_with(|| (partition, Pending::default())).1)
    }

    async fn flush(&mut self) -> StoreResult<()> {
        let Some((partition, rows)) = self.pending.take() else { return Ok(()) };
        let mut part = self.part(partition);
        let create = |(key, record)| Change { key, old: None, new: Some(record) };
        part.changes.changes = rows.records.into_iter().map(create).collect();
        part.changes.blobs = rows.blobs;
        if part.changes.is_empty() { Ok(()) } else { self.commit(vec![part]).await }
    }

    /// Appends the events that follow the target's last one, under their original ids.
    async fn append(&mut self, partition: Partition, mut events: Vec<LoggedEvent>) -> StoreResult<()> {
        let last = self.store.last_event_before(partition, u64::MAX).await?;
        events.retain(|event| Some(event.id) > last);

        // A commit numbers its events consecutively, under the partition's epoch.
        for run in events.chunk_by(|one, next| next.id.epoch == one.id.epoch && next.id.number == one.id.number + 1) {
            let first = run[0].id;
            let head = self.heads[&partition];
            if head.epoch != first.epoch {
                self.store.set_epoch(self.node, head, first.epoch).await?;
                self.heads.insert(partition, Expected { epoch: first.epoch, seq: 0, ..head });
            }

            let mut part = Part { first_event: first.number, ..self.part(partition) };
            part.changes.events = run.iter().map(|logged| logged.event.clone()).collect();
            self.commit(vec![part]).await?;
        }
        Ok(())
    }

    /// Returns the partition's next part, without changes.
    fn part(&self, partition: Partition) -> Part {
        Part { expected: self.heads[&partition], time: TimestampMs(0), first_event: 1, changes: ChangeSet::default() }
    }

    async fn commit(&mut self, parts: Vec<Part>) -> StoreResult<()> {
        let batch = Batch { node: self.node, seq: self.batches, parts };
        for outcome in self.store.commit(&batch).await? {
            match outcome {
                PartOutcome::Applied => {}
                PartOutcome::Refused => return Err(overtaken()),
                PartOutcome::Failed(error) => return Err(error),
            }
        }

        self.batches += 1;
        for Part { expected, .. } in batch.parts {
            self.heads.insert(expected.partition, Expected { seq: expected.seq + 1, ..expected });
        }
        Ok(())
    }
}
