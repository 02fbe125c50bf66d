//! Takes a node's live actors through the phases of a graceful shutdown.
//!
//! The phases are `begun`, `closed` (no new messages from outside), `stopping` (actors stop once their mailbox is
//! empty), `expired` (no message starts) and `aborted`. Their order lets actors finish the accepted messages, and save
//! their state in their stop hooks. Replies that are computed after their method has returned are awaited too.

use super::activity::{Activity, State};
use super::handover::{self, Until};
use crate::apps::ownership_term::LOOK_EVERY;
use crate::engine::EngineHandle;
use futures::future::join_all;
use leasehold_core::partition::PartitionFamily;
use std::time::Duration;

/// The time that running messages and stop hooks get together after the grace period.
const OVERTIME: Duration = Duration::from_secs(5);

/// The work that a shutdown could not finish.
#[derive(Clone, Copy)]
pub(crate) struct Losses {
    /// The accepted messages that were neither finished nor forwarded.
    pub messages: u64,
    /// The stop hooks that failed or did not finish.
    pub stop_hooks: u64,
}

/// A shutdown in progress.
pub(crate) struct Shutdown<'a> {
    engine: &'a EngineHandle,
    activity: &'a Activity,
    /// The losses before the shutdown began, which its report excludes.
    before: Losses,
}

impl<'a> Shutdown<'a> {
    /// Starts a shutdown. Actors still accept all messages until [`Self::finish`].
    pub fn begin(engine: &'a EngineHandle) -> Self {
        let activity = &*engine.node.kinds.activity;
        activity.phases.begun.set();
        let state = activity.lock();
        Self { engine, activity, before: Losses { messages: state.dropped, stop_hooks: state.failed_stop_hooks } }
    }

    /// Waits until an actor calls the engine during this shutdown, for example to save its state in a durable actor.
    pub async fn calls_engine(&self) {
        self.activity.phases.calls_engine.wait().await;
    }

    /// Finishes the accepted messages within `grace`, and stops all actors.
    pub async fn finish(&self, grace: Duration) -> Losses {
        let phases = &self.activity.phases;
        let in_time = async {
            // The last messages and the stop hooks of the previous owners may need the actors here.
            within(self.engine, grace / 2, self.wait_for_previous_owners(Until::Stopped)).await;
            phases.closed.set();
            self.wait_for_previous_owners(Until::Forwarded { after_epoch: 0 }).await;
            // Actors may message each other, so none stops before all are done.
            self.activity.until(|state| state.pending() == 0).await;
            phases.stopping.set();
            self.activity.until(State::is_empty).await;
            self.activity.until(|state| state.late() == 0).await;
        };
        within(self.engine, grace, in_time).await;

        // The grace period is over, or all work is done. Only running calls and stop hooks may still finish.
        phases.closed.set();
        phases.expired.set();
        within(self.engine, OVERTIME, self.activity.until(State::is_empty)).await;

        let state = self.activity.lock();
        phases.aborted.set();
        Losses {
            messages: state.dropped - self.before.messages + state.pending() + state.late(),
            stop_hooks: state.failed_stop_hooks - self.before.stop_hooks + state.started(),
        }
    }

    /// Waits for the nodes that have just moved their keys here, as they do when a whole cluster stops.
    async fn wait_for_previous_owners(&self, until: Until) {
        let engine = self.engine;
        if engine.env.cluster.is_none() || engine.node.kinds.names().is_empty() {
            return;
        }
        while engine.cluster_report().is_some_and(|report| report.moving_in > 0) {
            engine.env.clock.sleep(LOOK_EVERY).await;
        }

        let partitions = engine.env.options.partitions.all().filter(|one| one.family == PartitionFamily::Flow);
        let waits = join_all(partitions.map(|partition| async move {
            if let Ok(term) = engine.term(partition).await {
                handover::wait(engine, &term, None, until).await;
            }
        }));
        waits.await;
    }
}

/// Waits up to `limit` until no accepted message is left on this node.
pub(crate) async fn finish_messages(engine: &EngineHandle, limit: Duration) {
    within(engine, limit, engine.node.kinds.activity.until(|state| state.pending() == 0)).await;
}

/// Returns `None` if `work` takes longer than `limit`.
async fn within<T>(engine: &EngineHandle, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        done = work => Some(done),
        () = engine.env.clock.sleep(limit) => None,
    }
}
