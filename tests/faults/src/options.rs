//! The command line of the proofs.

use crate::rig::options::{BackendName, Server, Setup, Shape};
use clap::{Args, Parser, Subcommand, ValueEnum, value_parser};
use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

/// Tests the `leasehold` program that lies beside this one, with real processes and real faults.
#[derive(Debug, Parser)]
#[command(name = "proofs")]
pub enum Proof {
    /// Kills a node on SQLite under load, and accounts for all that it has acknowledged.
    Kills(Kills),
    /// Lets stores die, hang, fill up and forget under a node with a load.
    Faults(Faults),
    /// One worker process of `faults`.
    #[command(hide = true)]
    QuotaWorker {
        /// The node.
        url: String,
    },
    /// One worker process of `faults --overload`.
    #[command(hide = true)]
    OverloadWorker(OverloadWorker),
    /// Kills, freezes and restarts node processes under load, and accounts for every execution.
    Cluster(Cluster),
    /// Stops a cluster of the last release under load, migrates its store, and starts this program.
    Upgrade(Upgrade),
    /// Restarts node processes in turn behind nginx and HAProxy, with waits, feeds and polls open.
    Proxies(Proxies),
    /// Kills workers and their node under orders with steps, changes the code midway, and accounts for every step.
    Orders(Orders),
    /// One worker process of `orders`.
    #[command(hide = true)]
    OrderWorker(OrderWorker),
    /// Deploys new workers and kills some under sagas with timeouts, with default settings on PostgreSQL.
    Deploys(Deploys),
    /// One worker process of `deploys`.
    #[command(hide = true)]
    DeployWorker {
        /// The node.
        url: String,
        /// The version of the worker's code.
        release: u32,
    },
    /// Kills and freezes nodes and workers under transfers between durable actors, whose states migrate midway.
    Wallets(Wallets),
    /// One worker process of `wallets`.
    #[command(hide = true)]
    WalletWorker {
        /// Runs the code with the second schema.
        #[arg(long = "new")]
        is_new: bool,
        /// The nodes.
        #[arg(required = true)]
        urls: Vec<String>,
    },
    /// Kills, freezes, deploys and scales embedded nodes under live actors, and accounts for every move of a player.
    Players(Players),
    /// One node process of `players`.
    #[command(hide = true)]
    PlayerNode(PlayerNode),
    /// Runs orders and wallets through a restore, and through failovers to a replica that lags.
    Failovers(Failovers),
    /// Runs a long chain of detached children, and one message with many tells through kills of the node.
    FollowUps(FollowUps),
    /// Cancels half of the customers' endless chains on a cluster, through the kill of a node.
    Groups(Groups),
    /// Kills, freezes and restarts node processes under schedules, and accounts for every time.
    Fires(Fires),
    /// Runs a worker of an older program beside workers with steps.
    Older(Older),
    /// Compares the rows and bytes that plain executions write with those of an older program.
    Footprint(Footprint),
}

#[derive(Debug, Args)]
pub struct Kills {
    /// Kills of the serving node. A round with an odd seed also kills it during its next start.
    #[arg(long)]
    pub rounds: u64,
    /// The seed of the first round; a random one by default.
    #[arg(long, visible_alias = "seed")]
    pub from: Option<u64>,
}

#[derive(Debug, Args)]
pub struct Deploys {
    /// Rolling deploys. A worker is killed after every second one.
    #[arg(long, default_value = "10")]
    pub deploys: NonZeroU32,
    /// The `leasehold` program; by default the one beside this program.
    #[arg(long)]
    pub program: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct Faults {
    /// Rounds of each case. Without this option or the next, the cases are listed.
    #[arg(long)]
    pub rounds: Option<NonZeroU64>,
    /// Runs the cases of long outages and slow stores instead, once each.
    #[arg(long, conflicts_with_all = ["rounds", "seed"])]
    pub overload: bool,
    /// The number of those cases that run side by side.
    #[arg(long, default_value = "7", conflicts_with = "rounds")]
    pub jobs: NonZeroUsize,
    /// Runs the cases whose name contains one of these texts. A hyphen also matches a space.
    #[arg(long, value_delimiter = ',')]
    pub only: Vec<String>,
    /// The `leasehold` program; by default the one beside this program.
    #[arg(long)]
    pub program: Option<PathBuf>,
    /// Busy processes beside the run. Bounds of time grow by the slowdown that they cause.
    #[arg(long, default_value_t = 0)]
    pub busy: u8,
    /// The seed of the plans; a random one by default.
    #[arg(long)]
    pub seed: Option<u64>,
    /// JSON instead of a table.
    #[arg(long)]
    pub json: bool,
}

impl Faults {
    pub fn chooses(&self, case: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|part| Self::names(part, case))
    }

