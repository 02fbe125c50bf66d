//! The options `--in` and `--at`, which give an execution its start time.

use crate::error::{CliError, invalid};
use crate::server::Server;
use clap::Args;
use leasehold_input::Instant;
use std::time::Duration;

#[derive(Args, Debug)]
#[group(id = "start", multiple = false)]
pub(crate) struct Start {
    /// Start after this delay, such as 30s, 10m, 1h30m or 2d. Uses the server's clock.
    #[arg(long = "in", value_name = "DURATION")]
    after: Option<String>,
    /// Start at this time: 2027-01-05T09:00+01:00, or milliseconds since 1970.
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
}

impl Start {
    pub const fn is_given(&self) -> bool {
        self.after.is_some() || self.at.is_some()
    }

    /// Returns the start, if one is given.
    pub async fn resolve(&self, server: &Server) -> Result<Option<Instant>, CliError> {
        if let Some(at) = &self.at {
            return Ok(Some(Instant(leasehold_input::instant(at).map_err(|error| invalid("--at", error))?)));
        }
        let Some(after) = &self.after else { return Ok(None) };
        later(server, leasehold_input::duration(after).map_err(|error| invalid("--in", error))?).await.map(Some)
    }
}

/// Adds a delay to the server's time.
pub(crate) async fn later(server: &Server, delay: Duration) -> Result<Instant, CliError> {
    Ok(Instant(server.now().await?.plus(leasehold_client::wire::millis(delay))))
}
