//! Logs failures for operators, in a bounded number of lines per heartbeat.
//!
//! One bad deploy can fail thousands of executions a second. So only the first permanent failures get a line each, and
//! the rest are counted. Each heartbeat of the node logs the counts and resets them.

use leasehold_core::envelope::readable;
use leasehold_core::record::Execution;
use leasehold_core::state::{OwnershipState, TerminalOutcome};
use parking_lot::Mutex;
use std::collections::BTreeSet;

/// The most permanent failures that are logged individually between two heartbeats.
const FAILURES_NAMED: u64 = 20;

/// The most workers that the line about expired leases names.
const WORKERS_NAMED: usize = 5;

/// The most characters of a failure's reason that are logged.
const REASON_CHARS: usize = 200;

/// The counts since the last heartbeat.
#[derive(Default)]
struct Sums {
    /// Executions that failed permanently.
    failed: u64,
    /// Leases that expired.
    lapsed: u64,
    /// The first few workers whose leases expired.
    workers: BTreeSet<String>,
    partitions_lost: u64,
}

/// Sums up the failures of a node.
#[derive(Default)]
pub(crate) struct FailureLog(Mutex<Sums>);

fn has_failed(execution: &Execution) -> bool {
    matches!(execution.vector().terminal_outcome(), TerminalOutcome::Failed | TerminalOutcome::Expired)
}

/// Returns true if the execution's lease has expired and no worker has claimed it again.
pub(crate) fn has_lapsed(execution: &Execution) -> bool {
    execution.vector().ownership_state() == OwnershipState::LeaseExpiredReclaimable
}

/// Returns true when a change is a permanent failure or the expiry of a lease.
pub(crate) fn is_failure(old: &Execution, new: &Execution) -> bool {
    let is_final = has_failed(new) && !has_failed(old) && new.has_ended_for_good();
    // A task that was given back may return to an earlier expired lease, which is not a new failure.
    is_final || (has_lapsed(new) && !has_lapsed(old) && !new.withdraws_attempt_of(old))
}

impl FailureLog {
    /// Counts a change that [`is_failure`] has selected, once it is durable.
    pub(crate) fn note(&self, execution: &Execution) {
        let mut sums = self.0.lock();
        if has_lapsed(execution) {
            sums.lapsed += 1;
            if sums.workers.len() < WORKERS_NAMED {
                sums.workers.extend(execution.lease.iter().map(|lease| lease.worker_instance_id.to_string()));
            }
            return;
        }

        sums.failed += 1;
        if sums.failed <= FAILURES_NAMED {
            let reason: String =
                execution.failure_reason.iter().flat_map(|text| readable(text).chars()).take(REASON_CHARS).collect();
            tracing::warn!(
                execution = %execution.id,
                kind = &*execution.spec.kind,
                lane = execution.lane_id.as_str(),
                attempts = execution.total_attempt_count,
                reason,
                "an execution failed permanently"
            );
        }
    }

    /// Notes that the node no longer serves a partition.
    pub(crate) fn partition_lost(&self) {
        self.0.lock().partitions_lost += 1;
    }

    /// Logs the sums since the last call.
    pub(crate) fn flush(&self) {
        let Sums { failed, lapsed, workers, partitions_lost } = std::mem::take(&mut *self.0.lock());
        if failed > FAILURES_NAMED {
            tracing::warn!(
                count = failed - FAILURES_NAMED,
                "more executions failed permanently than were logged individually; list them with `leasehold search \
                 --state failed`"
            );
        }
        if lapsed > 0 {
            tracing::warn!(count = lapsed, ?workers, "leases expired because their workers stopped renewing them");
        }
        if partitions_lost > 0 {
            tracing::warn!(count = partitions_lost, "partitions lost");
        }
    }
}
