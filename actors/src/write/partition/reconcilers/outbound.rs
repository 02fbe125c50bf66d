//! Tracks the dealings of one life of a partition with other partitions, and with its stored alarms and timers.

use super::agenda::Agenda;
use super::outbox::Outbox;
use crate::write::messages::{ClaimRequest, ClaimSink};
use leasehold_core::decision::ChangeSet;
use leasehold_core::record::limits::Alarm;
use leasehold_core::record::{Intent, Kinded, Record, Timer};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use uuid::Uuid;

#[derive(Default)]
pub(crate) struct Outbound {
    /// Dropping the set aborts its tasks.
    pub tasks: JoinSet<()>,
    /// The number of tasks whose news has not come.
    pub running: usize,
    /// Held while anything is under way.
    pub busy: Option<watch::Receiver<()>>,
    /// The monotonic time of the last warning.
    pub warned_at: Option<Duration>,
    pub outbox: Outbox,
    /// The commit that deletes the last delivered intent.
    pub cleared_in: u64,

    /// Claims that wait for rulings, with their candidates.
    pub claims: BTreeMap<u64, (Box<ClaimRequest>, ClaimSink, Vec<Uuid>)>,
    pub claims_begun: u64,
    /// Admitted candidates with their tickets, and the monotonic time until which each counts.
    pub passes: BTreeMap<Uuid, (Option<u64>, Duration)>,

    /// The alarms of limits.
    pub alarms: Agenda,
    /// The stored timers.
    pub timers: Agenda,
    /// Delays inherited timers after a life that ended in their turn. One of them may have failed its commit.
    pub timers_rest_until: Option<TimestampMs>,
}

impl Outbound {
    /// Takes in the intents, the first timer and the first alarm that recovery found.
    pub fn inherit(&mut self, records: Vec<Record>) {
        for record in records {
            self.alarms.note(Alarm::within(&record).map(|alarm| alarm.at));
            self.timers.note(Timer::within(&record).and_then(|timer| Some(timer.at).max(self.timers_rest_until)));
            if let Some(intent) = record.named::<Intent>() {
                self.outbox.inherit(intent);
            }
        }
    }

    /// Follows staged changes.
    pub fn staged(&mut self, set: &ChangeSet, commit: u64) {
        self.outbox.staged(commit);
        let written = set.changes.iter().filter_map(|change| change.new.as_ref());
        self.alarms.stage(written.clone().filter_map(Alarm::within).map(|alarm| alarm.at), commit);
        self.timers.stage(written.filter_map(Timer::within).map(|timer| timer.at), commit);
    }

    /// Returns true while a commit or a delivery is outstanding.
    pub fn is_pending(&self, durable: u64) -> bool {
        !self.outbox.is_empty() || self.alarms.has_staged() || self.timers.has_staged() || self.cleared_in > durable
    }

    /// Returns the time of the next turn of alarms or timers.
    pub fn next_due(&self) -> Option<TimestampMs> {
        self.alarms.next_due().into_iter().chain(self.timers.next_due()).min()
    }
}
