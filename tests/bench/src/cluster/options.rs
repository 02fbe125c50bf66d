//! The command line of the cluster's tests and benches.

use crate::options::{BackendName, Common};
use clap::{Args, Subcommand, ValueEnum, value_parser};
use leasehold_core::partition::PartitionConfig;
use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Kills, freezes and restarts node processes under load, and accounts for every execution.
    Cluster(Faults),
    /// Replaces an older program node by node under load, rolls back, goes on, and switches the format.
    Upgrade(Upgrade),
    /// Restarts node processes in turn behind nginx and HAProxy, with waits, feeds and polls open.
    Proxies(Proxies),
    /// Kills workers and their node under orders with steps, changes the code midway, and accounts for every step.
    Orders(Orders),
    /// One worker process of `orders`.
    #[command(hide = true)]
    OrderWorker(OrderWorker),
    /// Kills, freezes and restarts node processes under schedules, and accounts for every time.
    Fires(Fires),
    /// Runs a worker of an older program beside workers with steps.
    Older(Older),
    /// The rows and bytes that plain executions write, against an older program.
    Footprint(Footprint),
    /// The memory of one node process under a flood of large bulks.
    Flood(Flood),
    /// The pause of a partition in a planned move.
    Moves(Moves),
    /// The calls of clients during a rolling restart.
    Rolling(Rolling),
    /// A forwarded call, against a local one.
    Forward(Hops),
    /// Submit to handler start with the worker on another node, against at home.
    Elsewhere(Hops),
    /// The drain of three nodes in one process, against that of one.
    Scale(Scale),
    /// One node with the cluster on, against off.
    Alone(Alone),
    /// The requests that an idle cluster sends to its store.
    IdleCluster(Idle),
}

/// A private server that several nodes can share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Server {
    /// PostgreSQL.
    Postgres,
    /// One Valkey server.
    #[value(alias = "valkey")]
    Redis,
    /// A Valkey Cluster.
    ValkeyCluster,
}

impl Server {
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Postgres => "postgres",
            Self::Redis => "redis",
            Self::ValkeyCluster => "valkey-cluster",
        }
    }
}

/// The settings of the node processes.
#[derive(Clone, Debug, Args)]
pub(crate) struct Shape {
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
    pub(super) const fn config(&self) -> PartitionConfig {
        let eighth = self.partitions / 8;
        PartitionConfig {
            num_flow_partitions: self.partitions,
            num_budget_partitions: eighth,
            num_quota_partitions: eighth,
        }
    }

    pub(super) const fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms)
    }
}

