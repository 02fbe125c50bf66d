//! Tracks the earliest time among the stored records of one kind, which sort by time.
//!
//! The records stay in the store. At that time a turn scans them, and reports the next time.

use leasehold_core::record::AT_ONCE;
use leasehold_core::time::TimestampMs;
use std::collections::VecDeque;

#[derive(Default)]
pub(crate) struct Agenda {
    /// The first stored time, unless the turn under way will find it.
    first: Option<TimestampMs>,
    /// Staged times with their commits. A scan does not find them yet.
    staged: VecDeque<(u64, TimestampMs)>,
    has_job: bool,
}

impl Agenda {
    /// Takes in a stored time.
    pub fn note(&mut self, at: Option<TimestampMs>) {
        self.first = self.first.into_iter().chain(at).min();
    }

    /// Takes in the times that a commit will store.
    pub fn stage(&mut self, times: impl Iterator<Item = TimestampMs>, commit: u64) {
        self.staged.extend(times.min().map(|at| (commit, at)));
    }

    pub fn has_job(&self) -> bool {
        self.has_job
    }

    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    /// Returns the time of the next turn.
    pub fn next_due(&self) -> Option<TimestampMs> {
        self.first.filter(|_| !self.has_job)
    }

    /// Begins a turn if one is due, and returns the time up to which it acts. Reads the time only if it has to.
    pub fn begin_job(&mut self, durable: u64, until: impl FnOnce() -> TimestampMs) -> Option<TimestampMs> {
        while let Some((_, at)) = self.staged.pop_front_if(|(commit, _)| *commit <= durable) {
            self.note(Some(at));
        }
        let at = self.next_due()?;
        let until = Some(until()).filter(|until| at <= *until)?;
        (self.first, self.has_job) = (None, true);
        Some(until)
    }

    /// Makes a turn that is under way due again.
    pub fn abandon(&mut self) {
        self.end_job(self.has_job.then_some(AT_ONCE));
    }

    pub fn end_job(&mut self, next: Option<TimestampMs>) {
        self.has_job = false;
        self.note(next);
    }
}
