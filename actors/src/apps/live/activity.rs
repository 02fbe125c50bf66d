//! Tracks the live actors and the accepted messages of a node, so that a handover or a shutdown can wait for them.
//!
//! When a partition moves, each of its actors forwards its queued messages to the next owner, and then runs its stop
//! hook. The next owner waits until no actor of the old [ownership term](crate::apps::ownership_term) is registered
//! here.
//!
//! A method may return first, and compute its reply afterwards in a separate task. Such *late replies* are counted
//! apart from the pending messages. The [parent module](crate::apps::live) explains asks, tells and hooks.

use super::mailbox::{Mailbox, Progress};
use crate::apps::flag::Flag;
use crate::apps::ownership_term::OwnershipTerm;
use crate::shared::meters::Histogram;
use crate::shared::meters::table::Metric;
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

/// The counters of one kind of actors on this node.
#[derive(Default)]
pub(super) struct Counters {
    /// The pending messages in the low 32 bits and the late replies in the high 32 bits, so that one atomic operation
    /// reads both.
    messages: AtomicU64,
    /// The pending tells that are in an outbox, or are being sent to the next owner. They do not count toward
    /// `messages_max`.
    pub outgoing: AtomicU64,
    /// The number of the next ask that an actor of this kind makes.
    pub asks: AtomicU64,
    /// The calls that have returned.
    pub calls: Mutex<Calls>,
    /// Actors whose start hook has ended and whose stop hook has not.
    pub started: AtomicU64,
    /// The panics in this kind's methods and hooks.
    pub panics: AtomicU64,
    /// The number of always-running actors (`singleton.rs`) that have not yet tried to start.
    pub unstarted_singletons: AtomicU64,
}

impl Counters {
    /// A message that is queued, running or being forwarded.
    pub const PENDING: u64 = 1;
    /// A message whose method has ended, and whose reply is still being computed.
    pub const LATE: u64 = 1 << 32;

    /// Adds [`Self::PENDING`] or [`Self::LATE`]. Returns the previous number of pending messages.
    pub fn add(&self, weight: u64) -> u64 {
        self.messages.fetch_add(weight, Ordering::SeqCst) % Self::LATE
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

/// The outcomes and durations of calls. The outcome of a late reply is counted in `State::events` instead.
#[derive(Default)]
pub(super) struct Calls {
    pub ok: u64,
    pub failed: u64,
    pub durations: Histogram,
}

impl Calls {
    pub fn merge(&mut self, other: &Self) {
        self.ok += other.ok;
        self.failed += other.failed;
        self.durations.merge(&other.durations);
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

    /// Counts the actors in the ownership terms that `matches` accepts.
    pub fn count_actors(&self, matches: impl Fn(&OwnershipTerm) -> bool) -> u32 {
        let is_counted =
            |actors: &&BTreeMap<Name, Arc<Mailbox>>| actors.values().next().is_some_and(|one| matches(&one.term));
        self.actors.values().filter(is_counted).map(|actors| actors.len() as u32).sum()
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
