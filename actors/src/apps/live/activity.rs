//! Tracks the live actors and the accepted messages of a node, so that a handover or a shutdown can wait for them.
//!
//! When a partition moves, each of its actors forwards its queued messages to the next owner, and then runs its stop
//! hook. The next owner waits until no actor of the old [ownership term](crate::apps::ownership_term) is registered
//! here. Replies that are still being computed after their method has returned are counted separately, as `LATE`.

use super::mailbox::{Mailbox, Progress};
use crate::apps::flag::Flag;
use leasehold_backend::Clock;
use leasehold_core::partition::Partition;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// The kind and the key of an actor.
pub(super) type Name = (Arc<str>, Arc<str>);

/// The phases of a graceful shutdown, in their order. Each flag is set when its phase begins.
#[derive(Default)]
pub(super) struct Phases {
    /// The grace period replaces the usual time limits.
    pub begun: Flag,
    /// Only forwarded messages and those from this node's actors are accepted.
    pub closed: Flag,
    /// An actor stops as soon as its mailbox is empty.
    pub stopping: Flag,
    /// The grace period is over, so no message starts.
    pub expired: Flag,
    /// Whatever still runs is dropped.
    pub aborted: Flag,
}

impl Phases {
    /// Waits for a time limit. A shutdown extends it until the actors are aborted.
    pub async fn time_limit(&self, clock: &dyn Clock, limit: Duration) {
        // The test kit's clock would jump over the limit while a hook does real I/O.
        if !clock.skips() {
            clock.sleep(limit).await;
            if !self.begun.is_set() {
                return;
            }
        }
        self.aborted.wait().await;
    }
}

/// The counters of one kind of actors on this node.
#[derive(Default)]
pub(super) struct Counters {
    /// The pending messages in the low 32 bits and the late replies in the high 32 bits, so that one atomic operation
    /// reads both.
    messages: AtomicU64,
    /// The pending tells that are being sent to the next owner. They do not count toward `messages_max`.
    pub forwarding: AtomicU64,
    /// Actors whose start hook has ended and whose stop hook has not.
    pub started: AtomicU64,
    /// The panics in this kind's methods and hooks.
    pub panics: AtomicU64,
    /// Singletons that have not yet tried to start.
    pub unstarted_singletons: AtomicU64,
}

impl Counters {
    /// A message that is queued, running or being forwarded.
    pub const PENDING: u64 = 1;
    /// A message whose method has ended, and whose reply is still being computed.
    pub const LATE: u64 = 1 << 32;

    /// Adds [`Self::PENDING`] or [`Self::LATE`]. Returns the previous number of pending and late messages together.
    pub fn add(&self, weight: u64) -> u64 {
        let before = self.messages.fetch_add(weight, Ordering::SeqCst);
        before % Self::LATE + before / Self::LATE
    }

    /// Subtracts what [`Self::add`] has added.
    pub fn remove(&self, weight: u64) {
        self.messages.fetch_sub(weight, Ordering::SeqCst);
    }

    /// Returns the number of messages that are queued, running or being forwarded.
    pub fn pending(&self) -> u64 {
        self.messages.load(Ordering::SeqCst) % Self::LATE
    }

    fn late(&self) -> u64 {
        self.messages.load(Ordering::SeqCst) / Self::LATE
    }
}

/// The registered actors and the totals, under one lock.
#[derive(Default)]
pub(super) struct State {
    /// The actors by partition and epoch.
    actors: BTreeMap<(Partition, u64), BTreeMap<Name, Arc<Mailbox>>>,
    /// The name and the counters of each registered kind.
    pub kinds: Vec<(Arc<str>, Arc<Counters>)>,
    /// Messages that were accepted, and neither handled nor passed on.
    pub dropped: u64,
    pub failed_stop_hooks: u64,
    /// The running stop hooks of actors that started before the `stopping` phase. Asks are accepted while there is one.
    pub awaited_stop_hooks: u64,
    /// The time until which actors may postpone the moves of a leaving node.
    pub leave_by: Option<Duration>,
}

