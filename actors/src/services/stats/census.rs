//! Runs the *census*, which scans the stored executions to give the in-memory counts their starting values.
//!
//! Only a partition that had an owner before needs it. This duty reads pages, and the partition's actor adds them to
//! the [`Inventory`] in its `Tally`, which holds its in-memory counts. During a read, the inventory notes concurrent
//! changes, which override the page. The *edge* is the position up to which a partition has been counted. There are two
//! ways to walk:
//!
//! * **By time.** A partition may have stored counts of the executions that finished before a certain time, so those
//!   need not be read. All such partitions are walked together, through the store's two lists that are ordered by time:
//!   first the executions that finished later (the *ends*), and then the open ones. A first walk skips the ends after
//!   this node took the partition, because the inventory has counted those as they happened.
//! * **By id.** Any other partition is read completely. Counts that would need over 1,000 entries are not stored.
//!
//! The full census runs only once somebody wants the counts, for example with a metrics scrape. Until then, only the
//! ends are walked, once, so that their counts can be stored. `is_wanted` tells these two cases apart.
//!
//! An execution that is deleted by hand stays in the stored counts.

use crate::engine::EngineHandle;
use crate::env::store_error::engine_error;
use crate::shared::meters::{CensusCursor, Inventory, SharedTally};
use crate::write::messages::PartitionMsg;
use futures::future::{BoxFuture, join_all};
use leasehold_backend::{StoreResult, newest_place};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Record, RecordKey};
use leasehold_core::retention::EndedCounts;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use uuid::Uuid;

/// The executions of one read.
const PAGE: usize = 500;

/// The number of executions that are read between two pauses.
const BURST: usize = 2000;

/// On a busy node, a pause is this many times as long as the reads before it, so the census uses 5 % of the time.
const PAUSE_FACTOR: u32 = 19;

/// The longest pause, and the pause before a failed read is repeated.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The most ends that are read while nobody wants the counts.
const UNASKED_MAX: u64 = 100_000;

/// The work since the last pause.
#[derive(Default)]
struct Pace {
    /// The number of executions read.
    read: usize,
    /// The time spent on reading and counting them.
    took: Duration,
    /// The node's commits before the last pause.
    commits: u64,
}

type Page = Vec<Arc<Execution>>;
type Tallies = BTreeMap<Partition, SharedTally>;

struct Census {
    engine: EngineHandle,
    pace: Pace,
}

/// Runs the census each time that it is requested, and repeats it after a retryable failure.
pub(crate) fn duty(engine: EngineHandle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let env = engine.env.clone();
        let mut census = Census { engine, pace: Pace::default() };
        let mut failure = None;
        let mut warned = false;
        loop {
            if failure.as_ref().is_some_and(EngineError::is_retryable) {
                env.clock.sleep(PAUSE_MAX).await;
            } else {
                env.meters.census.notified().await;
            }
            failure = census.count_all().await.err();
            if let Some(error) = failure.as_ref().filter(|error| !warned && !error.is_retryable()) {
                tracing::warn!(%error, "executions cannot be counted; stats and gauges will be too low");
                warned = true;
            }
        }
    })
}

/// Prepares a partition for a walk by time, and returns its stored counts.
///
/// Returns `None` if it must be walked by id, because it has no stored counts or another walk has begun.
fn resume(tally: &SharedTally, is_wanted: bool) -> Option<Arc<EndedCounts>> {
    let mut tally = tally.lock();
    let stored = tally.history.clone().or_else(|| (!is_wanted).then(Arc::default))?;
    if !tally.inventory.has_resumed(&stored) {
        tally.inventory.abandon_page();
        if tally.inventory.edge != CensusCursor::Start {
            return None;
        }
        tally.inventory = Inventory::resume(&stored, None);
    }
    tally.inventory.begin_page();
    Some(stored)
}

