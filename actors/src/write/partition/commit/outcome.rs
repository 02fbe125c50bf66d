//! Handles the outcome of a commit: sends the responses that waited for it, or reloads the partition if it failed.
//!
//! A failed commit needs a reload because the cache already contains its changes. The reload discards the current
//! [generation](crate::write::partition::lifecycle::generation::Generation).

use super::release::{self, Release, answer};
use crate::env::failure_log;
use crate::supervision::Role;
use crate::write::commit_queue::CommitOutcome;
use crate::write::partition::lifecycle::phase::TAKEN_BY_ANOTHER;
use crate::write::partition::state::State;
use leasehold_core::record::{Execution, RecordKey};
use std::sync::Arc;

impl State {
    /// Handles the committer's report on a commit.
    pub(crate) fn settled(&mut self, commit: u64, settled: CommitOutcome) {
        if self.is_lost() {
            return;
        }
        match settled {
            CommitOutcome::Durable | CommitOutcome::Recovered { .. } => self.became_durable(commit),
            CommitOutcome::Failed { error, epoch, blame } => {
                tracing::debug!(partition = %self.partition, commit, %error, "a commit failed; reloading");
                let waiting = self.commit.waiting.take_all();
                let retries = release::plan_retries(waiting, &error, blame);
                self.restart(epoch);
                self.retry_together(retries.together);
                self.commit.isolation.retry(retries.alone);
            }
            CommitOutcome::Lost => self.lose(TAKEN_BY_ANOTHER.to_owned()),
        }
    }

    /// Tells each part of the partition that a commit is durable, and sends the outputs that waited for it.
    fn became_durable(&mut self, commit: u64) {
        self.commit.durable = commit;
        self.commit.metrics.durable(commit);
        self.generation.ready.durable(commit);
        self.generation.backlog.durable(commit);
        self.generation.timers.durable(commit);
        // Tell retention about the executions that have ended.
        self.reconcilers.unreported.durable(commit, &self.env.retention, self.partition, &mut self.generation.cache);

        for release in self.commit.waiting.take_until(commit) {
            match release {
                Release::Answer { submit, outcome } => answer(*submit, outcome),
                Release::Tasks { sink, tasks, request } => self.deliver(sink, tasks, &request),
                Release::Stream(notice) => self.env.tails.publish(notice),
                Release::Ended(execution) => self.ended(&execution),
                Release::Failure(execution) => self.note_failure(&execution),
            }
        }

        self.make_room();
        self.commit.isolation.durable(commit);
        // Resume the work that was parked because the commit had reached its size limit, or too many timers had fired.
        let has_room = self.generation.full_commit.take_if(|full_commit| *full_commit <= commit).is_some();
        if std::mem::take(&mut self.generation.timers.awaits_room) || has_room {
            self.run_parked();
        }
    }

    /// Evicts records if the cache is over its limit. Does nothing while a command waits for further records, because
    /// it still needs those that it has already read.
    pub(crate) fn make_room(&mut self) {
        if !self.generation.loads.has_partial_decisions() {
            // Keep a record that is being loaded, because the load may return an earlier version of it. Also keep the
            // record of a lane that has work, because each claim reads it.
            let has_work =
                |key: &RecordKey| matches!(key, RecordKey::Lane(lane) if self.generation.ready.has_work(lane));
            self.generation
                .cache
                .evict(self.commit.durable, |key| self.generation.loads.is_loading(key) || has_work(key));
        }
    }

    /// Logs a failed execution. An expired lease also counts as a failure in the supervision statistics.
    fn note_failure(&self, execution: &Execution) {
        self.env.failure_log.note(execution);
        if let Some(lease) = execution.lease.as_ref().filter(|_| failure_log::has_lapsed(execution)) {
            let cause = format!("a lease of {} ({}) expired", lease.worker_id, lease.worker_instance_id);
            self.env.tree.fail(Role::Attempt, Some(self.partition), &cause);
        }
    }

    /// Notifies the watchers and stream readers of an ended execution, and evicts it.
    fn ended(&mut self, execution: &Arc<Execution>) {
        let id = execution.id.uuid();
        for reply_to in self.generation.watchers.remove(&id).unwrap_or_default() {
            drop(reply_to.send(Ok(Arc::clone(execution))));
        }
        self.env.tails.publish(crate::shared::tails::Notice::Closed(execution.id));
        self.generation.cache.forget(id, self.commit.durable);
    }
}
