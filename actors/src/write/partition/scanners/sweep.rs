//! Tracks the sweep through a partition's timers after a step of the clock.

use crate::env::time::StepCount;
use leasehold_backend::{DueEntry, StoreResult};
use leasehold_core::time::TimestampMs;
use std::collections::HashSet;
use uuid::Uuid;

/// Timers that one read of a sweep lists.
pub(crate) const PAGE: usize = 256;

/// The progress of a sweep through the stored timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scan {
    /// The next page follows this place.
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
    /// Executions that changed since the step. None when this life began after it.
    pub(crate) changed: Option<HashSet<Uuid>>,
    /// True after a failed read, until the next heartbeat.
    pub(crate) stalled: bool,
}

/// The steps that a partition has dealt with.
#[derive(Debug, Default)]
pub(crate) struct Rebasing {
    pub(crate) seen: StepCount,
    /// Steps back whose sweep has ended.
    pub(crate) swept_back: u64,
    /// Counts sweeps, so that a late page of an earlier one is dropped.
    pub(crate) round: u64,
    pub(crate) sweep: Option<Sweep>,
}

impl Rebasing {
    /// Notes that an execution has changed in the present era.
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

    /// Takes in a page of timers.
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
