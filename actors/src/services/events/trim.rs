//! Trims the old end of the event logs, by age and by their total length.
//!
//! Each partition has one log. One call of `trim_log` is a *turn*, which removes a bounded number of entries. A log's
//! length follows from its ids, because the entries of an epoch are numbered without gaps. The length and the time of
//! the oldest entry stay in memory as an `Extent`, so a turn with nothing to remove does not call the store.
//!
//! Finding exactly the oldest entries would mean reading every log. Instead, a turn estimates a cutoff time by assuming
//! that the entries are spread evenly, and widens the estimate if it finds too few.
//!
//! In a cluster, each node trims its own logs by age. If there is a limit on the count, the owner of the system
//! partition trims all logs, because that needs their total.

use super::trimmer::{Extent, Trimmer};
use crate::engine::EngineHandle;
use futures::{StreamExt, TryStreamExt};
use leasehold_backend::{LoggedEvent, PAGE_MAX};
use leasehold_contract::EngineResult;
use leasehold_core::command::TrimLog;
use leasehold_core::event::EventId;
use leasehold_core::log::LogStart;
use leasehold_core::partition::Partition;
use leasehold_core::retention::Keep;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeSet;
use std::time::Duration;

const OP: &str = "trim_log";

/// The most entries that one turn removes.
const TURN_MAX: u64 = 4000;

/// The sizes of the pages that one turn reads of one log. They start small, because most logs have little to remove.
const PAGES: [u64; 3] = [64, 200, 736];

/// The logs whose first page is read at once. Under load each read waits behind a commit.
const READ_AHEAD: usize = 32;

/// The outcome of one turn of trimming.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogTrimmed {
    /// The number of entries removed.
    pub removed: u64,
    /// True if a limit may still be exceeded.
    pub more: bool,
    /// A partition whose log has a corrupt entry. Such a log is neither trimmed nor counted.
    pub damaged: Option<Partition>,
}

impl EngineHandle {
    /// Removes up to 4,000 log entries that exceed an age or, over all partitions, a count.
    pub async fn trim_log(&self, max_age_ms: Option<u64>, max_entries: Option<u64>) -> EngineResult<LogTrimmed> {
        if max_age_ms.or(max_entries).is_none() {
            return Ok(LogTrimmed { removed: 0, more: false, damaged: None });
        }
        let mut trimmer = self.log_trimmer.lock().await;
        let (partitions, max_entries) = self.logs_to_trim(&mut trimmer, max_entries).await;
        let now = self.env.time.now();
        let began = self.env.clock.monotonic();

        self.retry_damaged_logs(&mut trimmer, began).await?;
        let logs = self.measure_logs(&mut trimmer, &partitions, began).await?;

        // An entry is removed if it is too old, or if the logs are too long and it is among the oldest.
        let total: u64 = logs.iter().map(|(_, extent)| extent.count).sum();
        let excess = max_entries.map_or(0, |max| total.saturating_sub(max));
        let oldest = logs.first().map_or(now, |(_, extent)| extent.oldest_at);
        // `misses` counts the turns in a row whose cutoff was too early to remove the excess. Each doubles the
        // estimate. The limit on the shift only prevents an overflow.
        let widened_excess = excess.saturating_mul(1 << trimmer.misses.min(40));
        let count_cutoff = cutoff(oldest, now, widened_excess, total);
        let age_cutoff = max_age_ms.map(|age| now.minus(age));
        let is_due =
            move |at: TimestampMs, removed: u64| Some(at) <= age_cutoff || (removed < excess && at <= count_cutoff);

        // Read the first pages concurrently, but only about as many entries as the turn may remove.
        let mut asked = 0;
        let logs = futures::stream::iter(logs)
            .map(move |(partition, extent)| {
                let is_reached = asked < TURN_MAX && is_due(extent.oldest_at, asked);
                if is_reached {
                    asked += extent.count.min(PAGES[0]);
                }
                let page = self.log_page(partition, extent.removed_through, PAGES[0].min(extent.count));
                async move { (partition, extent, if is_reached { Some(page.await) } else { None }) }
            })
            .buffered(READ_AHEAD)
            .collect::<Vec<_>>()
            .await;

        // Walk each log from its oldest entry for as long as entries are due. The last of those is its new `start`.
        let mut removed = 0;
        let mut more = false;
        let mut trims = Vec::new();
        let mut is_miscounted = false;
        for (partition, mut extent, mut first_page) in logs {
            if is_miscounted {
                more = true;
                break;
            }

            let mut start = None::<LogStart>;
            for size in PAGES {
                if extent.count == 0 || removed == TURN_MAX || !is_due(extent.oldest_at, removed) {
                    break;
                }
                let page = match first_page.take() {
                    Some(page) => page,
                    None => self.log_page(partition, extent.removed_through, size.min(extent.count)).await,
                };
                let Some(page) = trimmer.unless_corrupt(partition, extent.removed_through, began, page)? else {
                    // This log is corrupt, but `excess` includes its entries. Stop here, or the other logs would lose
                    // too many. The next turn leaves it out of the total.
                    is_miscounted = true;
                    break;
                };
                if page.is_empty() {
                    extent.count = 0;
                }

                for LoggedEvent { id, event } in page {
                    extent.oldest_at = event.at;
                    if removed == TURN_MAX || !is_due(event.at, removed) {
                        break;
                    }
                    let removed_until = start.map_or(event.at, |start| start.removed_until.max(event.at));
                    start = Some(LogStart { removed_through: id, removed_until });
                    extent.removed_through = Some(id);
                    extent.count -= 1;
                    removed += 1;
                }
            }

            more |= extent.count > 0 && is_due(extent.oldest_at, removed);
            // The new extent is valid only once its trim has committed. Until then it is unknown.
            trimmer.extents.insert(partition, start.is_none().then_some(extent));
            if let Some(start) = start {
                trims.push(async move {
                    self.router.submit(TrimLog { partition, start }).await.map(|_| (partition, Some(extent)))
                });
            }
        }

        trimmer.extents.extend(futures::future::try_join_all(trims).await?);
        // A turn is a miss if it has removed all that lies before its cutoff, and the logs are still too long.
        trimmer.misses = if removed < excess { trimmer.misses + u32::from(!more) } else { 0 };
        Ok(LogTrimmed { removed, more: more || removed < excess, damaged: trimmer.damaged.keys().next().copied() })
    }

