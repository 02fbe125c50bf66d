//! Defines the arguments of `leasehold dashboard`. The binary implements the command.

use crate::connection::{Configured, Connection};
use crate::error::CliError;
use clap::Args;
use leasehold_client::HttpEngine;
use std::path::Path;

/// Serve the dashboard of a remote server on this machine.
#[derive(Args, Clone, Debug)]
pub struct DashboardArgs {
    /// The port to listen on at 127.0.0.1. Use 0 to pick a free port.
    #[arg(long, default_value_t = 7430)]
    pub port: u16,
    /// The URL path to serve the dashboard under.
    #[arg(long, default_value = "/ui")]
    pub prefix: String,
    /// Open the dashboard in a browser.
    #[arg(long)]
    pub open: bool,
    /// Disable all changes, even if your API key allows them.
    #[arg(long)]
    pub read_only: bool,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl DashboardArgs {
    /// Returns the engine of the server. Calls `configured` as [`ClientCommand::run`](crate::ClientCommand::run) does.
    pub async fn client(&mut self, configured: fn(Option<&Path>) -> Configured) -> Result<HttpEngine, CliError> {
        self.connection.complete(configured).await?;
        Ok(self.connection.server()?.for_feeds())
    }
}
