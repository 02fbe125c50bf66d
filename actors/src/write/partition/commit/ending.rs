//! Handles the end of a commit, and of the partition: sends the waiting answers, or fails them.

use super::release::{self, Release, answer};
use crate::write::commit_queue::Settled;
use crate::write::partition::parked::Parked;
use crate::write::partition::state::State;
use leasehold_core::error::EngineError;
use leasehold_core::record::{Execution, RecordKey};
use std::sync::Arc;

impl State {
    /// A commit has ended.
    pub(crate) fn settled(&mut self, commit: u64, settled: Settled, life: u64) {
        if life != self.life || self.lost {
            return;
        }
        match settled {
            Settled::Durable | Settled::Recovered { .. } => self.became_durable(commit),
            Settled::Failed { error, epoch, blame } => {
                tracing::debug!(partition = %self.partition, commit, %error, "a commit failed; reloading");
                let waiting = self.waiting.take_all();
                let verdict = release::judge(waiting, &error, blame);
                self.restart(epoch);
                self.retry_together(verdict.together);
                self.isolation.retry(verdict.alone);
            }
            Settled::Lost => self.lose(),
        }
    }

    fn became_durable(&mut self, commit: u64) {
        self.durable = commit;
        self.ledger.durable(commit);
        self.ready.durable(commit);
        self.backlog.durable(commit);
        self.timers.durable(commit);
        self.unreported.durable(commit, &self.env.retention, self.partition, &mut self.hot);
        for release in self.waiting.take_until(commit) {
            match release {
                Release::Answer { submit, outcome } => answer(*submit, outcome),
                Release::Tasks { sink, tasks, request } => self.deliver(sink, tasks, &request),
                Release::Event(event) => self.events.publish(event),
                Release::Stream(notice) => self.env.tails.publish(notice),
                Release::Ended(execution) => self.ended(&execution),
                Release::Failure(execution) => self.env.failure_log.note(&execution),
            }
        }
        self.make_room();
        self.isolation.durable(commit);
        if self.crowded_commit.take_if(|crowded| *crowded <= commit).is_some() {
            self.run_parked();
        }
    }

    /// Drops records if too many are in memory. A decision that was begun may
    /// need any of them.
    pub(crate) fn make_room(&mut self) {
        if !self.loads.has_walks() {
            // A load may return an earlier version of its record, and each claim reads the record of its lane.
            let has_work = |key: &RecordKey| matches!(key, RecordKey::Lane(lane) if self.ready.has_work(lane));
            self.hot.evict(self.durable, |key| self.loads.is_loading(key) || has_work(key));
        }
    }

    fn ended(&mut self, execution: &Arc<Execution>) {
        let id = execution.id.uuid();
        for port in self.watchers.remove(&id).unwrap_or_default() {
            drop(port.send(Ok(Arc::clone(execution))));
        }
        self.env.tails.publish(crate::shared::tails::Notice::Closed(execution.id));
        self.hot.forget(id, self.durable);
    }

    /// Gives the partition up.
    pub(crate) fn lose(&mut self) {
        self.lost = true;
        self.slot.poison();
        self.fail_everything();
    }

    fn fail_everything(&mut self) {
        let error = EngineError::PartitionUnavailable { partition: self.partition.index, retry_after_ms: 100 };
        for release in self.waiting.take_all() {
            // What was staged and not yet told may or may not have landed.
            release.fail(&EngineError::OutcomeUnknown { op: "commit" });
        }
        for submit in self.isolation.take_all() {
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
        for (_, ports) in std::mem::take(&mut self.watchers) {
            for port in ports {
                drop(port.send(Err(error.clone())));
            }
        }
    }

    /// The actor stops.
    pub(crate) fn end(&mut self) {
        self.tenure = None;
        self.slot.poison();
        self.fail_everything();
        self.timers.stop_alarm();
        // After a handover the partition may be back, with another actor.
        if !self.handover.is_given {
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
