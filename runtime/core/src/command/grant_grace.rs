//! `grant_grace`: gives a holder time to report after an outage of the engine.
//! See `docs/design/workers.md#grace-after-an-outage`.
//!
//! The owner sends it before any other command about an overdue lease. It defers the lapse, the timeout and the
//! deadline of a live lease, or else a lingering lease and a kept slot. It revives nothing.

use super::flow::{FlowView, Halt, On};
use super::{Command, Step, Subject, limits, steps};
use crate::decision::Context;
use crate::ids::ExecutionId;
use crate::index::next_due;
use crate::record::limits::Lingering;
use crate::record::{Execution, Grace, Lease, RecordKey};
use crate::time::TimestampMs;
use std::sync::Arc;

/// The time for which a worker waits for an answer. A shorter lease takes its place.
const REQUEST_MS: u64 = 30_000;

/// Covers the pause before a worker's next try, and that try.
const RETRY_MS: u64 = 5000;

/// A lease gets no further grace once it has had more than so many in a row.
const GRACES_MAX: u64 = 2;

/// Arguments of `grant_grace`. Only the owner of the partition sends it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct GrantGrace {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The last time at which the partition could not commit.
    pub outage_until: TimestampMs,
    /// True while the outage holds up the execution's last change. Its holder cannot have used an earlier grace then.
    pub is_held_up: bool,
    /// True if the holder may have died with a node, which its task may have caused.
    pub is_suspect: bool,
}

fn live_lease(execution: &Execution) -> Option<&Lease> {
    execution.lease.as_ref().filter(|_| !execution.vector().is_reclaimable())
}

impl GrantGrace {
    /// Returns true if a holder's time has run out.
    pub fn is_overdue(execution: &Execution, context: &Context) -> bool {
        let ends = match live_lease(execution) {
            Some(lease) => [Some(context.lease_expires_at(lease)), next_due(execution).map(|(at, _)| at)],
            // The command that follows reports a damaged tag.
            None => [
                execution.lingers_until().ok().flatten(),
                execution.extension::<Lingering>().ok().flatten().map(|kept| kept.until),
            ],
        };
        ends.into_iter().flatten().any(|at| at <= context.now) || execution.times_out_on_call(context.now)
    }

    /// Returns true if the command saves the rest of a timeout for a later run. An outage must not have used that up.
    pub fn saves_timeout(command: &Command, execution: &Execution) -> bool {
        matches!(command, Command::Suspend(_) | Command::Delay(_) | Command::WaitChildren(_))
            && execution.timeout_on_call().is_some()
            && execution.grace().is_none()
    }

    /// Returns true if it would change an overdue execution.
    pub fn applies_to(&self, execution: &Execution, now: TimestampMs) -> bool {
        self.next_grace(execution, now).is_some()
    }

    fn next_grace(&self, execution: &Execution, now: TimestampMs) -> Option<Grace> {
        let lease = live_lease(execution);
        if lease.map_or(execution.last_transition_at, |lease| lease.acquired_at) >= self.outage_until {
            return None;
        }
        let length_ms = lease.map_or(REQUEST_MS, |lease| lease.ttl_ms.min(REQUEST_MS)) + RETRY_MS;
        // A workflow loses time while it waits for the server, however long before its time limit that happens.
        let passed_limit = execution.attempt_timeout_at().filter(|_| execution.times_out_on_call(now));
        let until = passed_limit.map_or(self.outage_until, |at| at.max(self.outage_until)).plus(length_ms);
        // A stored renewal after a grace proves that the holder has outlived it.
        let last = execution.grace().filter(|last| lease.is_none_or(|lease| lease.last_renewed_at <= last.until));
        let had_ms = last.map_or(0, |last| last.total_ms);
        let excuses_lapse = !self.is_suspect && lease.is_some_and(|lease| lease.expires_at <= self.outage_until);
        // A long lease lapses after its grace, and only needs the excuse.
        let has_effect = until > now || (excuses_lapse && last.is_none());
        let added_ms = if self.is_held_up { 0 } else { until.since(now) };
        let excused_until = excuses_lapse.then_some(self.outage_until);
        let grace = Grace { lease_epoch: execution.lease_epoch, until, total_ms: had_ms + added_ms, excused_until };
        (has_effect && had_ms <= GRACES_MAX * length_ms).then_some(grace)
    }
}

impl Step for GrantGrace {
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