    /// Reads the corrupt logs again once their pause is over, and restores those that have become readable.
    async fn retry_damaged_logs(&self, trimmer: &mut Trimmer, began: Duration) -> EngineResult<()> {
        for (partition, (after, _)) in trimmer.damaged.clone().into_iter().filter(|(_, (_, at))| *at <= began) {
            let page = self.log_page(partition, after, PAGE_MAX as u64).await;
            if trimmer.unless_corrupt(partition, after, began, page)?.is_some() {
                trimmer.damaged.remove(&partition);
            }
        }
        Ok(())
    }

    /// Updates the extents of these partitions' logs. Returns those that have entries, oldest first.
    async fn measure_logs(
        &self,
        trimmer: &mut Trimmer,
        partitions: &BTreeSet<Partition>,
        began: Duration,
    ) -> EngineResult<Vec<(Partition, Extent)>> {
        let mut logs = Vec::new();
        for (partition, tip) in self.env.log.tips() {
            if partitions.contains(&partition) && !trimmer.damaged.contains_key(&partition) {
                // If this node was the partition's first owner, it knows without a read that the log began empty.
                let empty = tip.born.map(|(epoch, oldest_at)| Extent {
                    removed_through: None,
                    head: EventId { epoch, number: 0 },
                    count: 0,
                    oldest_at,
                });
                let known = trimmer.extents.get(&partition).copied().unwrap_or(empty);
                let extent = self.log_extent(partition, tip.head, known).await;
                let Some(extent) = trimmer.unless_corrupt(partition, None, began, extent)? else { continue };
                trimmer.extents.insert(partition, Some(extent));
                logs.extend((extent.count > 0).then_some((partition, extent)));
            }
        }

        logs.sort_by_key(|(_, extent)| extent.oldest_at);
        Ok(logs)
    }