impl State {
    /// Returns true if no actor runs and no message is pending. Late replies do not count.
    pub fn is_empty(&self) -> bool {
        self.pending() == 0 && self.actors.is_empty()
    }

    fn sum(&self, count: fn(&Counters) -> u64) -> u64 {
        self.kinds.iter().map(|(_, counters)| count(counters)).sum()
    }

    pub fn pending(&self) -> u64 {
        self.sum(Counters::pending)
    }

    pub fn late(&self) -> u64 {
        self.sum(Counters::late)
    }

    pub fn started(&self) -> u64 {
        self.sum(|counters| counters.started.load(Ordering::Relaxed))
    }

    pub fn unstarted_singletons(&self) -> u64 {
        self.sum(|counters| counters.unstarted_singletons.load(Ordering::Acquire))
    }

    /// Returns the actors of a partition in a range of epochs, one map for each epoch.
    pub fn actors(
        &self,
        partition: Partition,
        epochs: Range<u64>,
    ) -> impl Iterator<Item = &BTreeMap<Name, Arc<Mailbox>>> {
        // `range` panics if the start is after the end.
        let first = epochs.start.min(epochs.end);
        self.actors.range((partition, first)..(partition, epochs.end)).map(|(_, actors)| actors)
    }

    pub fn mailboxes(&self) -> Vec<Arc<Mailbox>> {
        self.actors.values().flat_map(BTreeMap::values).cloned().collect()
    }
}

/// The activity of all live actors on one node.
#[derive(Default)]
pub(super) struct Activity {
    pub phases: Phases,
    state: Mutex<State>,
    /// True once anything has waited in [`Self::until`]. Before that, the end of a message notifies nobody.
    is_watched: AtomicBool,
    changed: Notify,
}

impl Activity {
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Waits for a condition, which is checked whenever a message or an epoch's last actor ends.
    pub async fn until(&self, condition: fn(&State) -> bool) {
        self.is_watched.store(true, Ordering::SeqCst);
        loop {
            let changed = self.changed.notified();
            if condition(&self.lock()) {
                return;
            }
            changed.await;
        }
    }

    /// Makes the callers of [`Self::until`] check their conditions again.
    pub fn note_change(&self) {
        if self.is_watched.load(Ordering::SeqCst) {
            self.changed.notify_waiters();
        }
    }

    /// Registers an actor, unless its ownership term has ended: the next owner may already have found that none is left
    /// here.
    pub fn register(&self, mailbox: &Arc<Mailbox>) -> Option<Registration> {
        let term = &mailbox.term;
        let mut state = self.lock();
        if term.ended.is_set() {
            return None;
        }

        let name = (mailbox.target.kind.clone(), mailbox.target.key.clone());
        state.actors.entry((term.partition, term.epoch)).or_default().insert(name, mailbox.clone());
        Some(Registration(mailbox.clone()))
    }
}

/// Keeps an actor registered until it is dropped.
pub(super) struct Registration(Arc<Mailbox>);

impl Registration {
    pub fn progress(&self) -> &Progress {
        &self.0.progress
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let Mailbox { target, term, kind, progress, .. } = &*self.0;
        // Whatever has ended the actor, the key's next owner must stop waiting for it.
        progress.forwarded.set();
        progress.stopped.set();

        let epoch = (term.partition, term.epoch);
        let name = (target.kind.clone(), target.key.clone());
        let mut state = kind.activity.lock();
        let Some(actors) = state.actors.get_mut(&epoch) else { return };
        // After an idle stop, the key's next actor may already have registered.
        if actors.get(&name).is_some_and(|mailbox| Arc::ptr_eq(mailbox, &self.0)) {
            actors.remove(&name);
        }
        if actors.is_empty() {
            state.actors.remove(&epoch);
            kind.activity.note_change();
        }
    }
}
