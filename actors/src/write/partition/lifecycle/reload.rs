//! Discards a partition's in-memory state and loads it again, after a failed commit or the repair of an index.
//!
//! In both cases, memory no longer matches the store, so the
//! [generation](crate::write::partition::lifecycle::generation::Generation) is replaced. Callers' requests survive the
//! reload: they stay [parked](crate::write::partition::parked) in memory until the partition serves again.

use super::phase::{Phase, Start};
use crate::supervision::Tasks;
use crate::write::partition::parked::Parked;
use crate::write::partition::state::State;

impl State {
    /// Reloads after the repair of an index. It waits until all staged changes are durable, so that no caller fails.
    pub(crate) fn reload_if_asked(&mut self) {
        // A load in progress may have read the index before the repair, so the request stays until that load ends.
        if self.reload_asked && self.serves() {
            self.reload_asked = false;
            self.phase = Phase::Reloading;
        }
        if self.phase == Phase::Reloading && self.commit.last_staged <= self.commit.durable {
            self.restart(None);
        }
    }

    /// Replaces the generation and starts recovery. Without an `epoch`, recovery first takes a new one.
    pub(crate) fn restart(&mut self, epoch: Option<u64>) {
        self.commit.discard_staged(epoch);
        self.stop_background_work();
        let tasks = self.new_tasks();
        let watchers = self.generation.replace(&self.env, tasks).watchers;

        // The partition's own work was derived from the discarded state. Callers keep waiting.
        self.parked.retain(|parked| !matches!(parked, Parked::Due(_) | Parked::Internal(_)));
        for parked in &mut self.parked {
            // The load may take long. The claim must not count toward the node's limit on claims in flight meanwhile,
            // or it would hold up claims for partitions on other store servers.
            if let Parked::Claim(request, ..) = parked {
                request.in_flight = None;
            }
        }
        for (id, of_execution) in watchers {
            self.parked.extend(of_execution.into_iter().map(|reply_to| Parked::Watch(id, reply_to)));
        }

        self.start_recovery(if epoch.is_some() { Start::Taken } else { Start::Retake });
    }

    /// Stops the reconcilers and then the tasks, and parks the claims that were waiting for a budget or a quota.
    ///
    /// The records stay, because a handover still has to finish its last commit.
    pub(super) fn stop_background_work(&mut self) {
        self.reconcilers.stop(&mut self.generation.work, self.env.time.now());
        self.generation.tasks = self.new_tasks();

        let claims = std::mem::take(&mut self.generation.admissions).claims.into_values();
        self.parked.extend(claims.map(|(request, sink, _)| Parked::Claim(request, sink, Vec::new())));
    }

    /// Returns an empty set of background tasks. Dropping the set that it replaces cancels the tasks in that one.
    fn new_tasks(&self) -> Tasks {
        Tasks::of(self.myself.get_cell(), &self.env.tree, Some(self.partition))
    }
}