impl Census {
    /// Counts the loaded partitions by time where possible, and the rest by id.
    async fn count_all(&mut self) -> EngineResult<()> {
        let mut tallies = self.engine.env.meters.tallies();
        let mut outcome = Ok(());
        let is_wanted = self.engine.env.meters.is_wanted();
        tallies.retain(|_, tally| {
            let tally = tally.lock();
            tally.is_loaded && (is_wanted || !tally.is_tried)
        });

        let walked = self.walk_by_time(&tallies, is_wanted).await;
        // A walk that has not finished is abandoned. If nobody wants the counts, a walk that has seen all ends is
        // complete for its purpose, and keeps its progress.
        for mut tally in tallies.values().map(|tally| tally.lock()) {
            tally.is_tried |= !walked.as_ref().is_err_and(EngineError::is_retryable);
            if is_wanted || !tally.inventory.knows_ends() {
                tally.inventory.abandon_page();
            }
        }

        match walked {
            _ if !is_wanted => return walked,
            Err(error) if error.is_retryable() => return Err(error),
            // A damaged record then stops only the count of its own partition.
            Err(error) => tracing::debug!(%error, "falling back to counting each partition separately"),
            Ok(()) => {}
        }

        // This does nothing for a partition whose counts are already exact.
        for (partition, tally) in tallies {
            if let Err(error) = self.walk_by_id(partition, &tally).await {
                tally.lock().inventory.abandon_page();
                outcome = Err(error);
            }
        }
        outcome
    }

    /// Walks the partitions that have stored counts.
    ///
    /// The store's lists also contain the other partitions' executions. The walk gives up once it has read as many of
    /// those as the stored counts would save.
    async fn walk_by_time(&mut self, tallies: &Tallies, is_wanted: bool) -> EngineResult<()> {
        let env = self.engine.env.clone();
        // The stored counts list the executions with a failed undo (`unreversed`) by id. Those are loaded and counted
        // first.
        let mut walking = Tallies::new();
        let mut unreversed = Page::new();
        let mut times = Vec::new();
        let mut saved = 0;
        for (partition, tally) in tallies {
            let Some(stored) = resume(tally, is_wanted) else { continue };
            let labelled = env.meters.namespaces.get().map_or(&[][..], Vec::as_slice);
            env.meters.totals().expect(stored.series.keys().map(|(lane, kind, space)| (lane, kind, space)), labelled);
            let keys: Vec<_> = stored.unreversed.iter().map(|id| RecordKey::Execution(id.uuid())).collect();
            if !keys.is_empty() {
                let records = self.engine.read("census", *partition, &keys).await?;
                unreversed.extend(records.iter().flatten().filter_map(Record::as_execution).cloned());
            }
            // `saved` is the number of executions that the stored counts spare this walk from reading.
            saved += stored.counts.values().sum::<u64>();
            times.push(stored.until);
            walking.insert(*partition, tally.clone());
        }
        let Some(oldest) = times.into_iter().min() else { return Ok(()) };
        self.count(&walking, unreversed, CensusCursor::Unreversed).await?;

        // If every inventory has counted the ends since its takeover, skip those.
        let live_after: Option<Vec<_>> = walking.values().map(|tally| tally.lock().inventory.live_after).collect();
        let mut edge = live_after.into_iter().flatten().max().map_or(CensusCursor::Unreversed, |time| {
            CensusCursor::Ended(Reverse((time.plus(1), ExecutionId::from_parts(0, Uuid::nil()))))
        });
        // `allowance` is the number of executions that the walk may still read before it gives up. If the counts are
        // wanted, only those of other partitions use it up. Otherwise every execution does.
        let (goal, mut allowance) =
            if is_wanted { (CensusCursor::End, saved) } else { (CensusCursor::AllEnded, UNASKED_MAX) };

        while edge != goal && allowance > 0 && is_wanted == env.meters.is_wanted() {
            let has_ended = edge < CensusCursor::AllEnded;
            let before = if let CensusCursor::Ended(at) | CensusCursor::Open(at) = edge { Some(at.0) } else { None };
            let page = self.read(&walking, env.backend.list_newest(has_ended, before, PAGE)).await?;
            // A full page moves the edge to its last entry. A short page ends its list, and the list of ends also stops
            // at the earliest time up to which counts are stored.
            edge = match page.get(PAGE - 1).map(|last| newest_place(last)) {
                Some(last) if has_ended && last.0 > oldest => CensusCursor::Ended(Reverse(last)),
                _ if has_ended => CensusCursor::AllEnded,
                Some(last) => CensusCursor::Open(Reverse(last)),
                None => CensusCursor::End,
            };

            let wasted = page.iter().filter(|one| !is_wanted || !walking.contains_key(&one.id.home())).count();
            allowance = allowance.saturating_sub(wasted as u64);
            self.count(&walking, page, edge).await?;
        }
        Ok(())
    }

