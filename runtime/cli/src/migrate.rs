//! `leasehold migrate`: the arguments; the binary carries it out.

use clap::Args;
use std::path::PathBuf;

/// Upgrade the configured store, or move its data to another store.
///
/// An upgrade covers the schema, the record format, and the function library on Valkey or Redis. A format upgrade waits
/// until all nodes running an older version have stopped. Nodes running this version keep serving. Outside a cluster,
/// `serve` upgrades the store automatically when it starts.
#[derive(Args, Clone, Debug)]
pub struct MigrateArgs {
    /// The configuration file. Defaults to `LEASEHOLD_CONFIG`, then `cluster.toml` if it exists, then the built-in
    /// settings.
    #[arg(long)]
    pub config: Option<PathBuf>,
    /// Show what would change, without changing anything.
    #[arg(long)]
    pub dry_run: bool,
    /// Move everything to a new store, and retire the configured one: sqlite:PATH, postgres://... or redis://...
    ///
    /// Stop all workers and then all servers first. Run the command again to finish an interrupted move.
    #[arg(long, value_name = "URL", conflicts_with = "dry_run")]
    pub to: Option<String>,
    /// Abandon an interrupted move, so that the configured store can be served again.
    #[arg(long, conflicts_with_all = ["dry_run", "to"])]
    pub abandon: bool,
    /// Print the output as JSON.
    #[arg(long)]
    pub json: bool,
}
