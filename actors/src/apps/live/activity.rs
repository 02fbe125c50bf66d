//! Tracks the live actors and the accepted messages of a node, so that a handover or a shutdown can wait for them.
//!
//! When a partition moves, each of its actors forwards its queued messages to the next owner, and then runs its stop
//! hook. The next owner waits until no actor of the old [ownership term](crate::apps::ownership_term) is registered
//! here.
//!
//! A method may return first, and compute its reply afterwards in a separate task. Such *late replies* are counted
//! apart from the pending messages. The [parent module](crate::apps::live) explains asks, tells and hooks.

use super::counters::Counters;
use super::mailbox::{Mailbox, Progress};
use super::target::{MapKey, Target};
use crate::apps::flag::Flag;
use crate::apps::ownership_term::OwnershipTerm;
use crate::shared::meters::table::Metric;
use dashmap::DashMap;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use leasehold_backend::Clock;
use leasehold_core::partition::Partition;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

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
    /// Not a phase: an actor has called the engine during the shutdown, so it may be waiting for a durable actor.
    pub calls_engine: Flag,
}

impl Phases {
    /// Waits until `limit` completes. If a shutdown has begun by then, waits for the `aborted` phase instead.
    pub async fn time_limit(&self, clock: &dyn Clock, limit: impl Future<Output = ()>) {
        // The test kit's clock skips ahead, and would pass the limit while a hook does real I/O. So only an abort ends
        // the wait there.
        if !clock.skips() {
            limit.await;
            if !self.begun.is_set() {
                return;
            }
        }
        self.aborted.wait().await;
    }
}

/// A moving average of the time by which one more stop hook delays the end of all others.
#[derive(Default)]
pub(super) struct StopTime(Option<Duration>);

impl StopTime {
    /// Records a hook that took `time`, and was one of `concurrent` hooks when it began.
    pub fn observe(&mut self, time: Duration, concurrent: usize) {
        let delay = time / concurrent.max(1) as u32;
        self.0 = Some(self.0.map_or(delay, |average| (average * 63 + delay) / 64));
    }

    /// Estimates how long this number of hooks will take. Returns `Duration::MAX` until a hook has been measured.
    pub fn expected(&self, hooks: u32) -> Duration {
        self.0.map_or(Duration::MAX, |average| average * hooks)
    }
}

/// The actors of one ownership term, in an order that a simulation can repeat.
type Actors = IndexMap<Target, Arc<Mailbox>, RandomState>;

/// The registered actors and the totals, under one lock.
#[derive(Default)]
pub(super) struct State {
    /// The actors by partition and epoch.
    actors: BTreeMap<(Partition, u64), Actors>,
    /// The name and the counters of each registered kind.
    pub kinds: Vec<(Arc<str>, Arc<Counters>)>,
    /// Messages that were accepted, and neither handled nor passed on.
    pub dropped: u64,
    pub failed_stop_hooks: u64,
    /// The running stop hooks of actors that started before the `stopping` phase. Asks are accepted while there is one.
    pub awaited_stop_hooks: u64,
    /// The time until which actors may postpone the moves of a leaving node.
    pub leave_by: Option<Duration>,
    pub stop_time: StopTime,
    /// The counts of rarer events for the metrics, by metric, kind and the value of the second label.
    pub events: BTreeMap<(Metric, Arc<str>, &'static str), u64>,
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
        self.sum(|counters| counters.late.load(Ordering::SeqCst))
    }

    pub fn started(&self) -> u64 {
        self.sum(|counters| counters.started.load(Ordering::Relaxed))
    }

    pub fn unstarted_singletons(&self) -> u64 {
        self.sum(|counters| counters.unstarted_singletons.load(Ordering::Acquire))
    }

    /// Returns the actors of a partition in a range of epochs, one map for each epoch.
    pub fn actors(&self, partition: Partition, epochs: Range<u64>) -> impl Iterator<Item = &Actors> {
        // `range` panics if the start is after the end.
        let first = epochs.start.min(epochs.end);
        self.actors.range((partition, first)..(partition, epochs.end)).map(|(_, actors)| actors)
    }

    /// Counts the actors in the ownership terms that `matches` accepts.
    pub fn count_actors(&self, matches: impl Fn(&OwnershipTerm) -> bool) -> u32 {
        let is_counted = |actors: &&Actors| actors.values().next().is_some_and(|one| matches(&one.term));
        self.actors.values().filter(is_counted).map(|actors| actors.len() as u32).sum()
    }

    pub fn mailboxes(&self) -> Vec<Arc<Mailbox>> {
        self.actors.values().flat_map(IndexMap::values).cloned().collect()
    }
}

/// The activity of all live actors on one node.
#[derive(Default)]
pub(super) struct Activity {
    pub phases: Phases,
    /// The open mailbox of each active key, of all kinds.
    pub mailboxes: DashMap<MapKey, Arc<Mailbox>, RandomState>,
    state: Mutex<State>,
    /// True once anything has waited in [`Self::until`]. Before that, the end of a message notifies nobody.
    is_watched: AtomicBool,
    changed: Notify,
}

impl Activity {
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Returns a key's mailbox on this node, without opening one.
    #[inline]
    pub fn find(&self, kind: &str, key: &str) -> Option<Arc<Mailbox>> {
        let mailbox = self.mailboxes.get(&MapKey::new(kind, key))?;
        mailbox.preload();
        Some(mailbox.clone())
    }

    /// Removes a closed mailbox, unless its key has a new one already.
    pub fn forget(&self, mailbox: &Arc<Mailbox>) {
        self.mailboxes
            .remove_if(&MapKey::new(&mailbox.target.kind, &mailbox.target.key), |_, known| Arc::ptr_eq(known, mailbox));
    }

    /// Counts an event for the metrics. `label` is empty if the metric has only the kind as its label.
    pub fn count(&self, metric: Metric, kind: &Arc<str>, label: &'static str) {
        *self.lock().events.entry((metric, kind.clone(), label)).or_default() += 1;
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
    #[inline]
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

        state.actors.entry((term.partition, term.epoch)).or_default().insert(mailbox.target.clone(), mailbox.clone());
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
        let mut state = kind.activity.lock();
        let Some(actors) = state.actors.get_mut(&epoch) else { return };
        // After an idle stop, the key's next actor may already have registered.
        if actors.get(target).is_some_and(|mailbox| Arc::ptr_eq(mailbox, &self.0)) {
            actors.swap_remove(target);
        }
        if actors.is_empty() {
            state.actors.remove(&epoch);
            kind.activity.note_change();
        }
    }
}
