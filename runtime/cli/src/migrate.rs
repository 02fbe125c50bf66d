//! `leasehold migrate`: the arguments; the binary carries it out.

use clap::Args;
use std::path::PathBuf;

/// Bring the configured store up to date, or move it to another store.
///
/// An update covers the schema, the format of the records, and the function library
/// of Valkey or Redis. A change of format waits until all older nodes have
/// stopped. Nodes of this program go on serving. Outside a cluster, `serve`
/// does the same when it starts.
#[derive(Args, Clone, Debug)]
pub struct MigrateArgs {
    /// The configuration; `cluster.toml` if it is there, otherwise the defaults.
    #[arg(long, env = "LEASEHOLD_CONFIG")]
    pub config: Option<PathBuf>,
    /// Only tell what would be done.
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
    /// Print JSON for programs.
    #[arg(long)]
    pub json: bool,
}
