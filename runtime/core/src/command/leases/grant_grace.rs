//! `grant_grace`: gives a worker extra time to report after an outage of the engine. See
//! `docs/design/workers.md#grace-after-an-outage`.
//!
//! The partition decides this before any other command on an overdue lease. It postpones a live lease's expiry, timeout
//! and deadline. If the attempt has already ended, it extends the lease and the quota slot that linger until the
//! handler stops. It never revives a lease that is marked as expired.
//!
//! Without this, an outage would cost every running task its lease, although its worker is healthy. For timeouts that a
//! worker's call triggers instead of a timer, see `worker_calls.rs`.

use crate::command::flow::{FlowView, Halt, On};
use crate::command::{Command, PartitionRule, Subject, limits, steps};
use crate::decision::Context;
use crate::ids::ExecutionId;
use crate::index::next_due;
use crate::record::limits::Lingering;
use crate::record::{Execution, Grace, Lease, RecordKey};
use crate::time::TimestampMs;
use std::sync::Arc;

/// The time that a worker waits for a response. The lease's TTL is used instead if it is shorter.
const REQUEST_MS: u64 = 30_000;

/// The time allowed for a worker's backoff and its next request.
const RETRY_MS: u64 = 5000;

/// A lease gets no more grace once its consecutive grace periods add up to more than this many full ones.
const GRACES_MAX: u64 = 2;

/// Arguments of `grant_grace`. Only the owner of the partition sends it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct GrantGrace {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The last time at which the partition could not commit.
    pub outage_until: TimestampMs,
    /// True if the outage is delaying the execution's last commit. The worker then cannot have used an earlier grace
    /// period, so this one does not count toward the maximum.
    pub is_held_up: bool,
    /// True if the worker may have died together with a node, in which case its task may have caused the crash.
    pub is_suspect: bool,
}

/// Returns the lease, unless it is marked as expired or revoked.
fn live_lease(execution: &Execution) -> Option<&Lease> {
    execution.lease.as_deref().filter(|_| !execution.vector().is_reclaimable())
}

impl GrantGrace {
    /// Returns true if the lease, or any timer that a grace period would postpone, is due.
    pub fn is_overdue(execution: &Execution, context: &Context) -> bool {
        let ends = match live_lease(execution) {
            Some(lease) => [Some(context.lease_expires_at(lease)), next_due(execution).map(|(at, _)| at)],
            // A corrupt extension is ignored here, because the next command reports it.
            None => [
                execution.lingers_until().ok().flatten(),
                execution.extension::<Lingering>().ok().flatten().map(|kept| kept.until),
            ],
        };
        ends.into_iter().flatten().any(|at| at <= context.now) || execution.times_out_on_call(context.now)
    }

    /// Returns true if the command carries the remaining timeout over to a later run. It then needs a grace first, so
    /// that an outage is not deducted from that time.
    pub fn saves_timeout(command: &Command, execution: &Execution) -> bool {
        matches!(command, Command::Suspend(_) | Command::Delay(_) | Command::WaitChildren(_))
            && execution.timeout_on_call().is_some()
            && execution.grace().is_none()
    }

    /// Returns true if this command would give an overdue execution a grace period.
    pub fn applies_to(&self, execution: &Execution, now: TimestampMs) -> bool {
        self.next_grace(execution, now).is_some()
    }

    /// Computes the grace period to store, or `None` if the outage has not affected the execution or it has had too
    /// much.
    fn next_grace(&self, execution: &Execution, now: TimestampMs) -> Option<Grace> {
        let lease = live_lease(execution);
        // A lease that began after the outage was not affected by it.
        let began_at = lease.map_or(execution.last_transition_at, |lease| lease.acquired_at);
        if began_at >= self.outage_until {
            return None;
        }

        let length_ms = lease.map_or(REQUEST_MS, |lease| lease.ttl_ms.min(REQUEST_MS)) + RETRY_MS;
        // A renewal after the last grace period shows that the worker is alive, so the total starts again from zero.
        let previous = execution.grace().filter(|last| lease.is_none_or(|lease| lease.last_renewed_at <= last.until));
        let previous_total_ms = previous.map_or(0, |last| last.total_ms);
        if previous_total_ms > GRACES_MAX * length_ms {
            return None;
        }

        let until = self.grace_starts_at(execution, now).plus(length_ms);
        // If the lease ran out before the outage ended, that expiry is *excused*: it does not count toward the reclaim
        // limit. There is no excuse if the task may have caused the crash.
        let excuses_expiry = !self.is_suspect && lease.is_some_and(|lease| lease.expires_at <= self.outage_until);
        // A long lease may expire after its grace period is over. Store the grace once anyway, to excuse that expiry.
        let has_effect = until > now || (excuses_expiry && previous.is_none());
        if !has_effect {
            return None;
        }

        let added_ms = if self.is_held_up { 0 } else { until.since(now) };
        let excused_until = excuses_expiry.then_some(self.outage_until);
        Some(Grace { lease_epoch: execution.lease_epoch, until, total_ms: previous_total_ms + added_ms, excused_until })
    }

    /// Returns the end of the outage, or the attempt's timeout if that is later and the next renewal would trigger it.
    ///
    /// Waiting for the server uses up a handler's time even if the outage ended long before the timeout.
    fn grace_starts_at(&self, execution: &Execution, now: TimestampMs) -> TimestampMs {
        match execution.attempt_timeout_at() {
            Some(timeout_at) if execution.times_out_on_call(now) => timeout_at.max(self.outage_until),
            _ => self.outage_until,
        }
    }
}

impl PartitionRule for GrantGrace {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let Some(execution) = view.find_execution(self.execution_id) else { return Ok(()) };
        let Some(grace) = self.next_grace(&execution, on.context.now) else { return Ok(()) };

        let mut next = Arc::unwrap_or_clone(execution);
        next.set_extension(&grace)?;
        next.last_mutation_at = on.context.now;
        steps::prolong_linger(view, &mut next, grace.until)?;
        limits::prolong_slot(view, &mut next, grace.until)?;
        view.put_execution(Arc::new(next));
        Ok(())
    }
}
