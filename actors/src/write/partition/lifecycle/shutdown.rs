//! Stops a partition actor, and fails every caller that still waits for it.
//!
//! A caller whose command was staged gets an unknown outcome, because the commit may still land. All other callers get
//! `partition_unavailable`, and can safely retry. The [`Slot`](crate::write::slot::Slot) is poisoned, so that the
//! committer takes no more staged changes.

use super::phase::Phase;
use crate::write::delivery::give_back;
use crate::write::partition::commit::release::{Release, answer};
use crate::write::partition::parked::Parked;
use crate::write::partition::state::State;
use leasehold_core::error::EngineError;

impl State {
    /// Gives the partition up, and stops the actor.
    pub(crate) fn lose(&mut self, reason: String) {
        self.phase = Phase::Lost;
        self.myself.stop(Some(reason));
        self.commit.slot.poison();
        self.fail_everything();
    }

    fn fail_everything(&mut self) {
        let error = EngineError::PartitionUnavailable { partition: self.partition.index, retry_after_ms: 100 };

        for mut release in self.commit.waiting.take_all() {
            // Staged changes may or may not have reached the store. If a claim has, no worker knows of its leases.
            if let Release::Tasks { tasks, .. } = &mut release {
                give_back(&self.router, std::mem::take(tasks));
            }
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
                Parked::Watch(_, reply_to) => drop(reply_to.send(Err(error.clone()))),
                // Dropping the reply channel fails the caller's request.
                Parked::Due(_) | Parked::Internal(_) | Parked::ClaimedBefore(..) => {}
            }
        }

        for (_, watchers) in std::mem::take(&mut self.generation.watchers) {
            for reply_to in watchers {
                drop(reply_to.send(Err(error.clone())));
            }
        }
    }

    /// Cleans up when the actor stops.
    pub(crate) fn end(&mut self) {
        self.stop_background_work();
        // Dropping this guard pauses the partition's live actors.
        self.leases.term = None;
        self.commit.slot.poison();
        self.fail_everything();
        self.generation.timers.stop_alarm();

        // After a handover the partition may be back, with another actor.
        if self.phase != Phase::Given {
            self.dispatcher.gone(self.partition);
        }
        // Readers of output streams get no more notices from this actor, so they must read the store again.
        self.env.tails.reload(self.partition);
    }
}

impl Drop for State {
    /// Wakes the readers of output streams here too. An actor that panics or is killed skips [`Self::end`], and its
    /// partition may start next on another node.
    fn drop(&mut self) {
        self.env.tails.reload(self.partition);
    }
}
