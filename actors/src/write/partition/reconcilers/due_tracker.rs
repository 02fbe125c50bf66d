//! Tracks the earliest time among the stored records of one kind, which sort by time.
//!
//! The records stay in the store. When that time comes, a reconciler job scans them and reports the next time.
//!
//! A partition has one tracker for its stored timers, and one for the alarms of its limits. It can thus sleep until the
//! first of them without holding them all in memory.

use leasehold_core::record::AT_ONCE;
use leasehold_core::time::TimestampMs;
use std::collections::VecDeque;

#[derive(Default)]
pub(crate) struct DueTracker {
    /// The earliest stored time, unless the running job will find it.
    first: Option<TimestampMs>,
    /// Staged times with their commits. A scan does not find them yet.
    staged: VecDeque<(u64, TimestampMs)>,
    /// True while a job is running. Only one runs at a time.
    has_job: bool,
}

impl DueTracker {
    /// Records the time of a stored record.
    pub fn note(&mut self, at: Option<TimestampMs>) {
        self.first = self.first.into_iter().chain(at).min();
    }

    /// Records the earliest of the times that a commit will store.
    pub fn stage(&mut self, times: impl Iterator<Item = TimestampMs>, commit: u64) {
        self.staged.extend(times.min().map(|at| (commit, at)));
    }

    pub fn has_job(&self) -> bool {
        self.has_job
    }

    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    /// Returns the time of the next job, unless one is running.
    pub fn next_due(&self) -> Option<TimestampMs> {
        self.first.filter(|_| !self.has_job)
    }

    /// Starts a job if one is due, and returns the time up to which it acts.
    ///
    /// `durable` is the number of the last durable commit. `until` reads the clock, and is called only if a record
    /// exists.
    pub fn begin_job(&mut self, durable: u64, until: impl FnOnce() -> TimestampMs) -> Option<TimestampMs> {
        while let Some((_, at)) = self.staged.pop_front_if(|(commit, _)| *commit <= durable) {
            self.note(Some(at));
        }

        let at = self.next_due()?;
        let until = Some(until()).filter(|until| at <= *until)?;

        self.first = None;
        self.has_job = true;
        Some(until)
    }

    /// Makes the running job due again, after its reconciler has failed.
    pub fn abandon(&mut self) {
        self.end_job(self.has_job.then_some(AT_ONCE));
    }

    /// Records that the job has finished. `next` is the earliest time among the records that it has left.
    pub fn end_job(&mut self, next: Option<TimestampMs>) {
        self.has_job = false;
        self.note(next);
    }
}
