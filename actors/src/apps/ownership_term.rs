//! Tracks the time for which this node is the only owner of a partition.
//!
//! Live actors, and fleets that must claim on only one node, run inside such an *ownership term*. The partition's actor
//! begins or resumes the term, and keeps an [`Issued`] guard for as long as it serves.
//!
//! ```text
//!            the partition reloads, or the node loses its lease
//!   holds ─────────────────────────────────────────────────────▶ paused
//!     │   ◀───────────────────────────────────────────────────── │
//!     │      this node serves it again, and nobody else has      │ another node has taken it
//!     └── the partition is handed over ──▶ ended ◀───────────────┘
//! ```
//!
//! A term keeps the epoch with which it began. Every later owner has a higher one, so that epoch stays a valid fence.
//!
//! A term holds only while the node's own [lease](crate::node::lease) in the store does. After a handover, the old term
//! also tracks the forwarding of its live actors' queued messages to the next owner.

use super::flag::Flag;
use crate::node::lease::NodeLease;
use leasehold_backend::{Owner, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// The interval at which a task looks for an ownership term, or for the return of the node's lease.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The previous owner counts as still forwarding for this long after its last message.
const FORWARDING_GAP: Duration = Duration::from_secs(1);

/// One partition on this node, from the time it was taken until another node may have it.
#[derive(Clone)]
pub struct OwnershipTerm(Arc<Term>);

/// The state that all clones of an [`OwnershipTerm`] share.
pub struct Term {
    pub(crate) partition: Partition,
    /// The partition's epoch when the term began.
    pub(crate) epoch: u64,
    /// Set once another node may own the partition.
    pub(crate) ended: Flag,
    pub(crate) lease: Arc<NodeLease>,
    pub(crate) departure: Departure,
    pub(crate) predecessors: Arc<Predecessors>,
    /// True once a live actor has run in this term.
    pub(crate) has_live_actors: AtomicBool,
    /// True while no partition actor on this node serves the partition.
    is_paused: AtomicBool,
    /// Is notified when the term is resumed.
    resumed: Notify,
    /// The number of leases that the node had lost when it last took the partition.
    lease_losses: AtomicU64,
}

impl Deref for OwnershipTerm {
    type Target = Term;

    #[inline]
    fn deref(&self) -> &Term {
        &self.0
    }
}

/// Tracks where live actors of earlier epochs may still run.
#[derive(Default)]
pub(crate) struct Predecessors {
    nodes: Mutex<Option<Vec<NodeId>>>,
    /// The node that owned the partition last. It is the most likely one to run such actors.
    pub previous_owner: Option<NodeId>,
    /// True once no such actor is left on any node.
    pub are_gone: AtomicBool,
}

impl OwnershipTerm {
    fn new(partition: Partition, epoch: u64, lease: Arc<NodeLease>, predecessors: Arc<Predecessors>) -> Self {
        Self(Arc::new(Term {
            partition,
            epoch,
            ended: Flag::default(),
            lease_losses: lease.losses().into(),
            lease,
            departure: Departure::default(),
            predecessors,
            has_live_actors: AtomicBool::new(false),
            is_paused: AtomicBool::new(false),
            resumed: Notify::new(),
        }))
    }

    /// Returns the other nodes that may still run live actors of an earlier epoch. `None` means all of them.
    pub(crate) fn predecessors(&self) -> MutexGuard<'_, Option<Vec<NodeId>>> {
        self.predecessors.nodes.lock()
    }

    /// Returns true if the node still has the lease under which it last took the partition.
    pub(crate) fn has_kept_lease(&self) -> bool {
        self.lease.holds() && !self.has_lost_a_lease()
    }

    /// Returns true if the node has lost its lease since it last took the partition.
    #[inline]
    fn has_lost_a_lease(&self) -> bool {
        self.lease.losses() != self.lease_losses.load(Ordering::Acquire)
    }

    /// Continues an ended ownership term for one key, whose next actor cannot start yet. The caller must end it.
    pub(crate) fn extended(&self) -> Self {
        Self::new(self.partition, self.epoch, self.lease.clone(), self.predecessors.clone())
    }

    /// Returns true if no other node can own the partition now.
    pub(crate) fn holds(&self) -> bool {
        self.lease.holds() && self.seems_to_hold()
    }

    /// A cheaper [`Self::holds`], for a caller that has just read the coarse clock.
    #[inline]
    pub(crate) fn holds_at(&self, coarse: Duration) -> bool {
        self.lease.holds_at(coarse) && self.seems_to_hold()
    }

    /// Waits until the term holds. Never returns once it has ended.
    pub(crate) async fn until_holds(&self) {
        loop {
            self.lease.until_holds().await;
            let resumed = self.resumed.notified();
            if self.seems_to_hold() {
                return;
            }
            resumed.await;
        }
    }

    /// Like [`Self::holds`], but reads no clock. So it misses an expired lease until the node has noticed that.
    #[inline]
    fn seems_to_hold(&self) -> bool {
        !self.ended.is_set() && !self.is_paused.load(Ordering::Acquire) && !self.has_lost_a_lease()
    }
}

/// The state of an ownership term's move to another node.
#[derive(Default)]
pub(crate) struct Departure {
    times: Mutex<DepartureTimes>,
}

