//! Preserves the length of leases, backoffs and attempt timeouts when the clock jumps.
//!
//! These timers are stored as points in time, so a jump of the clock (a [step](crate::env::time)) would expire them
//! early or late. To *rebase* an execution is to shift them by the size of the step.
//!
//! After a step, each execution is rebased before the first decision about it. This covers the timers that a forward
//! step makes due. A backward step makes none due, so a [sweep](super::sweep) visits every timer, one page at a time. A
//! `Moment` is the current time together with the steps so far.

use super::sweep::{PAGE, Scan, Sweep};
use crate::env::time::{Moment, StepCount};
use crate::supervision::Role;
use crate::write::partition::PartitionMsg;
use crate::write::partition::parked::Tried;
use crate::write::partition::state::State;
use leasehold_core::command::{Command, Operation, Rebase, Rebased, Reply};
use leasehold_core::record::RecordKey;
use leasehold_core::time::TimestampMs;
use std::collections::HashSet;
use uuid::Uuid;

impl State {
    /// Reads the time, and begins a sweep when the clock has stepped.
    pub(crate) fn moment(&mut self) -> Moment {
        let moment = self.env.time.moment();
        if moment.steps() != self.scanners.rebasing.seen {
            // If the clock has just stepped again, no execution has changed since, so the set of changed ones starts
            // empty. Otherwise that set is unknown.
            let new_era = moment.steps().all != self.scanners.rebasing.seen.all;
            self.begin_sweep(moment.steps(), new_era.then(HashSet::new));
        }
        moment
    }

    /// Starts a sweep if the clock has ever stepped, because the previous generation's rebases may not have been
    /// stored.
    pub(crate) fn sweep_after_recovery(&mut self) {
        let steps = self.env.time.moment().steps();
        if steps != StepCount::default() {
            self.scanners.rebasing.swept_back = 0;
            self.begin_sweep(steps, None);
        }
    }

    /// Starts a sweep over the claimed executions and, after a backward step, over all stored timers.
    ///
    /// `changed` is the set of executions that have changed since the step, or `None` if that is unknown.
    fn begin_sweep(&mut self, steps: StepCount, changed: Option<HashSet<Uuid>>) {
        // True if the clock has stepped backward since the last sweep that finished.
        let back = steps.back != self.scanners.rebasing.swept_back;
        // A backward step would lengthen the grace periods of cancelled flows, so end them now.
        if back {
            self.generation.flows.end_graces();
        }

        self.scanners.rebasing.seen = steps;
        self.scanners.rebasing.round += 1;
        self.scanners.rebasing.sweep = Some(Sweep {
            pending: self.generation.leases.ids().chain(self.generation.timers.claimed()).collect(),
            scan: if back { Scan::After(None) } else { Scan::Done },
            scanning: false,
            after_commit: self.commit.last_staged,
            changed,
            stalled: false,
        });
    }

    /// Rebases the executions that a command names. Returns false while records are missing.
    pub(crate) fn rebase_for(&mut self, command: &Command, moment: &Moment) -> bool {
        // The clock has never stepped.
        if moment.steps() == StepCount::default() {
            return true;
        }
        command.keys().iter().all(|key| match key {
            RecordKey::Execution(id) => self.rebase(*id, moment),
            _ => true,
        })
    }

    /// Rebases an execution that is in memory. Returns false while records of its flow are missing.
    fn rebase(&mut self, id: Uuid, moment: &Moment) -> bool {
        let Some(execution) = self.generation.cache.execution(id) else { return true };
        // After a backward step, the same timestamp occurs twice. If the execution is known not to have changed since
        // the step, its timestamp is from before the step.
        let by_ms = match &self.scanners.rebasing.sweep {
            Some(Sweep { changed: Some(changed), .. }) if !changed.contains(&id) => {
                moment.stepped_since_past(execution.last_mutation_at)
            }
            _ => moment.stepped_since(execution.last_mutation_at),
        };
        if by_ms == 0 {
            return true;
        }

        let command = Rebase { execution_id: execution.id, by_ms }.into_command();
        let promise = self.generation.leases.get(id).cloned();
        match (self.decide_at(&command, moment.now, 0.0), promise) {
            (Tried::Missing, _) => return false,
            // Also shift the expiry that was confirmed to the worker from memory and is not stored yet.
            (Tried::Decided(Ok(Reply::Rebase(Rebased { moved: true })), _), Some(promise)) => {
                self.generation.leases.carry_promise(id, &promise, by_ms);
            }
            (Tried::Decided(Ok(_), _), _) => {}
            (Tried::Decided(Err(error), _), _) => {
                tracing::error!(
                    execution = %id,
                    %error,
                    "could not adjust an execution's timers after a clock jump; they may fire early or late"
                );
            }
        }
        true
    }

    /// Advances the sweep as far as the cached records allow.
    pub(crate) fn sweep(&mut self) {
        if self.scanners.rebasing.sweep.as_ref().is_none_or(|sweep| sweep.stalled) || !self.serves() {
            return;
        }

        let moment = self.moment();
        let mut pending =
            self.scanners.rebasing.sweep.as_mut().map_or_default(|sweep| std::mem::take(&mut sweep.pending));
        // Keep the executions that still wait for records. `want` requests a load, and returns true, if one is missing.
        pending.retain(|id| self.want(&[RecordKey::Execution(*id)]) || !self.rebase(*id, &moment));

        let Some(sweep) = &mut self.scanners.rebasing.sweep else { return };
        sweep.pending = pending;
        if !sweep.pending.is_empty() || sweep.scanning {
            return;
        }

        match sweep.scan {
            Scan::Done => {
                self.scanners.rebasing.swept_back = self.scanners.rebasing.seen.back;
                self.scanners.rebasing.sweep = None;
            }
            Scan::After(after) if sweep.after_commit <= self.commit.durable => {
                sweep.scanning = true;
                self.scan_timers(after);
            }
            // Wait until the timers that were staged before the step are in the store.
            Scan::After(_) => {}
        }
    }

    /// Reads the next page of stored timers in the background. It arrives as `PartitionMsg::Swept`.
    fn scan_timers(&self, after: Option<(TimestampMs, Uuid)>) {
        let env = self.env.clone();
        let myself = self.myself.clone();
        let partition = self.partition;
        let round = self.scanners.rebasing.round;
        let tasks = self.generation.tasks.clone();
        self.generation.tasks.spawn(Role::Scan, async move {
            let scan = env.read_order.partition_scans.run(env.backend.scan_due(partition, after, PAGE));
            let result = tasks.guard(Role::Scan, Box::pin(scan)).await;
            if let Err(error) = &result {
                env.store_health.note(error);
            }
            drop(myself.cast(PartitionMsg::Swept { result, round }));
        });
    }
}
