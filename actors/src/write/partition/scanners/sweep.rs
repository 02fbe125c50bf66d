//! Tracks the sweep through a partition's timers after a step of the clock.

use crate::env::time::StepCount;
use leasehold_backend::{DueEntry, StoreResult};
use leasehold_core::time::TimestampMs;
use std::collections::HashSet;
use uuid::Uuid;

/// The number of timers in one page of a sweep.
pub(crate) const PAGE: usize = 256;

/// The progress of a sweep through the stored timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scan {
    /// The next page starts after this cursor.
    After(Option<(TimestampMs, Uuid)>),
    /// The last page has come, or none is needed.
    Done,
}

#[derive(Debug)]
pub(crate) struct Sweep {
    /// Executions that wait for their records.
    pub(crate) pending: Vec<Uuid>,
    pub(crate) scan: Scan,
    pub(crate) scanning: bool,
    /// The store lists every timer from before the step once this commit is durable.
    pub(crate) after_commit: u64,
    /// Executions that changed since the step. `None` if this generation began after it.
    pub(crate) changed: Option<HashSet<Uuid>>,
    /// True after a failed read, until the next heartbeat.
    pub(crate) stalled: bool,
}

/// The clock steps that a partition has handled.
#[derive(Debug, Default)]
pub(crate) struct Rebasing {
    pub(crate) seen: StepCount,
    /// The number of backward steps whose sweep has finished.
    pub(crate) swept_back: u64,
    /// Counts sweeps, so that a late page of an earlier one is dropped.
    pub(crate) round: u64,
    pub(crate) sweep: Option<Sweep>,
}

impl Rebasing {
    /// Notes that an execution has changed since the last clock step.
    pub(crate) fn follow(&mut self, id: Uuid) {
        if let Some(Sweep { changed: Some(changed), .. }) = &mut self.sweep {
            changed.insert(id);
        }
    }

    /// Pauses or resumes the sweep.
    pub(crate) fn stall(&mut self, stalled: bool) {
        if let Some(sweep) = &mut self.sweep {
            sweep.stalled = stalled;
        }
    }

    /// Adds a page of timers to the sweep that requested it.
    pub(crate) fn scanned(&mut self, result: StoreResult<Vec<DueEntry>>, round: u64) {
        let Some(sweep) = self.sweep.as_mut().filter(|_| round == self.round) else { return };
        sweep.scanning = false;
        let Ok(page) = result else {
            sweep.stalled = true;
            return;
        };

        let last = page.last().map(|entry| (entry.due_at, entry.execution));
        sweep.scan = if page.len() < PAGE { Scan::Done } else { Scan::After(last) };
        sweep.pending.extend(page.iter().map(|entry| entry.execution));
    }
}