    /// Returns true if a text of `--only` is part of a case's name.
    pub fn names(part: &str, case: &str) -> bool {
        case.replace('-', " ").contains(&part.replace('-', " "))
    }
}

#[derive(Clone, Debug, Args)]
pub struct OverloadWorker {
    /// The node.
    pub url: String,
    pub name: String,
    pub slots: u32,
    /// The folder of the files that let handlers end.
    pub gates: PathBuf,
    pub lanes: Vec<String>,
}

#[derive(Debug, Args)]
pub struct Cluster {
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
    /// Busy processes beside the run. Bounds of time grow by the slowdown that they cause.
    #[arg(long, default_value_t = 0)]
    pub busy: u8,
}

fn minutes(text: &str) -> Result<Duration, String> {
    let length = text.parse::<f64>().ok().and_then(|minutes| Duration::try_from_secs_f64(minutes * 60.0).ok());
    length.ok_or_else(|| "expected a number of minutes, such as 2 or 0.5".to_owned())
}

#[derive(Debug, Args)]
pub struct Upgrade {
    /// The older `leasehold` program.
    #[arg(long)]
    pub older: PathBuf,
    /// The source tree of the older release, in which the SDKs' drivers are built.
    #[arg(long)]
    pub older_tree: PathBuf,
    /// The folders in which to find Node, and a Python with psycopg and the SDK's requirements.
    #[arg(long, env = "PATH", hide_env_values = true)]
    pub search_path: String,
    /// The stores, one after the other.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "postgres,redis")]
    pub backend: Vec<Server>,
    #[command(flatten)]
    pub shape: Shape,
    /// Submissions a second.
    #[arg(long, default_value = "100")]
    pub rate: NonZeroU32,
    /// Busy processes beside the run. Bounds of time grow by the slowdown that they cause.
    #[arg(long, default_value_t = 0)]
    pub busy: u8,
}

#[derive(Debug, Args)]
pub struct Proxies {
    #[command(flatten)]
    pub setup: Setup,
    /// Restarts of each node.
    #[arg(long, default_value = "2")]
    pub rounds: NonZeroU32,
    /// Submissions a second.
    #[arg(long, default_value = "100")]
    pub rate: NonZeroU32,
}

