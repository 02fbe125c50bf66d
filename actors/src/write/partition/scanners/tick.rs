//! Fires due timers in bounded batches and schedules the next wake-up.
//!
//! `Timers` holds the next timers of executions. The lease table holds those of leases. The actor
//! sleeps until the earliest one, so an idle partition never queries the store.
//!
//! An alarm task wakes the actor with the message `Tick`, and `settle_all` then applies the executions' due timers.
//! Timers fire only with the option `automatic`, which is off only in tests.

use crate::supervision::Role;
use crate::write::partition::PartitionMsg;
use crate::write::partition::parked::{Parked, Tried};
use crate::write::partition::state::State;
use leasehold_core::command::{ApplyDueTimers, Operation, StoreRenewal};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::RecordKey;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// A tick that arrives this long after its alarm means that the actor stalled.
const STALL: Duration = Duration::from_secs(1);

/// The maximum number of fired timers on a node that are not durable yet. Each partition may always fire one.
const FIRED_MAX: usize = 1024;

impl State {
    /// Records a stall if the alarm is overdue. Workers could not report while the process was paused.
    pub(crate) fn detect_stall(&self) {
        let now = self.env.clock.monotonic();
        if self.env.clock.is_real() && self.generation.timers.alarm().is_some_and(|until| now > until + 2 * STALL) {
            self.env.stalls.note(now);
        }
    }

    /// Returns true if another timer may fire. Timers use at most half of the commit capacity, leaving room for claims.
    fn has_room_for_timer(&self) -> bool {
        // Each fired timer holds a clone of this `Arc` until it is durable, so the count covers the whole node.
        let is_within_share = || Arc::strong_count(&self.env.fired_timers) <= FIRED_MAX.min(self.env.changes_max() / 2);
        self.generation.full_commit.is_none() && (self.generation.timers.fired.is_empty() || is_within_share())
    }

    /// Handles the alarm: stores due renewals, expires leases and fires timers.
    pub(crate) fn tick(&mut self) {
        self.detect_stall();
        let monotonic = self.env.clock.monotonic();
        if let Some(until) = self.generation.timers.take_alarm() {
            let late = monotonic.saturating_sub(until);
            if late > STALL {
                // Renewals that queued up during the stall must not find their leases expired.
                self.generation.leases.extend(u64::try_from(late.as_millis()).unwrap_or(u64::MAX));
            }
        }

        if !self.serves() {
            return self.refuse_overdue(monotonic);
        }
        if !self.env.options.automatic {
            return;
        }

        let now = self.env.time.now();
        let batch_size = self.env.options.due_turn;
        for (id, entry) in self.generation.leases.to_flush(now, batch_size) {
            self.flush_renewal(id, &entry);
        }

        let mut due = self.generation.leases.lapsed(now, batch_size);
        due.extend(self.generation.timers.due(now, batch_size));
        // Skip the executions whose timers are already being applied.
        due.retain(|id| self.generation.timers.begin_settling(*id));
        self.generation.flows.tick(now);
        self.settle_all(due);
    }

    /// Stores a renewal that was answered from memory.
    fn flush_renewal(&mut self, id: Uuid, entry: &crate::write::partition::leases::table::LeaseEntry) {
        if self.want(&[RecordKey::Execution(id)]) {
            // The next tick tries again.
            return;
        }
        let execution_id = ExecutionId::from_parts(self.partition.index, id);
        let store = StoreRenewal { execution_id, lease_epoch: entry.fence.lease_epoch };
        self.run_internal(store.into_command());
    }

    /// Applies the due timers of these executions in order. If one has to wait, those after it only request their
    /// records, so that the order does not depend on what happens to be cached.
    pub(crate) fn settle_all(&mut self, ids: Vec<Uuid>) {
        if !self.serves() {
            return;
        }

        let mut later = Vec::new();
        for id in ids {
            if self.want(&[RecordKey::Execution(id)]) {
                later.push(id);
                continue;
            }
            if !self.has_room_for_timer() {
                self.generation.timers.awaits_room = true;
                later.push(id);
                continue;
            }

            let settle =
                ApplyDueTimers { execution_id: ExecutionId::from_parts(self.partition.index, id), holder_gone: None };
            let command = settle.into_command();
            if !later.is_empty() {
                self.look_ahead(&command);
                later.push(id);
                continue;
            }

            match self.decide(&command) {
                Tried::Missing => {
                    later.push(id);
                    continue;
                }
                Tried::Decided(Ok(_), commit) if commit > self.commit.durable => {
                    self.generation.timers.fired.push_back((commit, self.env.fired_timers.clone()));
                }
                Tried::Decided(Ok(_), _) => {}
                Tried::Decided(Err(error), _) => {
                    tracing::error!(
                        execution = %id,
                        %error,
                        "could not process an execution's due timer; the execution may be stuck. Check it with \
                         `leasehold explain`"
                    );
                }
            }
            self.generation.timers.end_settling(id);
        }

        if !later.is_empty() {
            self.parked.push_back(Parked::Due(later));
        }
    }

    /// Sets the alarm for the next timer, or for the next command deadline if the partition is not serving.
    pub(crate) fn set_alarm(&mut self) {
        if let Some(deadline) = self.first_deadline() {
            return self.wake_at(deadline);
        }
        if !self.serves() || !self.env.options.automatic {
            return;
        }

        let batch_size = self.env.options.due_turn;
        let timers = [
            self.generation.timers.next_due(batch_size),
            self.generation.leases.next_due(batch_size, |id| self.generation.timers.is_settling(id)),
            self.generation.flows.next_due(),
            self.generation.work.next_due(),
        ];
        let Some(at) = timers.into_iter().flatten().min() else { return };
        // The alarm is never in the current millisecond, which avoids a busy loop while a timer is being applied.
        self.wake_at(self.env.time.reaches(at));
    }

    fn wake_at(&mut self, until: Duration) {
        self.generation.timers.wake_at(until, || {
            let sleep = self.env.clock.sleep_until(until);
            let myself = self.myself.clone();
            let partition = self.partition;
            self.generation.tasks.hold(Role::Alarm, async move {
                sleep.await;
                if myself.cast(PartitionMsg::Tick).is_err() {
                    tracing::debug!(%partition, "a timer fired after the partition's actor had stopped");
                }
            })
        });
    }
}
