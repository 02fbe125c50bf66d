//! Controls a worker that has started.

use futures::future::join_all;
use leasehold_contract::EngineResult;
use leasehold_fleet::{DrainReport, FleetHandle, FleetHealth, FleetStatus};
use std::time::Duration;

/// A running worker, also called a fleet. Clones share one worker, and dropping them does not stop it.
///
/// ```
/// # use leasehold_sdk::Worker;
/// # use std::time::Duration;
/// # async fn example(worker: Worker) -> anyhow::Result<()> {
/// worker.pause(); // running handlers continue, but no new task starts
/// worker.resize(32)?;
/// worker.resume();
///
/// let report = worker.drain(Duration::from_secs(15)).await;
/// println!("{} unfinished tasks returned to the queue", report.given_back);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Worker {
    /// One or two fleets. If there are two, the second runs the methods of actors.
    pub(crate) fleets: Vec<FleetHandle>,
}

impl Worker {
    /// Changes how many executions run at once.
    ///
    /// # Errors
    ///
    /// `invalid_input` for a number outside 1 to
    /// [`SLOTS_MAX`](crate::SLOTS_MAX).
    pub fn resize(&self, slots: u32) -> EngineResult<()> {
        self.fleets.iter().try_for_each(|fleet| fleet.resize(slots))
    }

    /// Claims nothing until [`Self::resume`]. Running handlers go on, and prefetched tasks go back.
    pub fn pause(&self) {
        self.fleets.iter().for_each(FleetHandle::pause);
    }

    /// Claims again after the worker was paused or has become unhealthy.
    pub fn resume(&self) {
        self.fleets.iter().for_each(FleetHandle::resume);
    }

    /// Ends the worker: claims nothing more, waits `grace` for the handlers,
    /// then cancels their tokens and returns the unfinished tasks to their queue.
    pub async fn drain(&self, grace: Duration) -> DrainReport {
        let reports = join_all(self.fleets.iter().map(|fleet| fleet.drain(grace))).await;
        let given_back = reports.iter().map(|report| report.given_back).sum();
        DrainReport { given_back, stuck: reports.iter().map(|report| report.stuck).sum() }
    }

    /// Waits until the worker has stopped, as after a drain or the shutdown of its node.
    pub async fn stopped(&self) {
        join_all(self.fleets.iter().map(FleetHandle::stopped)).await;
    }

    /// Ends the worker as a drain does, but starts no further step, and waits until each outcome is reported.
    #[cfg(feature = "remote")]
    pub(crate) async fn stop_after(&self, grace: Duration) {
        join_all(self.fleets.iter().map(|fleet| fleet.stop_after(grace))).await;
    }

    /// Returns the status. The counts include the methods of actors, but not their slots.
    pub fn status(&self) -> FleetStatus {
        self.fleets[1..].iter().map(FleetHandle::status).fold(self.fleet().status(), |tasks, methods| FleetStatus {
            health: if methods.health == FleetHealth::Unhealthy { methods.health } else { tasks.health },
            running: tasks.running + methods.running,
            panics: tasks.panics + methods.panics,
            ..tasks
        })
    }

    /// Returns the fleet of its tasks, or that of its methods if it has only those.
    pub fn fleet(&self) -> &FleetHandle {
        &self.fleets[0]
    }
}
