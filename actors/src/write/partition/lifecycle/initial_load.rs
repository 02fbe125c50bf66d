//! Reads the state that a partition needs before it can serve: leases, each [group](leasehold_backend::ReadyGroup) of
//! ready executions, first timers, intents and unfinished flows.
//!
//! Some stores support *joint reads*, which cover many partitions in one round trip. The loading partitions then share
//! one call for their epochs and one for their first pages, which shortens the start of a node. The remaining pages of
//! all lists are read concurrently, under the node's limit on scans. Pages are kept when another read fails. That is
//! safe, because nothing writes to a partition between its new epoch and the end of its load.
//!
//! [`KEPT`] names the kinds of record that are listed besides executions, and how many of each are read.

use super::phase::TAKEN_BY_ANOTHER;
use crate::env::Env;
use crate::env::store_error::is_transient;
use crate::reads::joint;
use crate::write::messages::Recovered;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use leasehold_backend::{DueEntry, HeadLimits, PAGE_MAX, ReadyGroup, StoreError, StoreResult, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionFamily};
use leasehold_core::record::{Execution, LaneShares, Record, RecordKind};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// The length of a page of records in a joint read.
const JOINT_PAGE: usize = 256;

/// A count that means "read the whole list".
const ALL: usize = usize::MAX;

/// The feature that needs a kind of record. It determines which partitions read that kind.
#[derive(Clone, Copy)]
enum Purpose {
    /// Intents and stored timers, which any partition can have.
    Outbound,
    /// The alarms of budgets and quota policies.
    Limits,
    /// Changes to flows that are not finished.
    Flows,
    /// The list of bulk operations.
    Jobs,
    /// The fairness settings of lanes.
    Lanes,
    /// The counts of ended executions.
    History,
}

/// The kinds of records in an initial load, with the number of each to read.
const KEPT: [(RecordKind, usize, Purpose); 9] = [
    (RecordKind::Intent, ALL, Purpose::Outbound),
    (RecordKind::Timer, 1, Purpose::Outbound),
    (RecordKind::LimitAlarm, 1, Purpose::Limits),
    (RecordKind::Continuation, ALL, Purpose::Flows),
    (RecordKind::PendingCancels, ALL, Purpose::Flows),
    (RecordKind::Build, ALL, Purpose::Flows),
    (RecordKind::BulkRoll, 1, Purpose::Jobs),
    (RecordKind::LaneShares, ALL, Purpose::Lanes),
    (RecordKind::EndedCounts, 1, Purpose::History),
];

impl Purpose {
    /// Returns true if this partition can have such records.
    fn is_in(self, partition: Partition) -> bool {
        match self {
            Self::Outbound => true,
            Self::Limits => matches!(partition.family, PartitionFamily::Budget | PartitionFamily::Quota),
            Self::Flows | Self::Lanes | Self::History => partition.holds_executions(),
            Self::Jobs => partition == Partition::SYSTEM,
        }
    }
}

/// The part of an index that has been read.
struct List<T> {
    entries: Vec<T>,
    /// The number of further entries that the load needs, if they exist.
    wanted: usize,
}

impl<T: Send> List<T> {
    fn new(is_needed: bool, wanted: usize) -> Self {
        Self { entries: Vec::new(), wanted: if is_needed { wanted } else { 0 } }
    }

    /// Appends a page. A page shorter than `asked` is the end of the index.
    fn add(&mut self, page: Vec<T>, asked: usize) {
        self.wanted = if page.len() < asked { 0 } else { self.wanted.saturating_sub(page.len()) };
        self.entries.extend(page);
    }

    /// Reads the remaining pages. `scan` gets the last entry and the length of the page.
    fn complete<'a, F: Future<Output = StoreResult<Vec<T>>> + Send>(
        &'a mut self,
        scan: impl Fn(Option<&T>, usize) -> F + Send + 'a,
    ) -> BoxFuture<'a, StoreResult<()>> {
        async move {
            while self.wanted > 0 {
                let asked = self.wanted.min(PAGE_MAX);
                let page = scan(self.entries.last(), asked);
                self.add(page.await?, asked);
            }
            Ok(())
        }
        .boxed()
    }
}

