//! Tracks the live actors and the accepted messages of a node, so that a handover or a shutdown can wait for them.

use crate::apps::ownership_term::OwnershipTerm;
use leasehold_backend::Clock;
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The kind and the key of an actor.
pub(super) type Name = (Arc<str>, Arc<str>);

/// The phases of a graceful shutdown, in their order. Each token is cancelled when its phase begins.
#[derive(Default)]
pub(super) struct Phases {
    /// The grace period replaces the usual time limits.
    pub begun: CancellationToken,
    /// Only forwarded messages and those from this node's actors are accepted.
    pub closed: CancellationToken,
    /// An actor stops as soon as its mailbox is empty.
    pub stopping: CancellationToken,
    /// The grace period is over, so no message starts.
    pub expired: CancellationToken,
    /// Whatever still runs is dropped.
    pub aborted: CancellationToken,
}

impl Phases {
    /// Waits for a time limit. A shutdown extends it until the actors are aborted.
    pub async fn time_limit(&self, clock: &dyn Clock, limit: Duration) {
        // The test kit's clock would jump over the limit while a hook does real I/O.
        if !clock.skips() {
            clock.sleep(limit).await;
            if !self.begun.is_cancelled() {
                return;
            }
        }
        self.aborted.cancelled().await;
    }
}

/// The progress of an actor's handover.
#[derive(Default)]
pub(super) struct Progress {
    /// Its queued messages have left.
    pub forwarded: CancellationToken,
    /// Its stop hook has ended.
    pub stopped: CancellationToken,
}

#[derive(Default)]
pub(super) struct State {
    /// The actors by partition and epoch.
    actors: BTreeMap<(Partition, u64), BTreeMap<Name, Arc<Progress>>>,
    /// Messages that are queued, running or being forwarded.
    pub pending: u64,
    /// Messages that were accepted, and neither handled nor passed on.
    pub dropped: u64,
    /// Actors whose start hook has ended and whose stop hook has not.
    pub started: u64,
    pub failed_stop_hooks: u64,
    /// The running stop hooks of actors that started before the `stopping` phase. Asks are accepted while there is one.
    pub awaited_stop_hooks: u64,
    /// The time until which actors may postpone the moves of a leaving node.
    pub leave_by: Option<Duration>,
}

impl State {
    pub fn is_empty(&self) -> bool {
        self.pending == 0 && self.actors.is_empty()
    }

    /// Returns the actors of a partition in a range of epochs, one map for each epoch.
    pub fn actors(
        &self,
        partition: Partition,
        epochs: Range<u64>,
    ) -> impl Iterator<Item = &BTreeMap<Name, Arc<Progress>>> {
        let first = epochs.start.min(epochs.end);
        self.actors.range((partition, first)..(partition, epochs.end)).map(|(_, actors)| actors)
    }
}

/// The activity of all keyed actors on one node.
#[derive(Default)]
pub(super) struct Activity {
    pub phases: Phases,
    state: Mutex<State>,
    emptied: Notify,
}

impl Activity {
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a condition, which is checked whenever the last message or an epoch's last actor ends.
    pub async fn until(&self, condition: fn(&State) -> bool) {
        loop {
            let emptied = self.emptied.notified();
            if condition(&self.lock()) {
                return;
            }
            emptied.await;
        }
    }

    /// Counts a message that enters a mailbox.
    pub fn accept(self: &Arc<Self>) -> Accepted {
        self.lock().pending += 1;
        Accepted { activity: self.clone(), is_settled: false }
    }

    /// Registers an actor, unless its ownership term has ended: the next owner may already have found that none is left
    /// here.
    pub fn register(self: &Arc<Self>, term: &OwnershipTerm, name: Name) -> Option<Registration> {
        let mut state = self.lock();
        if term.ended.is_cancelled() {
            return None;
        }

        let epoch = (term.partition, term.epoch);
        let progress = Arc::<Progress>::default();
        state.actors.entry(epoch).or_default().insert(name.clone(), progress.clone());
        Some(Registration { activity: self.clone(), epoch, name, progress })
    }
}

/// An accepted message. It counts as dropped unless it is settled.
pub(super) struct Accepted {
    activity: Arc<Activity>,
    is_settled: bool,
}

impl Accepted {
    /// Records that the message was handled, forwarded or returned to its caller.
    pub fn settle(mut self) {
        self.is_settled = true;
    }
}

impl Drop for Accepted {
    fn drop(&mut self) {
        let mut state = self.activity.lock();
        state.pending -= 1;
        state.dropped += u64::from(!self.is_settled);
        if state.pending == 0 {
            self.activity.emptied.notify_waiters();
        }
    }
}

/// Keeps an actor registered until it is dropped.
pub(super) struct Registration {
    activity: Arc<Activity>,
    epoch: (Partition, u64),
    name: Name,
    pub progress: Arc<Progress>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.progress.forwarded.cancel();
        self.progress.stopped.cancel();

        let mut state = self.activity.lock();
        let Some(actors) = state.actors.get_mut(&self.epoch) else { return };
        // After an idle stop, the key's next actor may already have registered.
        if actors.get(&self.name).is_some_and(|progress| Arc::ptr_eq(progress, &self.progress)) {
            actors.remove(&self.name);
        }
        if actors.is_empty() {
            state.actors.remove(&self.epoch);
            self.activity.emptied.notify_waiters();
        }
    }
}
