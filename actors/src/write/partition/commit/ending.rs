//! Handles the end of a commit, and of the partition: sends the waiting answers, or fails them.

use super::release::{self, Release, answer};
use crate::env::failure_log;
use crate::supervision::Role;
use crate::write::commit_queue::Settled;
use crate::write::partition::parked::Parked;
use crate::write::partition::phase::{Phase, TAKEN_BY_ANOTHER};
use crate::write::partition::state::State;
use leasehold_core::error::EngineError;
use leasehold_core::record::{Execution, RecordKey};
use std::sync::Arc;

impl State {
    /// A commit has ended.
    pub(crate) fn settled(&mut self, commit: u64, settled: Settled, life: u64) {
        if life != self.life || self.is_lost() {
            return;
        }
        match settled {
            Settled::Durable | Settled::Recovered { .. } => self.became_durable(commit),
            Settled::Failed { error, epoch, blame } => {
                tracing::debug!(partition = %self.partition, commit, %error, "a commit failed; reloading");
                let waiting = self.commit.waiting.take_all();
                let verdict = release::judge(waiting, &error, blame);
                self.restart(epoch);
                self.retry_together(verdict.together);
                self.commit.isolation.retry(verdict.alone);
            }
            Settled::Lost => self.lose(TAKEN_BY_ANOTHER.to_owned()),
        }
    }

    fn became_durable(&mut self, commit: u64) {
        self.commit.durable = commit;
        self.commit.ledger.durable(commit);
        self.scanners.ready.durable(commit);
        self.scanners.backlog.durable(commit);
        self.scanners.timers.durable(commit);
        self.reconcilers.unreported.durable(commit, &self.env.retention, self.partition, &mut self.commit.hot);
        for release in self.commit.waiting.take_until(commit) {
            match release {
                Release::Answer { submit, outcome } => answer(*submit, outcome),
                Release::Tasks { sink, tasks, request } => self.deliver(sink, tasks, &request),
                Release::Event(event) => self.commit.events.publish(event),
                Release::Stream(notice) => self.env.tails.publish(notice),
                Release::Ended(execution) => self.ended(&execution),
                Release::Failure(execution) => self.note_failure(&execution),
            }
        }
        self.make_room();
        self.commit.isolation.durable(commit);
        let has_room = self.commit.crowded.take_if(|crowded| *crowded <= commit).is_some();
        if std::mem::take(&mut self.scanners.timers.awaits_room) || has_room {
            self.run_parked();
        }
    }

    /// Drops records if too many are in memory. A decision that was begun may
    /// need any of them.
    pub(crate) fn make_room(&mut self) {
        if !self.scanners.loads.has_walks() {
            // A load may return an earlier version of its record, and each claim reads the record of its lane.
            let has_work = |key: &RecordKey| matches!(key, RecordKey::Lane(lane) if self.scanners.ready.has_work(lane));
            self.commit.hot.evict(self.commit.durable, |key| self.scanners.loads.is_loading(key) || has_work(key));
        }
    }

    fn note_failure(&self, execution: &Execution) {
        self.env.failure_log.note(execution);
        if let Some(lease) = execution.lease.as_ref().filter(|_| failure_log::has_lapsed(execution)) {
            let cause = format!("a lease of {} ({}) lapsed", lease.worker_id, lease.worker_instance_id);
            self.env.tree.fail(Role::Attempt, Some(self.partition), &cause);
        }
    }

    fn ended(&mut self, execution: &Arc<Execution>) {
        let id = execution.id.uuid();
        for port in self.commit.watchers.remove(&id).unwrap_or_default() {
            drop(port.send(Ok(Arc::clone(execution))));
        }
        self.env.tails.publish(crate::shared::tails::Notice::Closed(execution.id));
        self.commit.hot.forget(id, self.commit.durable);
    }

    /// Gives the partition up, and stops the actor.
    pub(crate) fn lose(&mut self, reason: String) {
        self.phase = Phase::Lost;
        self.myself.stop(Some(reason));
        self.commit.slot.poison();
        self.fail_everything();
    }

    fn fail_everything(&mut self) {
        let error = EngineError::PartitionUnavailable { partition: self.partition.index, retry_after_ms: 100 };
        for release in self.commit.waiting.take_all() {
            // What was staged and not yet told may or may not have landed.
            release.fail(&EngineError::OutcomeUnknown { op: "commit" });
        }
        for submit in self.commit.isolation.take_all() {
            answer(submit, Err(error.clone()));
        }
        for parked in std::mem::take(&mut self.parked) {
            match parked {
                Parked::Command(submit) => answer(*submit, Err(error.clone())),
                Parked::Claim(_, sink, _) => {
                    sink(Err(error.clone()));
                }
                Parked::Watch(_, port) => drop(port.send(Err(error.clone()))),
                // Whose port is dropped is told that the partition has gone.
                Parked::Due(_) | Parked::Own(_) | Parked::ClaimedBefore(..) => {}
            }
        }
        for (_, ports) in std::mem::take(&mut self.commit.watchers) {
            for port in ports {
                drop(port.send(Err(error.clone())));
            }
        }
    }

    /// The actor stops.
    pub(crate) fn end(&mut self) {
        self.end_life();
        self.leases.tenure = None;
        self.commit.slot.poison();
        self.fail_everything();
        self.scanners.timers.stop_alarm();
        // After a handover the partition may be back, with another actor.
        if self.phase != Phase::Given {
            self.dispatcher.gone(self.partition);
        }
        self.env.tails.reload(self.partition);
    }
}

impl Drop for State {
    /// An actor that panics or is killed skips [`Self::end`], and its partition may start next on another node.
    fn drop(&mut self) {
        self.env.tails.reload(self.partition);
    }
}
