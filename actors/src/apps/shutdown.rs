//! Drains a node's fleets and live actors, and shuts the node down gracefully.
//!
//! A graceful shutdown stops the fleets' claims and waits for their running handlers, while it hands the partitions to
//! other nodes. It then stops the live actors, waits for the calls in flight, and stops the engine. All phases share
//! one grace period.

use super::live::{self, Losses, Shutdown};
use crate::engine::EngineHandle;
use futures::future::{join_all, join3};
use leasehold_contract::{EngineResult, Maintenance};
use leasehold_fleet::{DrainReport, FleetHandle};
use std::time::Duration;

/// A longer grace period, such as `Duration::MAX`, would overflow the clock.
pub(super) const GRACE_MAX: Duration = Duration::from_hours(24 * 365);

/// The least time for each phase after the handlers, which may have used the whole grace period.
const PHASE_MIN: Duration = Duration::from_secs(1);
/// The longest wait for the peers to learn which of their calls to live actors this node has not started.
const CLOSE_MAX: Duration = Duration::from_secs(1);

/// The work that a graceful shutdown could not finish.
///
/// ```
/// # use leasehold_actors::ShutdownReport;
/// use std::process::ExitCode;
///
/// fn exit_code(report: ShutdownReport) -> ExitCode {
///     if report.dropped_messages + report.failed_stop_hooks == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
/// }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShutdownReport {
    /// Tasks that were returned to their queue. They run again, so nothing is lost.
    pub given_back: u64,
    /// Handlers that block their thread. Their tasks run again after their leases expire.
    pub stuck: u32,
    /// Messages that live actors had accepted, and that were neither finished nor forwarded.
    pub dropped_messages: u64,
    /// Live actors whose stop hook failed or did not finish.
    pub failed_stop_hooks: u64,
}

impl EngineHandle {
    /// Returns true until the node's actor begins to stop.
    pub(crate) fn runs(&self) -> bool {
        self.node.actor.as_ref().is_some_and(|node| node.get_status() < ractor::ActorStatus::Draining)
    }

    /// Implements `Node::drain`. Live actors stay alive, because a program may still ask them to save their state.
    #[doc(hidden)]
    pub async fn drain_node(&self, grace: Duration) -> EngineResult<DrainReport> {
        let grace = grace.min(GRACE_MAX);
        let deadline = self.env.clock.monotonic() + grace;

        let report = drain_fleets(&self.fleets(), grace).await;
        live::finish_messages(self, deadline.saturating_sub(self.env.clock.monotonic())).await;
        self.shutdown_prepare(grace).await?;
        Ok(report)
    }

    /// Implements `Node::shutdown_gracefully`. A phase that fails is logged, and never skips a later one.
    #[doc(hidden)]
    pub async fn shutdown_gracefully(&self, grace: Duration) -> ShutdownReport {
        if self.node.stopped.is_cancelled() {
            return ShutdownReport::default();
        }
        let grace = grace.min(GRACE_MAX);
        let deadline = self.env.clock.monotonic() + grace;
        let time_left = || deadline.saturating_sub(self.env.clock.monotonic()).max(PHASE_MIN.min(grace));

        let actors = Shutdown::begin(self);
        // Stop hooks may call durable actors, so the fleets that run their methods only pause for now.
        let has_live_actors = !self.node.kinds.names().is_empty();
        let is_needed = |fleet: &FleetHandle| has_live_actors && fleet.serves_actors() && !fleet.is_paused();
        let (method_fleets, task_fleets): (Vec<_>, Vec<_>) = self.fleets().into_iter().partition(is_needed);
        method_fleets.iter().for_each(FleetHandle::pause);

        // Resume those fleets as soon as a live actor calls the engine. Until then, wait for their running methods.
        let resume_on_demand = async {
            actors.calls_engine().await;
            method_fleets.iter().for_each(FleetHandle::resume);
            std::future::pending().await
        };
        let finish_methods = async {
            tokio::select! {
                biased;
                _ = join_all(method_fleets.iter().map(|fleet| fleet.wait_for_handlers(grace))) => {}
                () = actors.calls_engine() => {}
            }
        };

        // Hand the partitions to other nodes, after giving the live actors some time for their queued messages.
        let leave = async {
            // Finishing is safer than forwarding: the next owner may run another version, or be stopping too.
            live::finish_messages(self, grace / 4).await;
            if let Err(error) = self.leave_cluster(time_left()).await {
                tracing::warn!(
                    %error,
                    "some partitions were not handed over; other nodes will take over those partitions after this \
                     node stops, so their executions may be delayed"
                );
            }
        };
        // Handlers may message actors, and actors may submit tasks. So actors stop after the fleets, before the engine.
        let stop = async {
            let (tasks, (), ()) = join3(drain_fleets(&task_fleets, grace), finish_methods, leave).await;
            (tasks, actors.finish(time_left()).await)
        };
        let (tasks, losses) = tokio::select! {
            biased;
            never = resume_on_demand => never,
            stopped = stop => stopped,
        };

        // The live actors have stopped, so the fleets of durable actors are no longer needed.
        let methods = drain_fleets(&method_fleets, time_left()).await;
        warn_of_losses(losses, grace);

        // Wait for the calls in flight, and stop the engine.
        if let Err(error) = self.shutdown_prepare(time_left()).await {
            tracing::warn!(
                %error,
                "some calls were still in progress at the end of the grace period; shutting down anyway, so they may \
                 fail"
            );
        }
        // A peer can repeat a call that this node has refused, but not one that was under way when the connection broke.
        if let Some(cluster) = &self.env.cluster {
            tokio::select! {
                biased;
                () = cluster.closer.close() => {}
                () = self.env.clock.sleep(CLOSE_MAX.min(grace)) => {}
            }
        }
        self.shutdown().await;
        ShutdownReport {
            given_back: tasks.given_back + methods.given_back,
            stuck: tasks.stuck + methods.stuck,
            dropped_messages: losses.messages,
            failed_stop_hooks: losses.stop_hooks,
        }
    }
}

fn warn_of_losses(losses: Losses, grace: Duration) {
    if losses.messages > 0 {
        tracing::warn!(
            dropped = losses.messages,
            ?grace,
            "messages to live actors were dropped during the shutdown; allow a longer grace period"
        );
    }
    if losses.stop_hooks > 0 {
        tracing::warn!(
            actors = losses.stop_hooks,
            "stop hooks failed or did not finish during the shutdown; state that they had not saved is lost"
        );
    }
}

/// Drains fleets concurrently, and sums their reports.
async fn drain_fleets(fleets: &[FleetHandle], grace: Duration) -> DrainReport {
    let reports = join_all(fleets.iter().map(|fleet| fleet.drain(grace))).await;
    DrainReport {
        given_back: reports.iter().map(|report| report.given_back).sum(),
        stuck: reports.iter().map(|report| report.stuck).sum(),
    }
}
