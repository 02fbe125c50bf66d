//! Hands the slots with staged changes to the committers of a node.
//!
//! Each partition stages its changes in a buffer, its [`Slot`](crate::write::slot::Slot), which is unrelated to a
//! worker's slots. A committer writes the slots of many partitions to the store as one batch. Sharing a batch saves
//! round trips and disk flushes.
//!
//! A partition announces its slot once that contains changes. The slot goes to the lowest-numbered idle committer that
//! the store allows for its partition, so concurrent changes share a batch. That committer leaves part of a large batch
//! to the other idle ones. A slot is not tied to one committer, but a partition has at most one commit in flight.
//!
//! Under load, many committers would each take a few rows, and the fixed cost of a commit would dominate. So the number
//! of *large* batches in flight is limited to one more than the engine has threads. Changes collect in the meantime.

use crate::write::slot::Slot;
use leasehold_core::error::EngineError;
use leasehold_core::partition::Partition;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::{CancellationToken, DropGuard};

/// The minimum number of rows per committer when a large batch is split.
const SHARE_ROWS_MIN: usize = 256;

/// A batch with at least this many rows counts toward the limit on large batches in flight.
const LARGE_ROWS: usize = 64;

/// The outcome of a partition's commit.
#[derive(Clone, Debug, PartialEq)]
pub enum CommitOutcome {
    /// It is durable.
    Durable,
    /// The store's response was lost, but the commit was applied. The partition continues under a new epoch.
    Recovered {
        /// The new epoch.
        epoch: u64,
    },
    /// The commit was not applied and never will be. The partition must reload.
    Failed {
        /// The error returned to callers.
        error: EngineError,
        /// The new epoch, if the partition was re-acquired.
        epoch: Option<u64>,
        /// The cause, which decides which commands are retried.
        blame: FailureCause,
    },
    /// Another node owns the partition.
    Lost,
}

/// The cause of a failed commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureCause {
    /// No command is at fault: the store itself failed.
    Nothing,
    /// One of the commands caused the failure. The others can be retried.
    Command,
    /// The store is too full for the new executions. The other commands may still fit.
    Growth,
}

/// Receives the outcomes of a partition's commits.
pub trait CommitListener: Send + Sync {
    /// Reports the outcome of the commit with this number.
    fn settled(&self, commit: u64, settled: CommitOutcome);
}

/// A partition's staged changes, and the listener for their commit.
#[derive(Clone)]
pub struct Client {
    /// The slot that holds the changes.
    pub slot: Arc<Slot>,
    /// Receives the outcome of the commit.
    pub listener: Arc<dyn CommitListener>,
    /// The slot's reset count when it was announced. If the slot has been reset since, the committer skips it.
    pub turn: u64,
}

/// A slot in the queue, with the range of committers that may take it.
struct Announced {
    partition: Partition,
    committers: Range<usize>,
    client: Client,
}

/// Tracks which committers and partitions are free for another commit.
struct Committers {
    /// The indexes of the committers that have no batch.
    idle: BTreeSet<usize>,
    /// The partitions that are part of a running commit.
    in_flight: BTreeSet<Partition>,
    /// The indexes of the committers that have a large batch.
    large: BTreeSet<usize>,
    /// While so many of the committers for a slot have a large batch, the slot waits.
    large_max: usize,
}

impl Committers {
    /// Returns the committer that should take a slot now. `None` if the slot must wait.
    fn taker(&self, slot: &Announced) -> Option<usize> {
        let is_saturated = self.large.range(slot.committers.clone()).count() >= self.large_max;
        if is_saturated || self.in_flight.contains(&slot.partition) {
            return None;
        }
        self.idle.range(slot.committers.clone()).next().copied()
    }
}

/// The slots that wait for a committer, oldest first.
pub(crate) struct CommitQueue {
    state: Mutex<(Committers, Vec<Announced>)>,
    /// Wakes each committer, by its index.
    wakers: Vec<Notify>,
    /// Cancelled when the last `CommitterHandle` is dropped.
    closed: CancellationToken,
    /// One permit for each of the engine's threads. See [`CommitterHandle::wait_to_decide`].
    deciders: Arc<Semaphore>,
}

/// A partition's handle on the queue. The committers stop when the last clone is dropped.
#[derive(Clone)]
pub struct CommitterHandle {
    queue: Arc<CommitQueue>,
    _open: Arc<DropGuard>,
}

