//! Stages changes in the [`Slot`](crate::write::slot::Slot) for the committer, and updates the in-memory state that is
//! derived from records.
//!
//! Every change passes through [`State::stage`], so the cache, the ready queues, the timers and the leases always agree
//! with the staged records. Each of those has a method named `follow` or `staged` for this.

use super::release::Release;
use crate::env::failure_log;
use crate::write::commit_queue::{Client, CommitListener, CommitOutcome};
use crate::write::messages::PartitionMsg;
use crate::write::partition::state::State;
use leasehold_core::decision::ChangeSet;
use leasehold_core::record::{Execution, Record};
use leasehold_core::time::TimestampMs;
use ractor::ActorRef;
use std::sync::Arc;

impl State {
    /// Stages changes and updates all state that is derived from records. Returns the number of their commit.
    pub(crate) fn stage(&mut self, mut changes: ChangeSet, time: TimestampMs) -> u64 {
        // These three calls extend the changes, so they come before the copy below. They add the positions in fair
        // lanes, the stored counts of ended executions, and the timers that delete generated idempotency keys.
        self.give_rounds(&mut changes, time);
        self.commit.history.follow(&mut changes);
        self.reconcilers.generated_keys.follow(&self.env, self.partition, &mut changes, time);

        // The slot consumes the changes. Copy them now, before intents are added.
        let records = changes.changes.clone();
        let blobs = changes.blobs.clone();

        // Add the intents for other partitions that these changes cause.
        self.generation.work.outbox.pack(&mut changes, &self.commit.slot, &self.env.options.partitions);
        leasehold_core::mailbox::thin_events(&mut changes);
        #[cfg(any(test, feature = "chaos"))]
        if let Some(audit) = &self.env.stage_auditor {
            audit(self.partition, self.commit.slot.epoch(), &changes);
        }

        let staged = self.commit.slot.stage(changes, time);
        let derived = ChangeSet { changes: records, blobs, ..ChangeSet::default() };
        self.commit.last_staged = staged.commit;
        // The commit has reached its size limit, so further work waits until it is durable.
        if self.commit.slot.size() >= self.env.commit_allowance.size() {
            self.generation.full_commit = Some(staged.commit);
        }

        // Update the cache first, because `follow_lanes` reads from it.
        self.generation.cache.stage(&derived, staged.commit);
        self.generation.backlog.follow(&derived, staged.commit);
        self.generation.work.staged(&derived, staged.commit);
        self.env.bulk_jobs.follow(self.partition, &derived);
        for change in &derived.changes {
            let old = change.old.as_ref().and_then(Record::as_execution);
            let new = change.new.as_ref().and_then(Record::as_execution);
            self.follow(old, new, staged.commit);
            self.generation.flows.follow(change, time);
            self.commit.metrics.stage(change, &derived.changes, staged.commit, time);
            self.follow_lanes(change);
            self.reconcilers.unreported.follow(change, staged.commit);
            if let Some(notice) = crate::shared::tails::Notice::of(change) {
                self.commit.waiting.add(staged.commit, Release::Stream(notice));
            }
        }

        // The committer is told later, by `announce`, so that further changes can join this commit.
        if staged.announce {
            self.generation.unannounced = Some(staged.turn);
        }
        staged.commit
    }

    /// Tells the committer that something is staged.
    pub(crate) fn announce(&mut self) {
        let Some(turn) = self.generation.unannounced.take() else { return };
        let listener = Arc::new(Listener { actor: self.myself.clone(), generation: self.generation.number });
        let client = Client { slot: self.commit.slot.clone(), listener, turn };
        self.commit.committer.announce(self.partition, self.env.backend.committers_of(self.partition), client);
    }

    /// Updates the queues, timers and leases for a changed execution, and queues its notifications.
    fn follow(&mut self, old: Option<&Arc<Execution>>, new: Option<&Arc<Execution>>, commit: u64) {
        self.generation.ready.follow(old.map(Arc::as_ref), new.map(Arc::as_ref), commit);
        self.generation.timers.follow(old.map(Arc::as_ref), new.map(Arc::as_ref), commit);
        if let Some(execution) = new {
            self.generation.leases.follow_staged(execution, commit);
            self.scanners.rebasing.follow(execution.id.uuid());
            if old.is_some_and(|old| failure_log::is_failure(old, execution)) {
                self.commit.waiting.add(commit, Release::Failure(Arc::clone(execution)));
            }
            if execution.has_ended_for_good() {
                self.commit.waiting.add(commit, Release::Ended(Arc::clone(execution)));
            }
        }
    }
}

/// Turns the end of a commit into a message.
struct Listener {
    actor: ActorRef<PartitionMsg>,
    generation: u64,
}

impl CommitListener for Listener {
    fn settled(&self, commit: u64, settled: CommitOutcome) {
        if self.actor.cast(PartitionMsg::Settled { commit, settled, generation: self.generation }).is_err() {
            tracing::debug!(commit, "a commit finished after the partition's actor had stopped");
        }
    }
}
