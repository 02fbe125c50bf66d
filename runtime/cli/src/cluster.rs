//! Defines the arguments of `leasehold cluster`. The binary implements the command.

use clap::{Args, Subcommand};
use leasehold_core::partition::{Partition, PartitionKey};
use std::path::PathBuf;

/// Show the nodes of a cluster, and move its partitions.
///
/// This command reads the configured store directly, so it works even if no node responds.
#[derive(Args, Clone, Debug)]
pub struct ClusterArgs {
    /// The subcommand to run. Defaults to `nodes`.
    #[command(subcommand)]
    pub command: Option<ClusterCommand>,
    /// The configuration file. Defaults to `LEASEHOLD_CONFIG`, then `cluster.toml` if it exists, then the built-in
    /// settings.
    #[arg(long, global = true)]
    pub config: Option<PathBuf>,
    /// Print the output as JSON.
    #[arg(long, global = true)]
    pub json: bool,
    /// Refresh the output of `nodes`, `partitions` or `why` every two seconds.
    #[arg(long, global = true)]
    pub watch: bool,
}

/// The subcommands of `leasehold cluster`.
#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    /// List the nodes with their partitions and rates.
    Nodes,
    /// List the partitions with their owners.
    Partitions,
    /// Explain why the cluster is not balanced or not fully connected.
    Why,
    /// Move all partitions off a node. The node keeps forwarding requests, and stays drained until it restarts.
    ///
    /// With --wait, the command exits with code 3 if no partition moves for 30 s.
    Drain {
        /// The node's label, its address, or the start of its id.
        node: String,
        /// Undo the drain, so that the node gets partitions again.
        #[arg(long, conflicts_with = "wait")]
        undo: bool,
        /// Wait until the node owns no partitions.
        #[arg(long)]
        wait: bool,
    },
    /// Pause rebalancing. Partitions still move off nodes that are shutting down, drained or dead.
    Hold {
        /// The reason for the hold, shown to other operators.
        reason: String,
    },
    /// Resume rebalancing after `hold`.
    Release,
    /// Move a partition to a node, and pin it to that node's label.
    Move {
        /// The partition: 7 or fp:7 for flows, b:7 for budgets, q:7 for quotas.
        #[arg(value_parser = partition)]
        partition: Partition,
        /// The node's label, its address, or the start of its id.
        node: String,
    },
    /// Unpin a partition, so that rebalancing can move it again.
    Unpin {
        /// The partition to unpin: 7 or fp:7 for flows, b:7 for budgets, q:7 for quotas.
        #[arg(value_parser = partition, required_unless_present = "all")]
        partition: Option<Partition>,
        /// Remove all pins.
        #[arg(long, conflicts_with = "partition")]
        all: bool,
    },
}

/// Parses a partition such as `fp:7`. A bare number is a partition of executions, whose prefix is `fp`.
fn partition(text: &str) -> Result<Partition, &'static str> {
    let text = text.trim().trim_matches(['{', '}']).to_ascii_lowercase();
    let (family, index) = text.split_at(text.find(|c: char| c.is_ascii_digit()).unwrap_or(0));
    let family = if family.is_empty() { "fp" } else { family.trim_end_matches(':') };
    PartitionKey::new(format!("{{{family}:{index}}}"))
        .parse()
        .map_err(|_| "expected a partition such as 7, fp:7, b:7, q:7 or s:0")
}
