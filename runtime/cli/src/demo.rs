//! Defines the arguments of `leasehold demo`. The binary implements the command.

use clap::Args;
use std::fmt;
use std::path::PathBuf;

/// Watch a shop fulfil thousands of orders while its worker and its server are killed.
#[derive(Args, Clone, Debug)]
pub struct DemoArgs {
    /// The number of orders to place, at least 100.
    #[arg(long, default_value_t = 3000, value_parser = clap::value_parser!(u32).range(100..=1_000_000))]
    pub executions: u32,
    /// Create the database at this path and keep it afterwards. By default the demo uses a temporary file.
    #[arg(long)]
    pub path: Option<PathBuf>,
    /// The address on which the demo's server listens.
    #[arg(long, default_value = "127.0.0.1:0")]
    pub listen: std::net::SocketAddr,
    /// Send all client and worker requests through this proxy, which must forward to --listen.
    #[arg(long, value_name = "URL")]
    pub via: Option<String>,
    /// A PEM file with CA certificates to trust for --via instead of the system's.
    #[arg(long, requires = "via")]
    pub ca_file: Option<PathBuf>,
    /// Keep the server running with sample traffic, and open the dashboard in a browser.
    #[arg(long)]
    pub open: bool,
    /// Print the final report as JSON.
    #[arg(long)]
    pub json: bool,
}

/// A child process of the demo.
#[derive(Args, Clone)]
pub struct DemoWorkerArgs {
    /// The demo's server.
    #[arg(long)]
    pub url: String,
    /// Your API key, or the server's root token.
    #[arg(long, env = "LEASEHOLD_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// A PEM file with CA certificates to trust.
    #[arg(long)]
    pub ca_file: Option<PathBuf>,
    /// Further arguments that the demo passes to its worker and parses itself.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub rest: Vec<String>,
}

impl fmt::Debug for DemoWorkerArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DemoWorkerArgs").field("url", &self.url).field("rest", &self.rest).finish_non_exhaustive()
    }
}
