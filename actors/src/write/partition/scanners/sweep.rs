//! Tracks the progress of a *sweep*, which adjusts a partition's timers after the clock has jumped.
//!
//! The sweep shifts each execution's lease, backoff and attempt timeout by the size of that [step](crate::env::time),
//! so that they keep their duration. `rebase.rs` does that work, and this file holds its state.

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

/// A sweep in progress.
#[derive(Debug)]
pub(crate) struct Sweep {
    /// The executions to rebase next, once their records are loaded.
    pub(crate) pending: Vec<Uuid>,
    pub(crate) scan: Scan,
    /// True while a page is being read.
    pub(crate) scanning: bool,
    /// The scan must wait until this commit is durable, or it would miss timers that were staged before the step.
    pub(crate) after_commit: u64,
    /// The executions that changed since the step, which must not be shifted again. Their timestamps cannot show this,
    /// because the same time occurs twice after a backward step.
    ///
    /// `None` if unknown, as after a reload. An ambiguous timestamp then counts as after the step, which can make a
    /// timer late but never early.
    pub(crate) changed: Option<HashSet<Uuid>>,
    /// True after a failed read, until the next heartbeat.
    pub(crate) stalled: bool,
}

/// The clock steps that a partition has handled.
#[derive(Debug, Default)]
pub(crate) struct Rebasing {
    /// The clock's count of steps when the last sweep began.
    pub(crate) seen: StepCount,
    /// The number of backward steps whose sweep has finished. Only those need a scan of the stored timers. A forward
    /// step makes timers due early, and they are rebased when they fire.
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