#[derive(Default)]
pub(crate) struct DepartureTimes {
    /// The monotonic time until which the previous owner counts as still forwarding messages here.
    pub forwarding_until: Duration,
    /// The time at which a required move, such as one that an operator asked for, was first considered.
    pub needed_since: Option<Duration>,
    /// The monotonic time until which the partition counts as being released, after its move was allowed.
    pub releasing_until: Duration,
}

impl Departure {
    pub fn times(&self) -> MutexGuard<'_, DepartureTimes> {
        self.times.lock()
    }

    /// Postpones any further move of the partition while the previous owner is forwarding messages here.
    ///
    /// That owner has checked that this node can decode them, but a third node might not be able to.
    pub fn note_forwarding(&self, now: Duration) {
        self.times().forwarding_until = now + FORWARDING_GAP;
    }
}

/// A partition actor's hold on an ownership term. Dropping it pauses the term, also in a panic.
pub(crate) struct Issued {
    pub term: OwnershipTerm,
    terms: Arc<OwnershipTerms>,
    /// The value of `Entry::issues` when this guard was made. Only the latest guard pauses the term.
    number: u64,
}

impl Drop for Issued {
    fn drop(&mut self) {
        let entries = self.terms.entries.lock();
        // The partition's next actor may have resumed the term already.
        let is_last = |entry: &Entry| Arc::ptr_eq(&entry.term.0, &self.term.0) && entry.issues == self.number;
        if entries.get(&self.term.partition).is_some_and(is_last) {
            self.term.is_paused.store(true, Ordering::Release);
            self.terms.paused.notify_one();
        }
    }
}

struct Entry {
    term: OwnershipTerm,
    /// The id under which this node last took the partition.
    holder: NodeId,
    /// The number of times that the term was issued or resumed.
    issues: u64,
}

/// The ownership terms of a node that have not ended.
#[derive(Default)]
pub(crate) struct OwnershipTerms {
    entries: Mutex<BTreeMap<Partition, Entry>>,
    /// The other node from which each partition was last taken. A term is issued only once it is needed.
    previous_owners: Mutex<BTreeMap<Partition, NodeId>>,
    /// Is notified when a term is paused.
    pub paused: Notify,
    /// Is set when the node ends, which drops its live actors without their stop hooks.
    pub node_ended: Flag,
}

impl OwnershipTerms {
    /// Returns the term of a partition if it holds.
    pub fn holding(&self, partition: Partition) -> Option<OwnershipTerm> {
        self.entries.lock().get(&partition).map(|entry| entry.term.clone()).filter(OwnershipTerm::holds)
    }

    /// Returns the partitions whose term is paused.
    pub fn paused_partitions(&self) -> Vec<Partition> {
        let is_paused = |entry: &&Entry| entry.term.is_paused.load(Ordering::Acquire);
        self.entries.lock().values().filter(is_paused).map(|entry| entry.term.partition).collect()
    }

    /// Resumes the partition's term, or else begins one.
    pub fn issue(self: &Arc<Self>, owner: Owner, lease: &Arc<NodeLease>) -> Option<Issued> {
        let previous_owner = self.previous_owners.lock().get(&owner.partition).copied();
        self.entries.lock().entry(owner.partition).or_insert_with(|| {
            let predecessors = Arc::new(Predecessors { previous_owner, ..Predecessors::default() });
            let term = OwnershipTerm::new(owner.partition, owner.epoch, lease.clone(), predecessors);
            Entry { term, holder: owner.node, issues: 0 }
        });
        self.resume(owner.partition, owner.node)
    }

    /// Resumes the partition's term, if it has one that was last taken under this id.
    pub fn resume(self: &Arc<Self>, partition: Partition, node: NodeId) -> Option<Issued> {
        let mut entries = self.entries.lock();
        let entry = entries.get_mut(&partition).filter(|entry| entry.holder == node)?;
        entry.issues += 1;
        entry.term.is_paused.store(false, Ordering::Release);
        entry.term.resumed.notify_waiters();
        Some(Issued { term: entry.term.clone(), terms: self.clone(), number: entry.issues })
    }

    /// Keeps the term of a partition that was just taken only if no other node has owned it meanwhile.
    pub fn note_taken(&self, taken: &Taken, node: NodeId) {
        if let Some(previous_owner) = taken.previous_owner.filter(|owner| *owner != node) {
            self.previous_owners.lock().insert(taken.partition, previous_owner);
        }
        self.end_if(taken.partition, |entry| {
            if taken.previous_owner != Some(entry.holder) {
                return true;
            }
            entry.holder = node;
            entry.term.lease_losses.store(entry.term.lease.losses(), Ordering::Release);
            entry.term.resumed.notify_waiters();
            false
        });
    }

    /// Ends the term of a partition if the store names a later owner than this node.
    pub fn note_other_owner(&self, owner: Owner) {
        self.end_if(owner.partition, |entry| owner.node != entry.holder && owner.epoch > entry.term.epoch);
    }

    /// Ends the term of a partition, because it is about to be handed over.
    pub fn end(&self, partition: Partition) {
        self.end_if(partition, |_| true);
    }

    /// Ends the term of a partition if `is_over` returns true. `is_over` may also update a term that continues.
    fn end_if(&self, partition: Partition, is_over: impl FnOnce(&mut Entry) -> bool) {
        let mut entries = self.entries.lock();
        if entries.get_mut(&partition).is_some_and(is_over)
            && let Some(entry) = entries.remove(&partition)
        {
            entry.term.ended.set();
        }
    }
}
