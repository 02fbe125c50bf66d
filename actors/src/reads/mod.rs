//! Schedules the partitions' reads of the store, so that a node that starts does not flood the store and serves
//! waiting callers first.
//!
//! A partition reads in three stages:
//!
//! 1. Its initial load reads what it needs before it can serve, such as leases, unfinished flows and lane names.
//!    [`loading`] counts the partitions in this stage.
//! 2. It scans the queue of a lane only once that lane has a worker ([`lanes`]).
//! 3. It loads single records when its commands need them ([`loads`]).
//!
//! If the store supports it, the same read of many partitions becomes one call ([`joint`], [`load_queue`]). The
//! remaining scans wait for a [`ReadLimiter`]. Reads for which a caller is waiting go first.

pub(crate) mod joint;
pub(crate) mod lanes;
mod limiter;
pub(crate) mod load_queue;
mod loading;
mod loads;

use joint::Joint;
use lanes::WantedLanes;
use leasehold_backend::{Clock, HeadPages, ReadyGroup, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::record::Execution;
use limiter::ReadLimiter;
use loading::LoadingPartitions;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The state that orders the reads of all partitions of a node.
pub(crate) struct ReadOrder {
    /// Limits initial loads and background scans, such as the one that counts the executions for the metrics.
    pub(crate) partition_scans: ReadLimiter,
    /// Limits the first scan of each queue.
    pub(crate) queues: ReadLimiter,
    /// Limits the merged loads of records.
    loads: ReadLimiter,

    /// Merges the calls that take new epochs, by node and nonce.
    pub(crate) joint_takes: Joint<(NodeId, u64), Option<Taken>>,
    /// Merges the first pages of initial loads.
    pub(crate) joint_initial_loads: Joint<(), HeadPages>,
    /// Merges the first scans of queues, by group and page length.
    pub(crate) joint_queues: Joint<(Arc<ReadyGroup>, usize), Vec<Arc<Execution>>>,

    pub(crate) lanes: WantedLanes,
    pub(crate) loading: LoadingPartitions,

    /// The number of claims that have found work.
    claims: AtomicU64,
    /// The number of those claims that had to wait for a read.
    waiting_claims: AtomicU64,
}

impl ReadOrder {
    pub(crate) fn new(clock: &Arc<dyn Clock>) -> Self {
        Self {
            partition_scans: ReadLimiter::new(clock.clone()),
            queues: ReadLimiter::new(clock.clone()),
            loads: ReadLimiter::new(clock.clone()),
            joint_takes: Joint::default(),
            joint_initial_loads: Joint::default(),
            joint_queues: Joint::default(),
            lanes: WantedLanes::new(clock.clone()),
            loading: LoadingPartitions::default(),
            claims: AtomicU64::new(0),
            waiting_claims: AtomicU64::new(0),
        }
    }

    /// Counts a claim that has found work.
    pub(crate) fn count_claim(&self, waits_for_read: bool) {
        self.claims.fetch_add(1, Ordering::Relaxed);
        self.waiting_claims.fetch_add(waits_for_read.into(), Ordering::Relaxed);
    }

    /// Returns the number of claims that have found work, and how many of them waited for a read.
    pub(crate) fn claims_and_waits(&self) -> [u64; 2] {
        [self.claims.load(Ordering::Relaxed), self.waiting_claims.load(Ordering::Relaxed)]
    }
}
