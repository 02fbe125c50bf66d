//! Tracks the runs in progress, and how long the runs of each kind usually take.
//!
//! Comparing the two reveals a handler that hangs although its worker keeps renewing the lease. `silent_ms` is the time
//! since a run last finished a step or reported progress. The usual duration counts only the runs that completed or
//! began to wait.

use super::histogram::{Histogram, WORK};
use super::labels::Labels;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::record::Execution;
use leasehold_core::state::OwnershipState;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Fewer runs than this say too little about a kind.
const SAMPLES_MIN: u64 = 5;

/// A kind in its namespace.
pub(crate) type KindKey = (Namespace, String);

/// A run that has not finished yet.
#[derive(Serialize, Deserialize)]
pub(crate) struct OpenRun {
    pub execution_id: ExecutionId,
    pub kind: KindKey,
    pub lane_id: LaneId,
    /// The time since its claim, or since its last step or progress report.
    pub silent_ms: u64,
}

/// The leased executions of a partition that have no timeout. Nothing ends them if their handlers hang.
#[derive(Default)]
pub(crate) struct OpenRuns(BTreeMap<ExecutionId, Running>);

struct Running {
    execution: Arc<Execution>,
    /// The length of its journal, or `None` if that is unreadable.
    journal_length: Option<u64>,
    /// The last time at which its journal grew. The record does not keep it.
    stepped_at: Option<TimestampMs>,
}

impl OpenRuns {
    /// Stores the latest version of an execution, or forgets the execution if that version is not running.
    pub(super) fn update(&mut self, id: ExecutionId, version: Option<&Arc<Execution>>) {
        let running = version.filter(|execution| execution.vector().ownership_state() == OwnershipState::Leased);
        let Some(execution) = running.filter(|execution| execution.attempt_timeout.is_none()) else {
            self.0.remove(&id);
            return;
        };

        let known = self.0.get(&id);
        let journal_length = match execution.journal() {
            Ok(journal) => Some(journal.map_or(0, |journal| journal.length)),
            Err(error) => {
                // Each renewal comes here, so only the first one logs.
                if known.is_none_or(|known| known.journal_length.is_some()) {
                    tracing::error!(
                        execution_id = %id,
                        %error,
                        "the journal of a running execution cannot be read; run `leasehold doctor --deep`"
                    );
                }
                None
            }
        };

        let has_grown = journal_length > known.and_then(|known| known.journal_length).or(Some(0));
        let stepped_at =
            if has_grown { Some(execution.last_mutation_at) } else { known.and_then(|known| known.stepped_at) };
        self.0.insert(id, Running { execution: execution.clone(), journal_length, stepped_at });
    }

    /// Returns the runs that have been silent for at least `least_ms`.
    pub fn silent_for(&self, least_ms: u64, now: TimestampMs) -> impl Iterator<Item = OpenRun> {
        self.0.values().filter_map(move |Running { execution, stepped_at, .. }| {
            let claimed_at = execution.lease.as_ref()?.acquired_at;
            let progressed_at = execution.progress.updated_at.max(*stepped_at);
            let silent_ms = now.since(progressed_at.map_or(claimed_at, |at| at.max(claimed_at)));
            (silent_ms >= least_ms).then(|| OpenRun {
                execution_id: execution.id,
                kind: (execution.spec.namespace.clone(), execution.spec.kind.to_string()),
                lane_id: execution.lane_id.clone(),
                silent_ms,
            })
        })
    }
}

/// The durations of the runs that have completed or begun to wait since the node started, by kind.
///
/// A sliding window would forget a kind whose handlers all hang, and would never know a nightly one.
#[derive(Clone, Default)]
pub(crate) struct RunTimes {
    /// The kinds that are tracked, which bounds their number.
    admitted: Labels<KindKey, 500>,
    by_kind: BTreeMap<KindKey, Histogram>,
}

impl RunTimes {
    pub(super) fn add(&mut self, kind: KindKey, runs: &Histogram) {
        if runs.count() > 0 && self.admitted.admit(&kind, kind.0.as_str()) {
            self.by_kind.entry(kind).or_default().merge(runs);
        }
    }

    pub fn of(&self, kind: &KindKey) -> Histogram {
        self.by_kind.get(kind).copied().unwrap_or_default()
    }
}

/// Returns the time within which 99 % of these runs have finished, if there are enough of them.
pub(crate) fn usual_ms(runs: &Histogram) -> Option<u64> {
    runs.p99(&WORK).filter(|_| runs.count() >= SAMPLES_MIN)
}
