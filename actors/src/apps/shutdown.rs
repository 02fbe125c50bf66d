//! Drains a node's fleets and live actors, and shuts the node down gracefully.
//!
//! A graceful shutdown stops the fleets' claims and waits for their running handlers, while it hands the partitions to
//! other nodes. It then stops the live actors, waits for the calls in flight, and stops the engine. All phases share
//! one grace period.

use super::live::{self, Shutdown};
use crate::engine::EngineHandle;
use futures::future::{join, join_all};
use leasehold_contract::{EngineResult, Maintenance};
use leasehold_fleet::DrainReport;
use std::time::Duration;

/// A longer grace period, such as `Duration::MAX`, would overflow the clock.
pub(super) const GRACE_MAX: Duration = Duration::from_hours(24 * 365);

/// The least time for each phase after the handlers, which may have used the whole grace period.
const PHASE_MIN: Duration = Duration::from_secs(1);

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

        let report = self.drain_fleets(grace).await;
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
        let (fleets, ()) = join(self.drain_fleets(grace), leave).await;

        // Handlers may message actors, and actors may submit tasks. So actors stop after the fleets, before the engine.
        let losses = actors.finish(time_left()).await;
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

        if let Err(error) = self.shutdown_prepare(time_left()).await {
            tracing::warn!(
                %error,
                "some calls were still in progress at the end of the grace period; shutting down anyway, so they may \
                 fail"
            );
        }
        self.shutdown().await;
        ShutdownReport {
            given_back: fleets.given_back,
            stuck: fleets.stuck,
            dropped_messages: losses.messages,
            failed_stop_hooks: losses.stop_hooks,
        }
    }

    /// Drains all fleets concurrently, and sums their reports.
    async fn drain_fleets(&self, grace: Duration) -> DrainReport {
        let fleets = self.fleets();
        let reports = join_all(fleets.iter().map(|fleet| fleet.drain(grace))).await;
        DrainReport {
            given_back: reports.iter().map(|report| report.given_back).sum(),
            stuck: reports.iter().map(|report| report.stuck).sum(),
        }
    }
}
