//! Starts the fleets of a worker whose options are valid. This is the same for an embedded node and for a server.

use super::Worker;
use super::declarations::{Declarations, Declaring};
use super::handler::Handlers;
use leasehold_contract::EngineResult;
use leasehold_fleet::{FleetHandle, FleetOptions, FleetProfile, RunsHandlers};
use std::sync::Arc;

/// A worker that is ready to start.
pub(crate) struct Plan {
    /// A fleet for the worker's tasks, a fleet for the methods of its durable actors, or both.
    pub fleets: Vec<(FleetOptions, FleetProfile)>,
    pub handlers: Handlers,
    pub schedules: Declarations,
}

impl Plan {
    /// Declares the worker's schedules, and starts its fleets on `host`, an embedded node or the client of a server.
    /// `adapt` turns the handlers into the host's type of handler.
    ///
    /// The caller must repeat the returned declarations for as long as the worker runs.
    pub async fn start<H: RunsHandlers + Clone>(
        self,
        host: &H,
        adapt: impl FnOnce(Arc<Handlers>) -> Arc<H::Handler>,
    ) -> EngineResult<(Worker, Declaring)> {
        let declaring = self.schedules.begin(host, &self.handlers).await?;

        let handler = adapt(Arc::new(self.handlers));
        let mut fleets = Vec::new();
        for (options, mut profile) in self.fleets {
            profile.has_no_handler = declaring.has_no_handler;
            fleets.push(FleetHandle::start_as(host.clone(), options, profile, handler.clone()).await?);
        }
        Ok((Worker { fleets }, declaring))
    }
}
