//! `leasehold dashboard`: the arguments; the binary carries it out.

use crate::connection::{Configured, Connection};
use crate::error::CliError;
use clap::Args;
use leasehold_client::HttpEngine;
use std::path::Path;

/// Serve the dashboard of a remote server on this machine.
#[derive(Args, Clone, Debug)]
#[non_exhaustive]
pub struct DashboardArgs {
    /// The port on 127.0.0.1; 0 takes a free one.
    #[arg(long, default_value_t = 7430)]
    pub port: u16,
    /// The path under which the pages lie.
    #[arg(long, default_value = "/ui")]
    pub prefix: String,
    /// Open the dashboard in a browser.
    #[arg(long)]
    pub open: bool,
    /// Change nothing, whatever the key may do.
    #[arg(long)]
    pub read_only: bool,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl DashboardArgs {
    /// Returns the engine of the server. Calls `configured` as [`run_configured`](crate::run_configured) does.
    pub async fn client(
        &mut self,
        configured: impl FnOnce(Option<&Path>) -> Configured,
    ) -> Result<HttpEngine, CliError> {
        self.connection.complete(configured)?;
        self.connection.prefer_live().await?;
        Ok(self.connection.server()?.for_feeds())
    }
}
