//! Verifies the copy when data is moved from one store (the source) to another (the target).
//!
//! It reads the source again in chunks, and compares each record, blob and event with what the target returns.

use super::chunk::{Chunk, Counts};
use super::{Move, Progress, Report, scan};
use leasehold_backend::transfer::Transfer;
use leasehold_backend::{LoggedEvent, PAGE_MAX, StoreError, StoreResult};
use leasehold_core::event::EventId;
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;
use std::fmt::Debug;

pub(super) async fn run(job: &Move<'_>, report: Report<'_>) -> StoreResult<Counts> {
    let mut verifier = Verifier { target: job.target, last_events: BTreeMap::new() };
    let verify = async |chunk| verifier.verify(chunk).await;
    scan::run(job.source, job.config, verify, &mut |counts| report(Progress::Verifying(counts))).await
}

struct Verifier<'a> {
    target: &'a dyn Transfer,
    /// The last event of each partition that was compared.
    last_events: BTreeMap<Partition, EventId>,
}

impl Verifier<'_> {
    async fn verify(&mut self, chunk: Chunk) -> StoreResult<()> {
        let mut stored = chunk.load_from(self.target).await?;
        for (partition, rows) in chunk.partitions {
            let copies = stored.remove(&partition).unwrap_or_default();
            compare(partition, &rows.records, &copies.records)?;
            compare(partition, &rows.blobs, &copies.blobs)?;
            for events in rows.events.chunks(PAGE_MAX) {
                self.compare_events(partition, events).await?;
            }
        }
        Ok(())
    }

    async fn compare_events(&mut self, partition: Partition, events: &[LoggedEvent]) -> StoreResult<()> {
        let after = self.last_events.get(&partition).copied();
        let copies = self.target.read_events(partition, after, events.len()).await?;
        if let Some((_, event)) = events.iter().enumerate().find(|(at, event)| copies.get(*at) != Some(event)) {
            return Err(difference(partition, &event.id));
        }

        self.last_events.extend(events.last().map(|last| (partition, last.id)));
        Ok(())
    }
}

fn compare<K: Ord + Debug, V: PartialEq>(
    partition: Partition,
    originals: &BTreeMap<K, V>,
    copies: &BTreeMap<K, V>,
) -> StoreResult<()> {
    let differing = originals.iter().find(|(key, original)| copies.get(key) != Some(original));
    differing.map_or(Ok(()), |(key, _)| Err(difference(partition, key)))
}

fn difference(partition: Partition, key: &dyn Debug) -> StoreError {
    StoreError::refused(format!(
        "The copy differs from the source at {key:?} in partition {partition}. Check that the target loses no \
         writes, and that nothing else writes to either store."
    ))
}
