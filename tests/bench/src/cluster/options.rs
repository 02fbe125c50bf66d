//! The command line of the cluster's benches.

use crate::options::Common;
use clap::{Args, Subcommand, value_parser};
use leasehold_faults::rig::options::{Server, Setup};
use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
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
    pub bench: Setup,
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
    pub bench: Setup,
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
    pub bench: Setup,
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
    pub bench: Setup,
    /// Duration of the measurement. Some duties of a node run once a minute.
    #[arg(long, default_value = "60")]
    pub seconds: NonZeroU32,
}