impl CommitterHandle {
    /// Waits until a partition may decide a large batch of commands. It must yield before it drops the permit.
    ///
    /// If all partitions decided their batches first, the store would be idle until the last had finished, and the
    /// engine would be idle during the commit. So they decide one after the other, and the committers run in between.
    pub async fn wait_to_decide(&self) -> OwnedSemaphorePermit {
        self.queue.deciders.clone().acquire_owned().await.expect("nothing closes the semaphore")
    }

    /// Queues a slot for any of the given committers. Do not call it again until the slot is taken or reset.
    pub fn announce(&self, partition: Partition, committers: Range<usize>, client: Client) {
        let all = self.queue.wakers.len();
        // A store server that was added after these committers started has no committers of its own, so allow any.
        let committers = if committers.is_empty() || committers.end > all { 0..all } else { committers };

        let slot = Announced { partition, committers, client };
        let (committers, waiting) = &mut *self.queue.state.lock();
        self.queue.wake(committers, std::slice::from_ref(&slot));
        waiting.push(slot);
    }
}

impl CommitQueue {
    /// Creates a queue for `count` committers. Call it on the engine's runtime.
    pub fn new(count: usize) -> (Arc<Self>, CommitterHandle) {
        let threads = Handle::current().metrics().num_workers();
        let committers = Committers {
            idle: (0..count).collect(),
            in_flight: BTreeSet::new(),
            large: BTreeSet::new(),
            large_max: threads + 1,
        };
        let state = Mutex::new((committers, Vec::new()));
        let wakers = (0..count).map(|_| Notify::new()).collect();
        let closed = CancellationToken::new();
        let deciders = Arc::new(Semaphore::new(threads));
        let queue = Arc::new(Self { state, wakers, closed: closed.clone(), deciders });
        (queue.clone(), CommitterHandle { queue, _open: Arc::new(closed.drop_guard()) })
    }

    /// Wakes each idle committer that should take one of these slots.
    fn wake(&self, committers: &Committers, slots: &[Announced]) {
        for taker in slots.iter().filter_map(|slot| committers.taker(slot)) {
            self.wakers[taker].notify_one();
        }
    }

    fn has_work(&self, committer: usize) -> bool {
        let (committers, waiting) = &*self.state.lock();
        waiting.iter().any(|slot| committers.taker(slot) == Some(committer))
    }

    /// Waits until a committer has a slot to take. Returns false once every handle is gone.
    pub async fn wait(&self, committer: usize) -> bool {
        while !self.has_work(committer) {
            if self.closed.run_until_cancelled(self.wakers[committer].notified()).await.is_none() {
                return false;
            }
        }
        true
    }

    /// Takes a committer's next batch, with at most one slot per partition. Call [`Self::finish`] after the commit.
    ///
    /// The total size in bytes stays within `allowance`, except that the first slot is taken even if it is larger.
    pub fn take(&self, committer: usize, max_slots: usize, allowance: usize) -> Vec<(Partition, Client)> {
        let (committers, waiting) = &mut *self.state.lock();

        // If there are enough rows, divide them evenly among the idle committers.
        let mut rows = 0;
        let mut idle = 0;
        for own in waiting.iter().filter(|slot| committers.taker(slot) == Some(committer)) {
            rows += own.client.slot.rows();
            idle = committers.idle.range(own.committers.clone()).count();
        }
        let shares = idle.min(rows / SHARE_ROWS_MIN);
        let rows_max = if shares > 1 { rows / shares } else { usize::MAX };

        let mut size = 0;
        let mut rows_taken = 0;
        let taken = waiting.extract_if(.., |slot| {
            if rows_taken >= rows_max || committers.taker(slot) != Some(committer) {
                return false;
            }
            let is_first = size == 0;
            size += slot.client.slot.size();
            let takes = is_first || size <= allowance;
            if takes {
                rows_taken += slot.client.slot.rows();
                committers.in_flight.insert(slot.partition);
            }
            takes
        });
        let taken = taken.take(max_slots).map(|slot| (slot.partition, slot.client)).collect();

        // Once this committer is busy, the remaining slots belong to the next idle one.
        committers.idle.remove(&committer);
        if rows_taken >= LARGE_ROWS {
            committers.large.insert(committer);
        }
        self.wake(committers, waiting);
        taken
    }

    /// Makes a committer and its partitions available again. Call it after sending the partitions their outcomes.
    pub fn finish(&self, committer: usize, partitions: &[Partition]) {
        let (committers, waiting) = &mut *self.state.lock();
        committers.idle.insert(committer);
        committers.large.remove(&committer);
        for partition in partitions {
            committers.in_flight.remove(partition);
        }
        self.wake(committers, waiting);
    }
}
