//! Tracks the time for which this node serves a partition under one epoch.
//!
//! Keyed actors and single fleets live inside such an *ownership term*. The partition's actor issues it and ends it.

use crate::node::lease::NodeLease;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The interval at which a task looks for an ownership term, or for the return of the node's lease.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The previous owner counts as still forwarding for this long after its last message.
const FORWARDING_GAP: Duration = Duration::from_secs(1);

/// One partition on this node under one epoch.
#[derive(Clone)]
pub struct OwnershipTerm {
    pub(crate) partition: Partition,
    pub(crate) epoch: u64,
    pub(crate) ended: CancellationToken,
    pub(crate) lease: Arc<NodeLease>,
    pub(crate) departure: Arc<Departure>,
    lease_losses: u64,
    pub(crate) predecessors: Arc<Predecessors>,
}

/// Tracks where keyed actors of earlier epochs may still run.
#[derive(Default)]
pub(crate) struct Predecessors {
    nodes: Mutex<Option<Vec<NodeId>>>,
    /// True once none is left on any node.
    pub are_gone: AtomicBool,
}

impl OwnershipTerm {
    /// Returns the other nodes that may still run keyed actors of an earlier epoch. `None` means all of them.
    pub(crate) fn predecessors(&self) -> MutexGuard<'_, Option<Vec<NodeId>>> {
        self.predecessors.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns true if the node still has the lease under which this ownership term began.
    /// A node that has rejoined does not.
    pub(crate) fn has_kept_lease(&self) -> bool {
        self.lease.holds() && self.lease.losses() == self.lease_losses
    }

    /// Continues an ended ownership term for one key, whose next actor cannot start yet. The caller must end it.
    pub(crate) fn extended(&self) -> Self {
        Self { ended: CancellationToken::new(), departure: Arc::default(), ..self.clone() }
    }

    /// Returns true if no other node can own the partition now.
    pub(crate) fn holds(&self) -> bool {
        !self.ended.is_cancelled() && self.lease.holds()
    }
}

/// The state of an ownership term's move to another node.
#[derive(Default)]
pub(crate) struct Departure {
    times: Mutex<DepartureTimes>,
}

#[derive(Default)]
pub(crate) struct DepartureTimes {
    pub forwarding_until: Duration,
    pub needed_since: Option<Duration>,
}

impl Departure {
    pub fn times(&self) -> MutexGuard<'_, DepartureTimes> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps the partition here for a moment. The previous owner has checked only that this node can read its messages.
    pub fn note_forwarding(&self, now: Duration) {
        self.times().forwarding_until = now + FORWARDING_GAP;
    }
}

/// An ownership term that ends when this is dropped, also in a panic.
pub(crate) struct Issued {
    pub term: OwnershipTerm,
    _ends: DropGuard,
}

impl Issued {
    pub fn new(partition: Partition, epoch: u64, lease: Arc<NodeLease>) -> Self {
        let ended = CancellationToken::new();
        Self {
            term: OwnershipTerm {
                partition,
                epoch,
                ended: ended.clone(),
                lease_losses: lease.losses(),
                lease,
                departure: Arc::default(),
                predecessors: Arc::default(),
            },
            _ends: ended.drop_guard(),
        }
    }
}

/// The last ownership term of each partition for which one was requested.
#[derive(Default)]
pub(crate) struct OwnershipTerms(Mutex<BTreeMap<Partition, OwnershipTerm>>);

impl OwnershipTerms {
    pub fn lock(&self) -> MutexGuard<'_, BTreeMap<Partition, OwnershipTerm>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
