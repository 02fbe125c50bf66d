//! Grants a grace period to a lease that became overdue during an outage, before any other decision about it.
//! See `docs/design/workers.md#grace-after-an-outage`.
//!
//! Workers cannot renew their leases while the partition is being loaded, or during a *stall*, in which the node or its
//! store does not respond. They should not lose their work for that. The grace period is a stored extension of the
//! lease.
//!
//! The grace period starts once a node has loaded the partition again. After a crash on PostgreSQL or Valkey, the new
//! node first waits for the crashed node's lease to expire. With the default worker lease, the grace period is 35 s,
//! and has these effects:
//!
//! * A handler that exceeds its time limit during a short outage times out up to 35 s late. After a long outage it runs
//!   again with a fresh timeout, but its deadline still applies.
//! * After a long outage, a task with `max_reclaim_count: 0` fails at its next claim, because that option forbids
//!   running it twice.
//! * If a handler never sees its cancellation and finishes anyway, its result is stored and the task does not run
//!   again.
//! * The crash of a node counts toward `max_reclaim_count` for the tasks of its embedded workers.
//! * If only a worker's own network fails, there is no grace period, and its leases expire as usual.

use crate::write::partition::parked::Tried;
use crate::write::partition::state::State;
use leasehold_core::command::{Command, GrantGrace, Operation, Subject};
use leasehold_core::decision::Context;
use leasehold_core::record::{Holder, RecordKey};
use leasehold_core::time::TimestampMs;
use uuid::Uuid;

impl State {
    /// Returns true for a worker that runs or ran inside another engine.
    pub(crate) fn is_of_another_engine(&self, holder: Holder) -> bool {
        matches!(holder, Holder::Node(node) if !self.env.incarnations.contains(&node))
    }

    /// Stages a grace period for the command's execution, if it is owed one. Returns false while records are missing.
    pub(crate) fn grant_grace_for(&mut self, command: &Command, now: TimestampMs) -> bool {
        let Subject::Execution(id) = command.subject() else { return true };
        let Some(grant) = self.owed_grace(command, id.uuid(), now) else { return true };
        match self.decide_at(&grant.into_command(), now, 0.0) {
            Tried::Missing => return false,
            Tried::Decided(Ok(_), _) => {}
            Tried::Decided(Err(error), _) => {
                tracing::error!(
                    execution = %id,
                    %error,
                    "could not give a lease its grace period; the lease may expire before its worker can renew it"
                );
            }
        }
        true
    }

    /// Returns the command that grants a grace period, if the lease needs and qualifies for one.
    fn owed_grace(&self, command: &Command, id: Uuid, now: TimestampMs) -> Option<GrantGrace> {
        let env = &self.env;
        let execution = self.generation.cache.execution(id)?;

        // `promised_until` is the expiry that the worker was last told, which may be later than the stored one.
        let context = Context { now, random: 0.0, promised_until: self.generation.leases.promised_until(id) };
        let is_needed = GrantGrace::is_overdue(execution, &context) || GrantGrace::saves_timeout(command, execution);
        // `automatic` is off only in tests, where no timer fires by itself.
        if !is_needed || !env.options.automatic {
            return None;
        }

        // A worker inside another node may have died with that node.
        let is_suspect = execution.lease.as_ref().is_some_and(|lease| self.is_of_another_engine(lease.holder));
        if is_suspect && env.cluster.is_none() {
            // Outside a cluster, a worker of another engine can no longer report a result.
            return None;
        }

        self.detect_stall();
        let monotonic = env.clock.monotonic();
        // An older stall no longer delays the worker's reports. It still matters for an attempt that is past its
        // timeout, because the handler has lost that time.
        let older_stall = || env.stalls.last().filter(|_| execution.times_out_on_call(now));
        let stall = env.stalls.recent(monotonic).or_else(older_stall);
        // The outage ended with the last stall or the load of the partition, whichever is later.
        let since_outage = monotonic.saturating_sub(stall.unwrap_or_default().max(self.leases.loaded_at));

        let grant = GrantGrace {
            execution_id: execution.id,
            outage_until: now.minus(since_outage.as_millis() as u64),
            // A change to the execution still waits for the store, which may be delaying the worker's renewal.
            is_held_up: self.generation.cache.staged_in(&[RecordKey::Execution(id)]) > self.commit.durable,
            is_suspect,
        };
        grant.applies_to(execution, now).then_some(grant)
    }
}
