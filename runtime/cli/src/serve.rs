//! `leasehold serve`: the arguments; the binary carries it out.

use clap::Args;
use std::path::PathBuf;

/// Run a server on the configured store.
#[derive(Args, Clone, Debug)]
pub struct ServeArgs {
    /// The configuration file. Defaults to `LEASEHOLD_CONFIG`, then `cluster.toml` if it exists, then the built-in
    /// settings.
    #[arg(long)]
    pub config: Option<PathBuf>,
    /// Print the address as JSON.
    #[arg(long)]
    pub json: bool,
}
