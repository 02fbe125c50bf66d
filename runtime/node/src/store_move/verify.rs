//! Reads the source of a move again, and compares each record, blob and event with what the target returns.

use super::scan::{self, Counts, Page, Sink};
use super::{Move, Progress, Report};
use leasehold_backend::transfer::Transfer;
use leasehold_backend::{Replication, StoreError, StoreResult};
use leasehold_core::partition::Partition;
use leasehold_core::record::Record;
use std::fmt::Debug;

pub(super) async fn run(job: &Move<'_>, report: Report<'_>) -> StoreResult<Counts> {
    wait_for_replicas(job).await?;
    scan::run(job.source, job.config, &mut Verifier(job.target), &mut |counts| report(Progress::Verifying(counts)))
        .await
}

/// A shard that failed over with a partial copy would lose records that no node has seen, so none would report it.
async fn wait_for_replicas(job: &Move<'_>) -> StoreResult<()> {
    let waits = job.config.all().map(|partition| job.target.wait_for_replicas(partition));
    for replication in futures::future::try_join_all(waits).await? {
        if let Replication::Unconfirmed(reason) = replication {
            return Err(StoreError::refused(format!("{reason}, so a failover could lose the copy. Fix that first.")));
        }
    }
    Ok(())
}

struct Verifier<'a>(&'a dyn Transfer);

impl Sink for Verifier<'_> {
    async fn accept(&mut self, partition: Partition, page: Page) -> StoreResult<()> {
        match page {
            Page::Records(records, _) => {
                let keys: Vec<_> = records.iter().map(Record::key).collect();
                compare(partition, &keys, &records, self.0.load(partition, &keys, &[]).await?.records)
            }
            Page::Blobs(blobs) => {
                let (keys, blobs): (Vec<_>, Vec<_>) = blobs.into_iter().unzip();
                compare(partition, &keys, &blobs, self.0.load(partition, &[], &keys).await?.blobs)
            }
            Page::Events(events, after) => {
                let ids: Vec<_> = events.iter().map(|event| event.id).collect();
                let copies = self.0.read_events(partition, after, events.len()).await?;
                compare(partition, &ids, &events, copies.into_iter().map(Some))
            }
        }
    }
}

fn compare<T: PartialEq>(
    partition: Partition,
    keys: &[impl Debug],
    originals: &[T],
    copies: impl IntoIterator<Item = Option<T>>,
) -> StoreResult<()> {
    let mut copies = copies.into_iter();
    for (key, original) in keys.iter().zip(originals) {
        if copies.next().flatten().as_ref() != Some(original) {
            return Err(StoreError::refused(format!(
                "The copy differs from the source at {key:?} in partition {partition}. Check that the target loses \
                 no writes, and that nothing else writes to either store."
            )));
        }
    }
    Ok(())
}
