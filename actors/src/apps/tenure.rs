//! Tracks the time for which this node serves a partition under one epoch.
//!
//! Keyed actors and single fleets live inside such a *tenure*. The partition's actor issues it and ends it.

use crate::node::lease::NodeLease;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The interval at which a task looks for a tenure, or for the return of the node's lease.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(100);

/// One partition on this node under one epoch.
#[derive(Clone)]
pub struct Tenure {
    pub(crate) partition: Partition,
    pub(crate) epoch: u64,
    pub(crate) ended: CancellationToken,
    pub(crate) lease: Arc<NodeLease>,
    lease_losses: u64,
    predecessors: Arc<Mutex<Option<Vec<NodeId>>>>,
}

impl Tenure {
    /// Returns the other nodes that may still run keyed actors of an earlier epoch. `None` means all of them.
    pub(crate) fn predecessors(&self) -> MutexGuard<'_, Option<Vec<NodeId>>> {
        self.predecessors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns true if the node still has the lease under which this tenure began. A node that has rejoined does not.
    pub(crate) fn has_kept_lease(&self) -> bool {
        self.lease.holds() && self.lease.losses() == self.lease_losses
    }

    /// Returns true if no other node can own the partition now.
    pub(crate) fn holds(&self) -> bool {
        !self.ended.is_cancelled() && self.lease.holds()
    }
}

/// A tenure that ends when this is dropped, also in a panic.
pub(crate) struct Issued {
    pub tenure: Tenure,
    _ends: DropGuard,
}

impl Issued {
    pub fn new(partition: Partition, epoch: u64, lease: Arc<NodeLease>) -> Self {
        let ended = CancellationToken::new();
        Self {
            tenure: Tenure {
                partition,
                epoch,
                ended: ended.clone(),
                lease_losses: lease.losses(),
                lease,
                predecessors: Arc::default(),
            },
            _ends: ended.drop_guard(),
        }
    }
}

/// The last tenure of each partition for which one was requested.
#[derive(Default)]
pub(crate) struct Tenures(Mutex<BTreeMap<Partition, Tenure>>);

impl Tenures {
    pub fn lock(&self) -> MutexGuard<'_, BTreeMap<Partition, Tenure>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
