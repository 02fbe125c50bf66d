//! Runs the background work that commits leave behind: intents, the [alarms](crate::write::limits) of budgets and
//! quotas, stored timers and unfinished flows.
//!
//! The first three each have a linked child actor, which starts with its first job and stops when the partition reloads
//! or stops. The partition keeps the pending work, so a child that fails loses nothing. The partition advances flows
//! itself.

mod due_tracker;
pub(super) mod flows;
pub(super) mod flows_left;
mod generated_keys;
mod jobs;
mod outbox;
mod retention;

use crate::env::Env;
use crate::supervision::{Child, Role};
use crate::write::deferred;
use due_tracker::DueTracker;
use generated_keys::GeneratedKeys;
use leasehold_backend::Taken;
use leasehold_core::decision::ChangeSet;
use leasehold_core::record::limits::Alarm;
use leasehold_core::record::{Intent, Kinded, Record, Timer};
use leasehold_core::time::TimestampMs;
use outbox::Outbox;
use ractor::{ActorCell, ActorId};
use retention::Unreported;
use std::time::Duration;
use tokio::sync::watch;

/// A kind of reconciler.
#[derive(Clone, Copy)]
enum Kind {
    /// Delivers intents to other partitions.
    Delivery,
    /// Maintains budgets and quotas.
    Upkeep,
    /// Fires stored timers.
    Timers,
}

impl Kind {
    /// In the order in which they stop.
    const ALL: [Self; 3] = [Self::Delivery, Self::Upkeep, Self::Timers];

    const fn role(self) -> Role {
        match self {
            Self::Delivery => Role::Delivery,
            Self::Upkeep => Role::Upkeep,
            Self::Timers => Role::Timers,
        }
    }
}

struct Reconciler {
    child: Child,
    /// The number of jobs that have not reported yet.
    jobs: usize,
}

/// The child actors of a partition, and the related state that survives a reload.
pub(super) struct Reconcilers {
    children: [Reconciler; Kind::ALL.len()],
    /// Held while this partition has work for any partition pending. Tests wait until no partition holds one.
    busy: Option<watch::Receiver<()>>,
    /// The monotonic time of the last warning.
    warned_at: Option<Duration>,
    /// Delays the stored timers after a reload interrupted their job, because one of them may have failed the commit.
    timers_paused_until: Option<TimestampMs>,
    /// The SDKs' idempotency keys that still need a timer for their deletion.
    pub generated_keys: GeneratedKeys,
    /// The notices for retention that wait for their commits.
    pub unreported: Unreported,
}

impl Reconcilers {
    pub fn new(env: &Env, taken: &Taken, supervisor: &ActorCell) -> Self {
        let child = |kind: Kind| Child::new(kind.role(), supervisor.clone(), &env.tree, Some(taken.partition));
        Self {
            children: Kind::ALL.map(|kind| Reconciler { child: child(kind), jobs: 0 }),
            busy: None,
            warned_at: None,
            timers_paused_until: None,
            generated_keys: GeneratedKeys::default(),
            unreported: Unreported::new(env, taken.partition, taken.previous_owner.is_some()),
        }
    }

    /// Finds a running child. A former one may still have a report or an event in the mailbox.
    fn find(&mut self, id: ActorId) -> Option<(Kind, &mut Reconciler)> {
        Kind::ALL.into_iter().zip(&mut self.children).find(|(_, one)| one.child.is(id))
    }

    /// Stops the children and discards their work. The next recovery finds it in the store.
    pub fn stop(&mut self, work: &mut PendingWork, now: TimestampMs) {
        for reconciler in &mut self.children {
            reconciler.child.stop();
            reconciler.jobs = 0;
        }
        if work.timers.has_job() {
            self.timers_paused_until = Some(now.plus(deferred::RETRY_MS));
        }
        *work = work.successor();
    }

    /// Registers the intents, the first timer and the first alarm that recovery found.
    pub fn inherit(&self, work: &mut PendingWork, records: Vec<Record>) {
        for record in records {
            work.alarms.note(Alarm::within(&record).map(|alarm| alarm.at));
            work.timers.note(Timer::within(&record).and_then(|timer| Some(timer.at).max(self.timers_paused_until)));
            if let Some(intent) = record.named::<Intent>() {
                work.outbox.inherit(intent);
            }
        }
    }

    /// Returns true while a commit or a job is outstanding.
    pub fn is_pending(&self, work: &PendingWork, durable: u64) -> bool {
        self.children.iter().any(|one| one.jobs > 0)
            || !work.outbox.is_empty()
            || work.alarms.has_staged()
            || work.timers.has_staged()
            || work.cleared_in > durable
    }
}

/// The work that one generation has for the reconcilers.
#[derive(Default)]
pub(super) struct PendingWork {
    pub outbox: Outbox,
    /// The commit that deletes the last delivered intent.
    cleared_in: u64,
    /// The alarms of limits.
    alarms: DueTracker,
    /// The stored timers.
    timers: DueTracker,
}

impl PendingWork {
    /// Returns an empty state whose intent numbers continue from this one.
    pub fn successor(&self) -> Self {
        Self { outbox: self.outbox.successor(), ..Self::default() }
    }

    /// Registers the intents, alarms and timers of staged changes.
    pub fn staged(&mut self, set: &ChangeSet, commit: u64) {
        self.outbox.staged(commit);
        let written = set.changes.iter().filter_map(|change| change.new.as_ref());
        self.alarms.stage(written.clone().filter_map(Alarm::within).map(|alarm| alarm.at), commit);
        self.timers.stage(written.filter_map(Timer::within).map(|timer| timer.at), commit);
    }

    /// Returns the time of the next job for alarms or timers.
    pub fn next_due(&self) -> Option<TimestampMs> {
        self.alarms.next_due().into_iter().chain(self.timers.next_due()).min()
    }
}
