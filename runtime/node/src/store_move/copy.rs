//! Copies the source of a [store move](super) into the target, and skips the rows that the target already has.
//!
//! It writes through ordinary commits, so that the target builds its own indexes. A commit has one [`Part`] for each
//! partition that it changes.
//!
//! An event's id consists of an epoch and a number, and the epoch is that of the commit which writes the event. To keep
//! the ids, the copy sets each partition of the target to the old epoch of the events that it writes next.

use super::chunk::{Chunk, Rows};
use super::{Move, Progress, Report, nonce, overtaken, register_alone, scan, take_all};
use leasehold_backend::transfer::Transfer;
use leasehold_backend::{Batch, Expected, LoggedEvent, Part, PartOutcome, Setting, StoreResult, Taken};
use leasehold_core::decision::{BlobWrite, Change, ChangeSet};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::mem::take;

/// Copies the store. `source` has the epoch and the time of each of its partitions.
pub(super) async fn run(job: &Move<'_>, node: NodeId, source: &[Taken], report: Report<'_>) -> StoreResult<()> {
    // Take all partitions of the target, which fences off an earlier run of the move.
    let epoch_floor = source.iter().map(|taken| taken.epoch).max().unwrap_or_default();
    register_alone(job.target, node).await?;
    let mut writer = Writer { store: job.target, node, batches: 0, heads: BTreeMap::new() };
    writer.note_taken(&take_all(job.target, job.config, node, epoch_floor).await?);

    // Copy the rows.
    let write = async |chunk| writer.write(chunk).await;
    scan::run(job.source, job.config, write, &mut |counts| report(Progress::Copying(counts))).await?;

    // The events were written under their old epochs. Epochs and partition times must continue from the source's.
    writer.note_taken(&take_all(job.target, job.config, node, epoch_floor).await?);
    let parts = source.iter().map(|taken| Part { time: taken.time, ..writer.part(taken.partition) }).collect();
    writer.commit(parts).await?;

    // Copy the cluster's settings, and then mark this run's node as dead.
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
        // Incidents describe the source's servers. One kind, a workflow that a failover has left waiting, stops the
        // move before it begins.
        Setting::Incidents => false,
    })
}

/// Commits chunks to the target.
struct Writer<'a> {
    store: &'a dyn Transfer,
    node: NodeId,
    /// The number of commits so far.
    batches: u64,
    /// The epoch, owner and commit count that the store must find in each partition to accept the next commit.
    heads: BTreeMap<Partition, Expected>,
}

impl Writer<'_> {
    /// Records the new epochs of partitions that were just taken. Their commits count from 0 again.
    fn note_taken(&mut self, taken: &[Taken]) {
        for &Taken { partition, epoch, .. } in taken {
            self.heads.insert(partition, Expected { partition, epoch, nonce: nonce(self.node), seq: 0 });
        }
    }

    /// Writes a chunk. A commit has one epoch for each partition, so events of several epochs need several commits.
    async fn write(&mut self, chunk: Chunk) -> StoreResult<()> {
        let mut missing = self.missing(chunk).await?;
        loop {
            missing.retain(|_, rows| !(rows.records.is_empty() && rows.blobs.is_empty() && rows.events.is_empty()));
            if missing.is_empty() {
                return Ok(());
            }

            self.set_epochs(&missing).await?;
            let parts = missing.iter_mut().map(|(partition, rows)| self.take_part(*partition, rows)).collect();
            self.commit(parts).await?;
        }
    }

    /// Returns the rows that the target lacks.
    async fn missing(&self, mut chunk: Chunk) -> StoreResult<BTreeMap<Partition, Rows>> {
        let stored = chunk.load_from(self.store).await?;
        for (partition, rows) in &mut chunk.partitions {
            if let Some(stored) = stored.get(partition) {
                rows.records.retain(|key, _| !stored.records.contains_key(key));
                rows.blobs.retain(|key, _| !stored.blobs.contains_key(key));
            }
            if !rows.events.is_empty() {
                let last = self.store.last_event_before(*partition, u64::MAX).await?;
                rows.events.retain(|event| Some(event.id) > last);
            }
        }
        Ok(chunk.partitions)
    }

    /// Gives each partition the epoch of its next event, so that the event keeps its id.
    async fn set_epochs(&mut self, missing: &BTreeMap<Partition, Rows>) -> StoreResult<()> {
        let epochs: Vec<_> = missing
            .iter()
            .filter_map(|(partition, rows)| Some((self.heads[partition], rows.events.first()?.id.epoch)))
            .filter(|(head, epoch)| head.epoch != *epoch)
            .collect();
        if epochs.is_empty() {
            return Ok(());
        }

        self.store.set_epochs(self.node, &epochs).await?;
        for (head, epoch) in epochs {
            self.heads.insert(head.partition, Expected { epoch, seq: 0, ..head });
        }
        Ok(())
    }

    /// Moves all records and blobs into a part, with the leading events whose ids are consecutive.
    fn take_part(&self, partition: Partition, rows: &mut Rows) -> Part {
        let mut part = self.part(partition);
        let create = |(key, record)| Change { key, old: None, new: Some(record) };
        part.changes.changes = take(&mut rows.records).into_iter().map(create).collect();
        let put = |(key, bytes)| BlobWrite { key, bytes: Some(bytes) };
        part.changes.blobs = take(&mut rows.blobs).into_iter().map(put).collect();

        if let Some(length) = rows.events.chunk_by(are_consecutive).next().map(<[_]>::len) {
            part.first_event = rows.events[0].id.number;
            part.changes.events = rows.events.drain(..length).map(|logged| logged.event).collect();
        }
        part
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

const fn are_consecutive(one: &LoggedEvent, next: &LoggedEvent) -> bool {
    next.id.epoch == one.id.epoch && next.id.number == one.id.number + 1
}