/// The progress of one load.
pub(crate) struct InitialLoad {
    partition: Partition,
    /// The node and nonce under which to take a new epoch. `None` if no new epoch is needed any more.
    taker: Option<(NodeId, u64)>,
    /// The new epoch, once this load has taken one.
    taken: Option<Taken>,
    /// True when nothing is stored.
    empty: bool,
    /// True until the joint read has succeeded or failed permanently.
    try_joint_read: bool,
    /// The claimed executions.
    active: List<Arc<Execution>>,
    groups: List<ReadyGroup>,
    /// The first timers of executions.
    due: List<DueEntry>,
    /// One list for each entry of [`KEPT`].
    kept: [List<Record>; KEPT.len()],
}

impl InitialLoad {
    /// Plans a load that reads up to `due` timers.
    pub(crate) fn new(partition: Partition, taker: Option<(NodeId, u64)>, empty: bool, due: usize) -> Self {
        let has_executions = !empty && partition.holds_executions();
        Self {
            partition,
            taker,
            taken: None,
            empty,
            try_joint_read: !empty,
            active: List::new(has_executions, ALL),
            groups: List::new(has_executions, ALL),
            due: List::new(has_executions, due),
            kept: KEPT.map(|(_, wanted, purpose)| List::new(!empty && purpose.is_in(partition), wanted)),
        }
    }

    /// Reads the missing parts. After a failure, the next call resumes where this one stopped.
    ///
    /// Cancelling `prioritise` stops nothing. It moves this load ahead of others, because a caller is waiting.
    pub(crate) async fn read(&mut self, env: &Env, prioritise: &CancellationToken) -> StoreResult<()> {
        if env.backend.joint_reads().is_some() {
            self.read_jointly(env, prioritise).await?;
        }

        // The joint calls may have done everything.
        let wanted = [self.active.wanted, self.groups.wanted, self.due.wanted];
        if self.taker.is_none() && wanted == [0; 3] && self.kept.iter().all(|list| list.wanted == 0) {
            return Ok(());
        }

        // Do the rest for this partition alone.
        let alone = async {
            if let Some(taker) = self.taker {
                // A `Joint` runs its call in the node's tasks. Use one even for this single partition, so that the
                // write is not cancelled if the actor stops.
                let own = joint::Joint::default();
                let call = |partitions| take(env, taker, partitions);
                self.record_epoch(own.ask(&env.tasks, &(), self.partition, prioritise, call).await?)?;
            }
            self.complete(env).await
        };
        env.read_order.partition_scans.run_with_priority(prioritise.cancelled(), alone).await
    }

    /// Stores the new epoch. `None` means that another node owns the partition, which fails the load.
    fn record_epoch(&mut self, taken: Option<Taken>) -> StoreResult<()> {
        self.taken = Some(taken.ok_or_else(|| StoreError::refused(TAKEN_BY_ANOTHER))?);
        self.taker = None;
        Ok(())
    }

