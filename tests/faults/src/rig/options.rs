//! The options that proofs and benches share.

use clap::{Args, ValueEnum, value_parser};
use leasehold_core::partition::PartitionConfig;
use std::path::PathBuf;
use std::time::Duration;

/// The kinds of store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum BackendName {
    /// One SQLite file.
    Sqlite,
    /// A private PostgreSQL server.
    Postgres,
    /// A private Valkey server.
    #[value(alias = "valkey")]
    Redis,
}

impl BackendName {
    /// Returns its name on the command line.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Sqlite => "sqlite",
            Self::Postgres => "postgres",
            Self::Redis => "redis",
        }
    }
}

/// A private server that several nodes can share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Server {
    /// PostgreSQL.
    Postgres,
    /// One Valkey server.
    #[value(alias = "valkey")]
    Redis,
    /// A Valkey Cluster.
    ValkeyCluster,
}

impl Server {
    /// Returns its name on the command line.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Postgres => "postgres",
            Self::Redis => "redis",
            Self::ValkeyCluster => "valkey-cluster",
        }
    }
}

/// The settings of the node processes.
#[derive(Clone, Debug, Args)]
pub struct Shape {
    /// The number of processes.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u8).range(2..=16))]
    pub nodes: u8,
    /// Partitions of flows. Budgets and quotas get an eighth as many each.
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u16).range(16..=4096))]
    pub partitions: u16,
    /// The lease of a node. It sends three heartbeats in that time.
    #[arg(long, default_value_t = 6000, value_parser = value_parser!(u64).range(3000..=15_000))]
    pub lease_ms: u64,
    /// The `leasehold` program; by default the one beside this program.
    #[arg(long)]
    pub program: Option<PathBuf>,
}

impl Shape {
    /// Returns the counts of partitions.
    pub const fn config(&self) -> PartitionConfig {
        let eighth = self.partitions / 8;
        PartitionConfig {
            num_flow_partitions: self.partitions,
            num_budget_partitions: eighth,
            num_quota_partitions: eighth,
        }
    }

    /// Returns the lease of a node.
    pub const fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms)
    }
}

/// A cluster on one store, and the form of its report.
#[derive(Debug, Args)]
pub struct Setup {
    /// The store.
    #[arg(long, value_enum, default_value = "postgres")]
    pub backend: Server,
    /// The nodes.
    #[command(flatten)]
    pub shape: Shape,
    /// One line of JSON per metric instead of a table.
    #[arg(long)]
    pub json: bool,
}
