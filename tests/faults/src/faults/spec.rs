//! Configures the node of a fault test, with leases short enough for a round of a few seconds.

use crate::Fallible;
use crate::rig::nodes::{self, Seat};
use crate::rig::site::Store;
use leasehold_core::partition::PartitionConfig;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

/// Duration of a node's lease. It sends three heartbeats in that time.
pub const NODE_LEASE: Duration = Duration::from_secs(3);

/// The server's default lease, which outlasts each of its timeouts for a store.
pub const DEFAULT_LEASE: Duration = Duration::from_secs(15);

/// Duration of the workers' leases.
pub const WORK_LEASE: Duration = Duration::from_millis(1500);

/// Time limit for a node to notice that its store came back with data missing. Until then it may answer a repeated
/// create or a renewal from memory, without reading the store.
pub const NOTICED_MS: i64 = 2_500;

/// Few, so that the audit of a round is quick, and enough for batches.
pub const PARTITIONS: PartitionConfig =
    PartitionConfig { num_flow_partitions: 16, num_budget_partitions: 2, num_quota_partitions: 2 };

static PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// Chooses the `leasehold` program of all cases.
pub fn choose_program(named: Option<&Path>) {
    if let Some(path) = named {
        PROGRAM.get_or_init(|| path.to_owned());
    }
}

/// Returns the chosen program, or else the one beside this program.
pub fn program() -> Fallible<PathBuf> {
    nodes::program(PROGRAM.get().map(PathBuf::as_path))
}

/// Describes a node without a cluster.
pub fn seat(store: &Store, lease: Duration) -> Fallible<Seat> {
    let mut settings = store.settings();
    settings.extend(nodes::lease_settings(lease));
    settings.push(("NODE__COMMAND_DEADLINE_MS", "10000".to_owned()));
    Ok(Seat::new(&program()?, PARTITIONS, settings))
}
