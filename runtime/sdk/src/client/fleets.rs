//! Controls the fleets on all nodes of an embedded cluster.

use super::Client;
use leasehold_actors::apps::fleet_control::{FleetControl, FleetReport};
use leasehold_contract::{EngineError, EngineResult};
use std::time::Duration;

impl Client {
    /// Returns the control of the fleets on all nodes. It needs an embedded node: with a client of a server, each call
    /// fails with `invalid_input`.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// client.fleets().pause("mailer").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn fleets(&self) -> Fleets {
        Fleets(self.local().map(|engine| FleetControl::new((**engine).clone())))
    }
}

/// Lists and controls the workers that run inside the nodes of a cluster, by name.
///
/// Each call returns the fleets with their node, state, slots and running handlers, and lists the live nodes that did
/// not respond in `silent`. The calls are safe to retry. They affect only the fleets that are running now, so a paused
/// fleet claims again after its node restarts.
///
/// ```
/// # async fn example(client: leasehold_sdk::Client) -> anyhow::Result<()> {
/// let report = client.fleets().resize("mail", 32).await?;
/// assert!(report.silent.is_empty());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Fleets(Option<FleetControl>);

impl Fleets {
    /// Lists all fleets.
    pub async fn list(&self) -> EngineResult<FleetReport> {
        self.control()?.list().await
    }

    /// Stops a worker's claims. Its running handlers go on.
    pub async fn pause(&self, worker: &str) -> EngineResult<FleetReport> {
        self.control()?.pause(worker).await
    }

    /// Lets a paused or unhealthy worker claim again.
    pub async fn resume(&self, worker: &str) -> EngineResult<FleetReport> {
        self.control()?.resume(worker).await
    }

    /// Sets the slots of each of a worker's fleets.
    pub async fn resize(&self, worker: &str, slots: u32) -> EngineResult<FleetReport> {
        self.control()?.resize(worker, slots).await
    }

    /// Ends a worker's fleets, and waits for them. Tasks that have not finished within `grace` return to the queue.
    pub async fn drain(&self, worker: &str, grace: Duration) -> EngineResult<FleetReport> {
        self.control()?.drain(worker, grace).await
    }

    fn control(&self) -> EngineResult<&FleetControl> {
        self.0.as_ref().ok_or_else(|| EngineError::invalid_input("fleets need an embedded node; use `node.client()`"))
    }
}