    /// Takes the epoch and reads the first pages, in calls that are shared with other loading partitions.
    async fn read_jointly(&mut self, env: &Env, prioritise: &CancellationToken) -> StoreResult<()> {
        let order = &env.read_order;
        if let Some(taker) = self.taker {
            let taken = order
                .joint_takes
                .ask(&env.tasks, &taker, self.partition, prioritise, |all| take(env, taker, all))
                .await?;
            self.record_epoch(taken)?;
        }
        if !self.try_joint_read {
            return Ok(());
        }

        let mut limits = HeadLimits::default();
        limits.active = JOINT_PAGE;
        limits.groups = PAGE_MAX;
        limits.due = env.options.due_window.clamp(1, PAGE_MAX);
        limits.kept = KEPT.map(|(kind, wanted, _)| (kind, wanted.min(JOINT_PAGE))).to_vec();
        let read = |all: Vec<Partition>| {
            let store = env.backend.clone();
            let limits = limits.clone();
            async move { joint::reads_of(&*store).read_heads(&all, &limits).await }.boxed()
        };

        match order.joint_initial_loads.ask(&env.tasks, &(), self.partition, prioritise, read).await {
            Ok(pages) => {
                self.active.add(pages.active, limits.active);
                self.groups.add(pages.groups, limits.groups);
                self.due.add(pages.due, limits.due);
                for ((list, page), (_, asked)) in self.kept.iter_mut().zip(pages.kept).zip(&limits.kept) {
                    list.add(page, *asked);
                }
            }
            Err(error) if is_transient(&error) => return Err(error),
            // Another partition in the joint read may have caused the error.
            Err(error) => {
                tracing::debug!(
                    partition = %self.partition,
                    %error,
                    "a batched read failed; reading the partition separately"
                );
            }
        }
        self.try_joint_read = false;
        Ok(())
    }

    /// Reads the remaining pages of all lists concurrently.
    async fn complete(&mut self, env: &Env) -> StoreResult<()> {
        let partition = self.partition;
        let mut lists = Vec::new();
        for (list, (kind, ..)) in self.kept.iter_mut().zip(KEPT) {
            lists.push(list.complete(move |last, asked| {
                let after = last.map(Record::key);
                async move { env.backend.scan_kept(partition, kind.into(), after.as_ref(), asked).await }
            }));
        }
        lists.extend([
            self.active.complete(move |last, asked| {
                let after = last.map(|one| one.id.uuid());
                env.backend.scan_active(partition, after, asked)
            }),
            self.groups.complete(move |last, asked| {
                let after = last.cloned();
                async move { env.backend.ready_groups(partition, after.as_ref(), asked).await }
            }),
            self.due.complete(move |last, asked| {
                env.backend.scan_due(partition, last.map(|one| (one.due_at, one.execution)), asked)
            }),
        ]);
        join_all(lists).await.into_iter().collect()
    }

    /// Converts a completed load into the result of recovery.
    pub(crate) fn finish(self, env: &Env) -> Recovered {
        let mut outbound = Vec::new();
        let mut flows_left = Vec::new();
        let mut shares = Vec::new();
        let mut ended = None;
        for (list, (.., purpose)) in self.kept.into_iter().zip(KEPT) {
            match purpose {
                Purpose::Outbound | Purpose::Limits => outbound.extend(list.entries),
                Purpose::Flows => flows_left.extend(list.entries),
                Purpose::Lanes => shares.extend(list.entries.iter().filter_map(Record::named::<LaneShares>)),
                Purpose::History => ended = list.entries.first().and_then(Record::named),
                Purpose::Jobs => env.bulk_jobs.wake_if_open(list.entries.iter()),
            }
        }

        let active = self.active.entries;
        let groups = self.groups.entries;
        let due = self.due.entries;
        Recovered { outbound, taken: self.taken, active, groups, due, flows_left, shares, ended, empty: self.empty }
    }
}

/// Takes new epochs. Returns one entry for each partition, which is empty if it has another owner.
fn take(
    env: &Env,
    (node, nonce): (NodeId, u64),
    partitions: Vec<Partition>,
) -> BoxFuture<'static, StoreResult<Vec<Option<Taken>>>> {
    // The new epoch is at least the current time in milliseconds.
    let floor = u64::try_from(env.time.now().0).unwrap_or(0);
    // A partition can appear twice: once for a stopped actor and once for its replacement.
    let mut distinct = partitions.clone();
    distinct.sort_unstable();
    distinct.dedup();

    let store = env.backend.clone();
    Box::pin(async move {
        let taken = store.take_partitions(node, nonce, &distinct, floor).await?;
        Ok(partitions.iter().map(|partition| taken.iter().find(|one| one.partition == *partition).copied()).collect())
    })
}
