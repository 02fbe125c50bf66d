//! Holds the next timers of a partition's executions, and the alarm that wakes its actor.
//!
//! An execution's timer is the next time at which it needs a decision, such as the end of a delay or a timeout. The
//! store indexes the timers of unclaimed executions, and a `Window` holds the first of them. Claimed executions are all
//! in memory, so their timers are too.

use super::window::Window;
use crate::supervision::Task;
use leasehold_backend::{DueEntry, PAGE_MAX};
use leasehold_core::index::{next_due, stored_due};
use leasehold_core::record::Execution;
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeSet, HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The due time and the id of an execution.
type Key = (TimestampMs, Uuid);

pub(crate) struct Timers {
    capacity: usize,
    /// The first timers of the store's index.
    stored: Window<Key>,
    /// All timers of claimed executions.
    claimed: BTreeSet<Key>,
    /// Executions whose timer has fired, and whose records are being loaded.
    settling: HashSet<Uuid>,
    /// The commit of each fired timer that is not durable yet, added by `tick.rs`. The node counts them by the
    /// references to the `Arc`, to limit timers to half of the commit capacity and leave room for claims.
    pub fired: VecDeque<(u64, Arc<()>)>,
    /// True if due timers wait for room in a commit. `tick.rs` sets it, and the end of a commit clears it.
    pub awaits_room: bool,
    /// The task that sends the next tick, with its monotonic time.
    alarm: Option<(Duration, Task)>,
}

/// Returns an execution's entry in the store's index of timers, if it has one.
fn stored_key(execution: &Execution) -> Option<Key> {
    stored_due(execution).map(|at| (at, execution.id.uuid()))
}

/// Returns the next timer of a claimed execution.
fn claimed_key(execution: &Execution) -> Option<Key> {
    if !execution.vector().is_active() {
        return None;
    }
    next_due(execution).map(|(at, _)| (at, execution.id.uuid()))
}

impl Timers {
    pub fn new(capacity: usize) -> Self {
        Self {
            capacity,
            stored: Window::unknown(capacity),
            claimed: BTreeSet::new(),
            settling: HashSet::new(),
            fired: VecDeque::new(),
            awaits_room: false,
            alarm: None,
        }
    }

    /// Returns the empty state for the partition's next load from the store (`Generation`). Only the alarm is kept.
    pub fn successor(&mut self) -> Self {
        Self { alarm: self.alarm.take(), ..Self::new(self.capacity) }
    }

    /// Returns the number of stored timers that recovery reads.
    pub fn first_page(&self) -> usize {
        self.capacity.clamp(1, PAGE_MAX)
    }

    /// Registers the stored timers that recovery found.
    pub fn recover(&mut self, found: Vec<DueEntry>) {
        self.end_scan(Some(found), self.first_page());
    }

    /// Registers the timer of a claimed execution that recovery found.
    pub fn inherit(&mut self, execution: &Execution) {
        self.claimed.extend(claimed_key(execution));
    }

    /// Updates the timers for a staged change.
    pub fn follow(&mut self, old: Option<&Execution>, new: Option<&Execution>, commit: u64) {
        let before = old.and_then(stored_key);
        let after = new.and_then(stored_key);
        if before != after {
            if let Some(key) = before {
                self.stored.remove(key, commit);
            }
            if let Some(key) = after {
                self.stored.insert(key, commit);
            }
        }

        if let Some(key) = old.and_then(claimed_key) {
            self.claimed.remove(&key);
        }
        self.claimed.extend(new.and_then(claimed_key));
    }

    /// Forgets the changes and the fired timers up to a durable commit.
    pub fn durable(&mut self, commit: u64) {
        self.stored.durable(commit);
        while self.fired.pop_front_if(|(staged_in, _)| *staged_in <= commit).is_some() {}
    }

    /// See [`Window::begin_scan`].
    pub fn begin_scan(&mut self) -> Option<(Option<Key>, usize)> {
        self.stored.begin_scan()
    }

    /// Applies the result of a scan, which is `None` if it failed.
    pub fn end_scan(&mut self, found: Option<Vec<DueEntry>>, asked: usize) {
        let Some(found) = found else { return self.stored.abandon_scan() };
        let keys: Vec<_> = found.into_iter().map(|entry| (entry.due_at, entry.execution)).collect();
        self.stored.finish_scan(&keys, asked);
    }

    /// Returns the number of stored timers, if all of them are in memory.
    pub fn count_stored(&self) -> Option<usize> {
        self.stored.holds_all().then(|| self.stored.len())
    }

    /// Returns true while the first stored timer is unknown.
    pub fn is_reading(&self) -> bool {
        self.stored.len() == 0 && !self.stored.holds_all()
    }

    /// Returns the monotonic time of the alarm.
    pub fn alarm(&self) -> Option<Duration> {
        self.alarm.as_ref().map(|(until, _)| *until)
    }

    /// Returns the claimed executions that have a timer.
    pub fn claimed(&self) -> impl Iterator<Item = Uuid> {
        self.claimed.iter().map(|(_, id)| *id)
    }

    /// Returns the executions that are due: at most `max` unclaimed ones, then at most `max` claimed ones.
    pub fn due(&self, now: TimestampMs, max: usize) -> impl Iterator<Item = Uuid> {
        let is_due = move |(at, _): &Key| *at <= now;
        let claimed = self.claimed.iter().copied().take_while(is_due).take(max);
        self.stored.iter().take_while(is_due).take(max).chain(claimed).map(|(_, id)| id)
    }

    /// Returns the time of the first timer that has not fired, among the first `max` of each kind.
    pub fn next_due(&self, max: usize) -> Option<TimestampMs> {
        let waits = |(_, id): &Key| !self.settling.contains(id);
        let firsts = [self.stored.iter().take(max).find(waits), self.claimed.iter().copied().take(max).find(waits)];
        firsts.into_iter().flatten().map(|(at, _)| at).min()
    }

    /// Marks an execution's due timer as being applied (*settling*). Returns false if it already is.
    pub fn begin_settling(&mut self, id: Uuid) -> bool {
        self.settling.insert(id)
    }

    pub fn is_settling(&self, id: Uuid) -> bool {
        self.settling.contains(&id)
    }

    pub fn end_settling(&mut self, id: Uuid) {
        self.settling.remove(&id);
    }

    /// Sets the alarm, unless it is already set for that time or earlier. `start` spawns the task that sleeps.
    pub fn wake_at(&mut self, until: Duration, start: impl FnOnce() -> Task) {
        if self.alarm.as_ref().is_none_or(|(set, _)| *set > until) {
            self.alarm = Some((until, start()));
        }
    }

    /// Forgets the alarm after a tick, and returns the time for which it was set.
    pub fn take_alarm(&mut self) -> Option<Duration> {
        self.alarm.take().map(|(until, _)| until)
    }

    pub fn stop_alarm(&mut self) {
        self.alarm = None;
    }
}