/// Options shared by the benches of processes.
#[derive(Debug, Args)]
pub(crate) struct Bench {
    /// The store.
    #[arg(long, value_enum, default_value = "postgres")]
    pub backend: Server,
    #[command(flatten)]
    pub shape: Shape,
    /// One line of JSON per metric instead of a table.
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Faults {
    /// The store. Several run side by side.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "postgres")]
    pub backend: Vec<Server>,
    #[command(flatten)]
    pub shape: Shape,
    /// The length of a round; fractions are allowed. Every round has each fault at least once.
    #[arg(long = "minutes", value_name = "MINUTES", default_value = "2", value_parser = minutes)]
    pub length: Duration,
    /// Rounds, each on a new store.
    #[arg(long, default_value = "1")]
    pub rounds: NonZeroU32,
    /// Submissions a second.
    #[arg(long, default_value = "100")]
    pub rate: NonZeroU32,
}

fn minutes(text: &str) -> Result<Duration, String> {
    let length = text.parse::<f64>().ok().and_then(|minutes| Duration::try_from_secs_f64(minutes * 60.0).ok());
    length.ok_or_else(|| "expected a number of minutes, such as 2 or 0.5".to_owned())
}

#[derive(Debug, Args)]
pub(crate) struct Upgrade {
    /// The older `leasehold` program.
    #[arg(long)]
    pub older: PathBuf,
    /// The stores, one after the other.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "postgres,redis")]
    pub backend: Vec<Server>,
    #[command(flatten)]
    pub shape: Shape,
    /// Submissions a second.
    #[arg(long, default_value = "100")]
    pub rate: NonZeroU32,
    /// Compared calls for each mix of old and new nodes.
    #[arg(long, default_value = "1000")]
    pub calls: NonZeroUsize,
    /// The seed of those calls.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

#[derive(Debug, Args)]
pub(crate) struct Proxies {
    #[command(flatten)]
    pub bench: Bench,
    /// Restarts of each node.
    #[arg(long, default_value = "2")]
    pub rounds: NonZeroU32,
    /// Submissions a second.
    #[arg(long, default_value = "100")]
    pub rate: NonZeroU32,
}

#[derive(Debug, Args)]
pub(crate) struct Orders {
    /// The stores. Several run side by side.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "sqlite,postgres,redis")]
    pub backend: Vec<BackendName>,
    /// Orders on each store. One in four is rejected after its last step, and undone.
    #[arg(long, default_value = "1000")]
    pub orders: NonZeroU32,
    /// Kills of a worker, and as many of the node.
    #[arg(long, default_value = "50")]
    pub kills: NonZeroU32,
    /// Gives the workers a mistake, which must fail the run.
    #[arg(long, value_enum)]
    pub flaw: Option<Flaw>,
    /// The `leasehold` program; by default the one beside this program.
    #[arg(long)]
    pub program: Option<PathBuf>,
}

/// A mistake in the handler of orders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Flaw {
    /// A body also runs outside its step.
    Body,
    /// The new code renames the child.
    Child,
    /// Two steps have the same undo.
    Undo,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct OrderWorker {
    /// The node.
    #[arg(long)]
    pub url: String,
    /// The version of the handler.
    #[arg(long, value_parser = value_parser!(u8).range(1..=2))]
    pub code_version: u8,
    /// A mistake in the handler.
    #[arg(long, value_enum)]
    pub flaw: Option<Flaw>,
}

#[derive(Debug, Args)]
pub(crate) struct Fires {
    /// The stores, one after the other.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "postgres,redis")]
    pub backend: Vec<Server>,
    #[command(flatten)]
    pub shape: Shape,
    /// The number of schedules.
    #[arg(long, default_value = "100")]
    pub schedules: NonZeroU32,
    /// The times of each schedule, one a second. The faults last as long.
    #[arg(long, default_value = "120")]
    pub seconds: NonZeroU32,
}

#[derive(Debug, Args)]
pub(crate) struct Older {
    /// The older `leasehold` program.
    #[arg(long)]
    pub older: PathBuf,
    /// The stores, one after the other.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "sqlite,postgres,redis")]
    pub backend: Vec<BackendName>,
    /// Executions of each of the three phases.
    #[arg(long, default_value = "200", value_parser = value_parser!(u32).range(4..=1000))]
    pub executions: u32,
    /// The `leasehold` program; by default the one beside this program.
    #[arg(long)]
    pub program: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Footprint {
    /// The older `leasehold` program.
    #[arg(long)]
    pub older: PathBuf,
    /// Executions of each program.
    #[arg(long, default_value = "1000")]
    pub executions: NonZeroU32,
    /// The `leasehold` program; by default the one beside this program.
    #[arg(long)]
    pub program: Option<PathBuf>,
    /// One line of JSON per metric instead of a table.
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Flood {
    /// Callers. Each sends its bulk until it is accepted.
    #[arg(long, default_value = "100")]
    pub callers: NonZeroUsize,
    /// The size of a bulk.
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u8).range(1..=31))]
    pub mib: u8,
    /// The time after which refused callers give up.
    #[arg(long, default_value = "120")]
    pub seconds: NonZeroU32,
    /// The `leasehold` program; by default the one beside this program.
    #[arg(long)]
    pub program: Option<PathBuf>,
    /// One line of JSON per metric instead of a table.
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Moves {
    #[command(flatten)]
    pub bench: Bench,
    /// The least number of moves. One move carries up to eight partitions.
    #[arg(long, default_value = "500")]
    pub samples: NonZeroUsize,
    /// Submissions a second.
    #[arg(long, default_value = "200")]
    pub rate: NonZeroU32,
}

#[derive(Debug, Args)]
pub(crate) struct Rolling {
    #[command(flatten)]
    pub bench: Bench,
    /// Restarts of each node.
    #[arg(long, default_value = "1")]
    pub rounds: NonZeroU32,
    /// Submissions a second.
    #[arg(long, default_value = "200")]
    pub rate: NonZeroU32,
}

#[derive(Debug, Args)]
pub(crate) struct Hops {
    #[command(flatten)]
    pub bench: Bench,
    /// Calls of each side, one at a time.
    #[arg(long, default_value = "1000")]
    pub samples: NonZeroUsize,
}

#[derive(Debug, Args)]
pub(crate) struct Scale {
    /// The store; without it the memory store with 20 ms a commit.
    #[arg(long, value_enum)]
    pub backend: Option<Server>,
    /// Executions of a drain; 6,000 in memory and 30,000 on a server by default.
    #[arg(long)]
    pub executions: Option<NonZeroUsize>,
    /// Slots of each node; 64 in memory and 256 on a server by default.
    #[arg(long)]
    pub workers: Option<NonZeroU32>,
    /// Alternating rounds of one node and three.
    #[arg(long, default_value = "3")]
    pub rounds: NonZeroU32,
    /// One line of JSON per metric instead of a table.
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Alone {
    #[command(flatten)]
    pub common: Common,
    /// Executions of a drain.
    #[arg(long, default_value = "10000")]
    pub executions: NonZeroUsize,
    /// Slots.
    #[arg(long, default_value = "256")]
    pub workers: NonZeroU32,
    /// Alternating rounds of the two sides. One round varies by a tenth, so fewer cannot show 3 %.
    #[arg(long, default_value = "101")]
    pub rounds: NonZeroU32,
    /// Executions of each side that run one at a time.
    #[arg(long, default_value = "2000")]
    pub samples: NonZeroUsize,
}

#[derive(Debug, Args)]
pub(crate) struct Idle {
    #[command(flatten)]
    pub bench: Bench,
    /// Duration of the measurement. Some duties of a node run once a minute.
    #[arg(long, default_value = "60")]
    pub seconds: NonZeroU32,
}
