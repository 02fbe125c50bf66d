//! Hands the slots with staged changes to the committers of a node.
//!
//! A slot goes to the first idle committer that the store allows for its partition, so the changes of one moment
//! share a batch. That committer leaves a part of a large batch to the other idle ones. A slot never waits for a
//! particular committer, only for the last commit of its own partition.

use crate::write::slot::Slot;
use leasehold_core::error::EngineError;
use leasehold_core::partition::Partition;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The fewest rows that are worth a commit of their own when a batch is spread.
const SHARE_ROWS_MIN: usize = 256;

/// The outcome of a partition's commit.
#[derive(Clone, Debug, PartialEq)]
pub enum Settled {
    /// It is durable.
    Durable,
    /// It landed although the store did not say so; the partition goes on
    /// under a new epoch.
    Recovered {
        /// The new epoch.
        epoch: u64,
    },
    /// It did not land and never will. The partition starts over, under the
    /// new epoch where there is one.
    Failed {
        /// The error returned to callers.
        error: EngineError,
        /// A new epoch, where one was taken.
        epoch: Option<u64>,
        /// Which of its commands deserve another try.
        blame: Blame,
    },
    /// Somebody else owns the partition.
    Lost,
}

/// The cause of a failed commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blame {
    /// Nothing: the store did not answer as it should.
    Nothing,
    /// One of its commands; the others deserve another try.
    Command,
    /// The executions it adds: the store has no room for them, and may have
    /// some for the rest.
    Growth,
}

/// Whoever is told what became of commits.
pub trait CommitListener: Send + Sync {
    /// The commit of that number has ended.
    fn settled(&self, commit: u64, settled: Settled);
}

/// A partition's staged changes and who is told about them.
#[derive(Clone)]
pub struct Client {
    /// The slot that holds the changes.
    pub slot: Arc<Slot>,
    /// Receives the outcome of the commit.
    pub listener: Arc<dyn CommitListener>,
    /// Generation of the slot. Changes of an older generation are ignored.
    pub turn: u64,
}

struct Announced {
    partition: Partition,
    committers: Range<usize>,
    client: Client,
}

struct Committers {
    idle: BTreeSet<usize>,
    in_flight: BTreeSet<Partition>,
}

impl Committers {
    /// Returns the committer that is to take a slot now.
    fn taker(&self, slot: &Announced) -> Option<usize> {
        self.idle.range(slot.committers.clone()).next().copied().filter(|_| !self.in_flight.contains(&slot.partition))
    }
}

/// The slots that wait for a committer, oldest first.
pub(crate) struct CommitQueue {
    state: Mutex<(Committers, Vec<Announced>)>,
    wakers: Vec<Notify>,
    closed: CancellationToken,
}

/// The way from a partition to the committers. They end with its last clone.
#[derive(Clone)]
pub struct CommitterHandle {
    queue: Arc<CommitQueue>,
    _open: Arc<DropGuard>,
}

impl CommitterHandle {
    /// Offers a slot with changes to some committers. A partition does so once, until the slot is taken or reset.
    pub fn announce(&self, partition: Partition, committers: Range<usize>, client: Client) {
        let all = self.queue.wakers.len();
        // A server that has joined since this life began has no committers of its own.
        let committers = if committers.is_empty() || committers.end > all { 0..all } else { committers };
        let (slot, (committers, waiting)) = (Announced { partition, committers, client }, &mut *self.queue.lock());
        self.queue.wake(committers, std::slice::from_ref(&slot));
        waiting.push(slot);
    }
}

impl CommitQueue {
    /// Returns a queue for so many committers.
    pub fn new(count: usize) -> (Arc<Self>, CommitterHandle) {
        let state = Mutex::new((Committers { idle: (0..count).collect(), in_flight: BTreeSet::new() }, Vec::new()));
        let (wakers, closed) = ((0..count).map(|_| Notify::new()).collect(), CancellationToken::new());
        let queue = Arc::new(Self { state, wakers, closed: closed.clone() });
        (queue.clone(), CommitterHandle { queue, _open: Arc::new(closed.drop_guard()) })
    }

    fn lock(&self) -> MutexGuard<'_, (Committers, Vec<Announced>)> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wake(&self, committers: &Committers, slots: &[Announced]) {
        for taker in slots.iter().filter_map(|slot| committers.taker(slot)) {
            self.wakers[taker].notify_one();
        }
    }

    fn has_work(&self, committer: usize) -> bool {
        let (committers, waiting) = &*self.lock();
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

    /// Takes a committer's share, with each partition once. [`Self::finish`] must follow.
    ///
    /// It has at most so many slots. Only a single one may exceed the allowance.
    pub fn take(&self, committer: usize, most: usize, allowance: usize) -> Vec<(Partition, Client)> {
        let (committers, waiting) = &mut *self.lock();
        let (mut rows, mut idle) = (0, 0);
        for own in waiting.iter().filter(|slot| committers.taker(slot) == Some(committer)) {
            rows += own.client.slot.rows();
            idle = committers.idle.range(own.committers.clone()).count();
        }
        let shares = idle.min(rows / SHARE_ROWS_MIN);
        let mut room = if shares > 1 { rows / shares } else { usize::MAX };
        let mut size = 0;
        let taken = waiting.extract_if(.., |slot| {
            if room == 0 || committers.taker(slot) != Some(committer) {
                return false;
            }
            let is_first = size == 0;
            size += slot.client.slot.size();
            let takes = is_first || size <= allowance;
            if takes {
                room = room.saturating_sub(slot.client.slot.rows());
                committers.in_flight.insert(slot.partition);
            }
            takes
        });
        let taken = taken.take(most).map(|slot| (slot.partition, slot.client)).collect();
        committers.idle.remove(&committer);
        self.wake(committers, waiting);
        taken
    }

    /// Frees a committer and its partitions, which have been sent their outcomes.
    pub fn finish(&self, committer: usize, partitions: &[Partition]) {
        let (committers, waiting) = &mut *self.lock();
        committers.idle.insert(committer);
        for partition in partitions {
            committers.in_flight.remove(partition);
        }
        self.wake(committers, waiting);
    }
}
