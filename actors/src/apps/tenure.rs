//! Tracks the time for which this node serves a partition under one epoch.
//!
//! Keyed actors and single fleets live inside such a *tenure*. The partition's actor issues it and ends it.

use crate::node::lease::NodeLease;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{RwLock, RwLockReadGuard, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

/// The interval at which a task looks for a tenure, or for the return of the node's lease.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The previous owner counts as still forwarding for this long after its last message.
const FORWARDING_GAP: Duration = Duration::from_secs(1);

/// One partition on this node under one epoch.
#[derive(Clone)]
pub struct Tenure {
    pub(crate) partition: Partition,
    pub(crate) epoch: u64,
    pub(crate) ended: CancellationToken,
    pub(crate) lease: Arc<NodeLease>,
    pub(crate) departure: Arc<Departure>,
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

    /// Continues an ended tenure for one key, whose next actor cannot start yet. The caller must end it.
    pub(crate) fn extended(&self) -> Self {
        Self { ended: CancellationToken::new(), departure: Arc::default(), ..self.clone() }
    }

    /// Returns true if no other node can own the partition now.
    pub(crate) fn holds(&self) -> bool {
        !self.ended.is_cancelled() && self.lease.holds()
    }
}

/// Lets a move pause and stop the keyed actors of one tenure.
#[derive(Default)]
pub(crate) struct Departure {
    /// A supervisor shares this lock while it runs a message or a hook.
    pub turns: Arc<RwLock<()>>,
    /// Replaces `turns` for an actor whose reply a move is waiting for.
    pub urgent_turns: Arc<RwLock<()>>,
    /// The kind and key of each urgent ask.
    urgent_asks: watch::Sender<Vec<(String, String)>>,
    /// A supervisor subscribes from its first turn until it has obeyed `stop`.
    pub actors: watch::Sender<()>,
    pub stop: CancellationToken,
    times: Mutex<DepartureTimes>,
}

#[derive(Default)]
pub(crate) struct DepartureTimes {
    pub forwarding_until: Duration,
    pub needed_since: Option<Duration>,
}

impl Departure {
    /// Waits until an actor may run a message or a hook.
    pub async fn turn(&self, kind: &str, key: &str) -> RwLockReadGuard<'_, ()> {
        let urgent = async {
            let mut asks = self.urgent_asks.subscribe();
            asks.wait_for(|asks| asks.iter().any(|ask| ask.0 == kind && ask.1 == key))
                .await
                .expect("self is the sender");
            self.urgent_turns.read().await
        };
        tokio::select! {
            biased;
            turn = self.turns.read() => turn,
            turn = urgent => turn,
        }
    }

    /// Lets an actor work through its mailbox during a pause, until the result is dropped.
    pub fn urgent_ask(self: &Arc<Self>, kind: &str, key: &str) -> UrgentAsk {
        let name = (kind.to_owned(), key.to_owned());
        self.urgent_asks.send_modify(|asks| asks.push(name.clone()));
        UrgentAsk { departure: self.clone(), name }
    }

    pub fn times(&self) -> MutexGuard<'_, DepartureTimes> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps the partition here for a moment. The previous owner has checked only that this node can read its messages.
    pub fn note_forwarding(&self, now: Duration) {
        self.times().forwarding_until = now + FORWARDING_GAP;
    }
}

/// An ask that a stop hook needs, and that a move therefore waits for.
pub(crate) struct UrgentAsk {
    departure: Arc<Departure>,
    name: (String, String),
}

impl Drop for UrgentAsk {
    fn drop(&mut self) {
        self.departure.urgent_asks.send_modify(|asks| {
            if let Some(index) = asks.iter().position(|name| *name == self.name) {
                asks.swap_remove(index);
            }
        });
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
                departure: Arc::default(),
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