#[derive(Debug, Args)]
pub struct Orders {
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
pub enum Flaw {
    /// A body also runs outside its step.
    Body,
    /// The new code renames the child.
    Child,
    /// Two steps have the same undo.
    Undo,
}

#[derive(Clone, Debug, Args)]
pub struct OrderWorker {
    /// The node.
    #[arg(long)]
    pub url: String,
    /// The version of the handler.
    #[arg(long, value_parser = value_parser!(u8).range(1..=2))]
    pub code_version: u8,
    /// A mistake in the handler.
    #[arg(long, value_enum)]
    pub flaw: Option<Flaw>,
    /// Prints requests to the bank of `failovers`, and spreads two of three children over the partitions.
    #[arg(long)]
    pub pays: bool,
}

#[derive(Debug, Args)]
pub struct Failovers {
    /// The events, one after the other.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "restore,postgres,sentinel,valkey-cluster")]
    pub only: Vec<Failover>,
    #[command(flatten)]
    pub shape: Shape,
    /// Runs one node outside a cluster.
    #[arg(long)]
    pub alone: bool,
    /// The number of orders.
    #[arg(long, default_value = "200")]
    pub orders: NonZeroU32,
    /// The least time for which the copy receives nothing. With 0, a replica loses nothing.
    #[arg(long, default_value_t = 10_000)]
    pub lag_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Failover {
    /// A SQLite backup is restored.
    Restore,
    /// A PostgreSQL standby is promoted.
    Postgres,
    /// A Sentinel promotes a Valkey replica.
    Sentinel,
    /// One of three shards promotes its replica.
    ValkeyCluster,
    /// One shard's replica never catches up, and nothing fails over.
    StalledReplica,
}

#[derive(Debug, Args)]
pub struct Wallets {
    /// The stores, one after the other. SQLite has one node.
    #[arg(long, value_delimiter = ',', default_value = "sqlite,postgres,valkey-cluster")]
    #[arg(value_parser = ["sqlite", "postgres", "redis", "valkey-cluster"])]
    pub backend: Vec<String>,
    #[command(flatten)]
    pub shape: Shape,
    /// The number of wallets.
    #[arg(long, default_value = "100", value_parser = value_parser!(u32).range(2..=1000))]
    pub wallets: u32,
    /// Asks stay among so many wallets. Behind backlogs, all that may ask each other soon wait for a single one.
    #[arg(long, default_value = "5", value_parser = value_parser!(u32).range(2..))]
    pub circle: u32,
    /// Transfers on each store.
    #[arg(long, default_value = "10000")]
    pub transfers: NonZeroU32,
    /// Sends each transfer as a tell whose method asks. Nobody waits for it, so each must complete.
    #[arg(long)]
    pub told: bool,
    /// Faults. In turn, a worker is killed, a node is killed, a worker is frozen and a node is frozen.
    #[arg(long, default_value = "50", value_parser = value_parser!(u32).range(4..))]
    pub faults: u32,
}

#[derive(Debug, Args)]
pub struct Players {
    /// The stores, one after the other.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "postgres,redis")]
    pub backend: Vec<Server>,
    /// The scenes. They always run in the order of the default.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "store-restart,kill,freeze,deploy,scale,join")]
    pub only: Vec<Scene>,
    /// The number of actors on the node that another one joins.
    #[arg(long, default_value = "4000", value_parser = value_parser!(u32).range(200..=65_536))]
    pub actors: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Scene {
    /// The store restarts.
    StoreRestart,
    /// A node is killed while it has moves that are not stored.
    Kill,
    /// A node is frozen for 20 seconds.
    Freeze,
    /// All nodes are replaced in turn, by a release with a new field in the state and in an argument.
    Deploy,
    /// The cluster grows from three nodes to five, and shrinks to two.
    Scale,
    /// A node joins one that has many actors with slow stop hooks.
    Join,
}

#[derive(Debug, Args)]
pub struct PlayerNode {
    /// The URL of the store.
    pub store: String,
    pub number: usize,
    #[command(subcommand)]
    pub role: Role,
}

#[derive(Debug, Subcommand)]
pub enum Role {
    /// Runs and calls the players of the first release.
    OldPlayers,
    /// Runs and calls the players of the second release.
    NewPlayers,
    /// Runs the actors of the scene `join`, which save their counts in this PostgreSQL database.
    Visitors { database: String },
}

#[derive(Debug, Args)]
pub struct FollowUps {
    /// The stores of the tells, one after the other. The chain runs on SQLite, whose triggers count its writes.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "sqlite,postgres,redis")]
    pub backend: Vec<BackendName>,
    /// The pages of the chain.
    #[arg(long, default_value = "5000", value_parser = value_parser!(u32).range(250..=1_000_000))]
    pub pages: u32,
    /// The receivers of the one message.
    #[arg(long, default_value = "10000", value_parser = value_parser!(u32).range(1000..=16_000))]
    pub receivers: u32,
    /// The `leasehold` program; by default the one beside this program.
    #[arg(long)]
    pub program: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct Groups {
    /// The stores, one after the other.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "postgres,redis")]
    pub backend: Vec<Server>,
    #[command(flatten)]
    pub shape: Shape,
    /// The number of customers.
    #[arg(long, default_value = "200", value_parser = value_parser!(u32).range(40..=2000))]
    pub customers: u32,
}

#[derive(Debug, Args)]
pub struct Fires {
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
pub struct Older {
    /// The `leasehold` program of version 0.1.0, whose worker has no steps.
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
pub struct Footprint {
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