    /// Returns the logs that this node trims, and the limit of their total length.
    async fn logs_to_trim(&self, trimmer: &mut Trimmer, max: Option<u64>) -> (BTreeSet<Partition>, Option<u64>) {
        let heads = self.env.log.own_heads();
        let all = self.router.routes().partitions();
        let own: BTreeSet<_> = heads.iter().map(|(partition, _)| *partition).collect();
        let swept_in = trimmer.sweeps_in.take();
        // Without a cluster, or without a limit on the count, each node trims its own logs.
        let Some(max) = max.filter(|_| self.env.cluster.is_some()) else { return (own, max) };

        // Only the owner of the system partition has an epoch for it, and trims all logs. Other nodes trim none.
        let epoch = heads.iter().find(|(partition, _)| *partition == Partition::SYSTEM).map(|(_, head)| head.epoch);
        if epoch.is_none() || epoch != swept_in {
            // Another node trims these logs, or may have since this node's last turn. So the cached extents are stale.
            trimmer.extents.extend(all.iter().map(|partition| (*partition, None)));
        }
        trimmer.sweeps_in = epoch;
        (if epoch.is_some() { crate::cluster::relay::ask_heads(self).await } else { BTreeSet::new() }, Some(max))
    }

    /// Counts the entries that a rule would remove, for a dry run. The flag is true if it stopped reading at
    /// `read_max`.
    pub(crate) async fn count_beyond(&self, keep: Keep, read_max: usize) -> EngineResult<(u64, bool)> {
        let extents = self.env.options.partitions.all().map(|partition| async move {
            let last = self.env.backend.last_event_before(partition, u64::MAX).await.map_err(self.store_failed(OP))?;
            let Some(head) = last else { return Ok(None) };
            self.log_extent(partition, head, None).await.map(|extent| Some((partition, extent)))
        });
        let extents = futures::stream::iter(extents.collect::<Vec<_>>()).buffered(READ_AHEAD);
        let logs: Vec<_> = extents.try_collect().await?;

        let total: u64 = logs.iter().flatten().map(|(_, extent)| extent.count).sum();
        let excess = keep.max_count.map_or(0, |max| total.saturating_sub(max));

        let age_cutoff = keep.max_age_ms.map(|age| self.env.time.now().minus(age));
        let mut old = 0;
        for (partition, extent) in logs.into_iter().flatten() {
            let mut after = extent.removed_through;
            let mut has_more = Some(extent.oldest_at) <= age_cutoff;
            while has_more && old < read_max {
                let page = self.log_page(partition, after, PAGE_MAX as u64).await?;
                let count = page.iter().take_while(|logged| Some(logged.event.at) <= age_cutoff).count();
                after = page.last().map(|last| last.id);
                has_more = count == PAGE_MAX;
                old += count;
            }
        }
        Ok((excess.max(old as u64), old >= read_max))
    }

    async fn log_page(
        &self,
        partition: Partition,
        after: Option<EventId>,
        size: u64,
    ) -> EngineResult<Vec<LoggedEvent>> {
        self.env.backend.read_events(partition, after, size as usize).await.map_err(self.store_failed(OP))
    }

    /// Brings an extent up to the head. It reads the store only if `known` is missing or from another epoch.
    async fn log_extent(&self, partition: Partition, head: EventId, known: Option<Extent>) -> EngineResult<Extent> {
        if let Some(known) = known.filter(|known| known.head.epoch == head.epoch) {
            return Ok(Extent { head, count: known.count + head.number - known.head.number, ..known });
        }

        let start = self.load_named::<LogStart>(OP, partition, LogStart::only_key()).await?;
        let removed_through = start.map(|start| start.removed_through);
        let mut extent = Extent { removed_through, head, count: 0, oldest_at: self.env.time.now() };
        let Some(first) = self.log_page(partition, removed_through, 1).await?.pop() else { return Ok(extent) };
        extent.oldest_at = first.event.at;

        // Go back one epoch at a time. The number of an epoch's last entry is that epoch's length.
        let mut last = Some(head);
        while let Some(id) = last.filter(|id| *id >= first.id) {
            if id.epoch == first.id.epoch {
                extent.count += id.number + 1 - first.id.number;
                break;
            }
            extent.count += id.number;
            last = self.env.backend.last_event_before(partition, id.epoch).await.map_err(self.store_failed(OP))?;
        }
        Ok(extent)
    }
}

/// Returns the time before which `share` of `total` entries lie if they are spread evenly.
fn cutoff(oldest: TimestampMs, now: TimestampMs, share: u64, total: u64) -> TimestampMs {
    if share >= total {
        return TimestampMs(i64::MAX);
    }
    oldest.plus((u128::from(now.since(oldest)) * u128::from(share) / u128::from(total)) as u64)
}