    /// Reads all executions of one partition, until its counts are exact.
    async fn walk_by_id(&mut self, partition: Partition, tally: &SharedTally) -> EngineResult<()> {
        let env = self.engine.env.clone();
        let walking = Tallies::from([(partition, tally.clone())]);
        let mut previous_edge = None;
        while !tally.lock().inventory.is_exact() {
            let handle = self.engine.router.handle(partition)?;
            let edge = tally.lock().inventory.edge;
            if previous_edge.replace(edge) == Some(edge) {
                // The edge has not moved, so a new actor with its own tally has taken over the partition.
                return Err(handle.unavailable());
            }
            let after = if let CensusCursor::Id(id) = edge { Some(id) } else { None };
            let page = self.read(&walking, env.backend.list_executions(partition, after, PAGE)).await?;
            let edge = page.get(PAGE - 1).map_or(CensusCursor::End, |last| CensusCursor::Id(last.id.uuid()));
            self.count(&walking, page, edge).await?;
        }
        Ok(())
    }

    /// Reads a page, while the inventories note their changes.
    async fn read(&mut self, walking: &Tallies, page: BoxFuture<'_, StoreResult<Page>>) -> EngineResult<Page> {
        let env = &self.engine.env;
        for tally in walking.values() {
            tally.lock().inventory.begin_page();
        }
        let begun = env.clock.monotonic();
        let page = env.read_order.partition_scans.run(page).await;
        self.pace.took += env.clock.monotonic().saturating_sub(begun);
        page.map_err(|error| engine_error("census", self.engine.tag(), error))
    }

    /// Sends each partition its executions from a page, with the new edge. May pause after every `BURST` executions.
    async fn count(&mut self, walking: &Tallies, page: Page, edge: CensusCursor) -> EngineResult<()> {
        let env = &self.engine.env;
        let pace = &mut self.pace;
        let begun = env.clock.monotonic();
        let mut shares = BTreeMap::<_, Page>::new();
        pace.read += page.len();
        // Create the metric series at 0, because Prometheus's `increase` misses the first sample.
        let labelled = env.meters.namespaces.get().map_or(&[][..], Vec::as_slice);
        env.meters
            .totals()
            .expect(page.iter().map(|one| (&one.lane_id, &one.spec.kind, &one.spec.namespace)), labelled);
        for execution in page {
            shares.entry(execution.id.home()).or_default().push(execution);
        }

        let mut answers = Vec::new();
        for partition in walking.keys() {
            let handle = self.engine.router.handle(*partition);
            let (port, counted) = oneshot::channel();
            let message = PartitionMsg::Census { page: shares.remove(partition).unwrap_or_default(), edge, port };
            answers.push(async move {
                let handle = handle?;
                handle.send(message)?;
                counted.await.map_err(|_| handle.unavailable())
            });
        }
        // Every answer is awaited, so that no page of this walk reaches an inventory during the next one.
        let counted = join_all(answers).await;
        if edge == CensusCursor::End {
            env.meters.progress.notify_waiters();
        }

        // Pause only if the node has committed other work since the last check, so that an idle node counts quickly.
        pace.took += env.clock.monotonic().saturating_sub(begun);
        if pace.read >= BURST {
            let commits = env.meters.totals().commit_rows.count();
            let before = std::mem::replace(pace, Pace { commits, ..Pace::default() });
            if commits != before.commits && !before.took.is_zero() {
                env.clock.sleep(PAUSE_MAX.min(before.took * PAUSE_FACTOR)).await;
            }
        }
        counted.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::shared::meters::{CensusCursor, Inventory};
    use crate::tests::fixture::{claimed, created};
    use std::collections::BTreeMap;

    #[test]
    fn a_change_or_a_removal_during_the_read_overrules_the_page() {
        for (new, expected) in [(Some(claimed()), Some((0, 1))), (None, None)] {
            let mut inventory = Inventory::new(false);
            let mut depths = BTreeMap::new();
            inventory.begin_page();
            inventory.change(Some(&created()), new.as_ref());
            inventory.finish_page(vec![created()], CensusCursor::End, BTreeMap::new());
            inventory.add_to(&mut depths, None);
            assert_eq!(depths.get("mail").map(|depth| (depth.runnable, depth.leased)), expected);
        }
    }
}
