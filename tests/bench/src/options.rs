//! The command line of the benches.

use crate::report::Report;
use clap::{Args, Parser, Subcommand, ValueEnum};
pub(crate) use leasehold_faults::rig::options::BackendName;
use std::path::PathBuf;

/// Measures Leasehold beside the disk or the server it runs on.
#[derive(Debug, Parser)]
#[command(name = "bench")]
pub struct Options {
    #[command(subcommand)]
    pub(super) command: Command,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Submit, then drain with many workers, beside raw writes.
    Throughput(Throughput),
    /// A drain and asks of live actors, with the engine on its own threads.
    Embedded(super::embedded::Args),
    /// Drain with a worker over HTTP, beside a fleet in the node.
    Remote(Remote),
    /// Leasehold beside other queues and workflow engines, which it installs.
    Peers(super::peers::Args),
    /// The requests, commits and rows that the SDKs of Node, Python and Rust cause with their defaults.
    Requests(super::requests::Args),
    /// Submit to handler start to result on an idle node.
    Latency(Latency),
    /// A drain beside subscribers, and a subscriber that keeps dying.
    Subscribe(Subscribing),
    /// A node with nothing to do.
    Idle(Idle),
    /// The first claim of a second lane beside a flooded one.
    Lanes(Lanes),
    /// Moves a small and a large store through SQLite, PostgreSQL and Valkey.
    Migrate(super::migrate::Args),
    /// Searches and a drain beside few and beside many ended executions.
    Search(Search),
    /// The size of a store under steady load, and a drain beside removal.
    Retention(super::retention::Args),
    /// Half an hour of mixed load with retention, and on PostgreSQL with an open snapshot.
    Steady(super::steady::Args),
    /// The reads of a restarted node for a backlog, a census and creates with keys.
    Reads(super::reads::Args),
    /// A drain on three primaries of a Valkey Cluster beside one server, each limited to the same rate.
    Shards(super::shards::Args),
    /// Whole flows of one shape: how many per second, and how long one takes.
    Flow(Flow),
    /// The memory of many tails, and the lag of one.
    Streams(Streams),
    /// Drains under limits that do not bind.
    Admission(Admission),
    /// Executions of ten steps, in the node and over HTTP.
    Steps(super::steps::Args),
    /// One execution with very many steps and sleeps.
    Journal(super::journal::Args),
    /// The call of one child, and very many children at once.
    Children(super::children::Args),
    /// Very many schedules at rest, and all due at once.
    Schedules(super::schedules::Args),
    /// Drains under a limit for each key.
    Keys(super::keys::Args),
    /// One ask, one hot key, many keys, and posts that have waited.
    Actors(super::actors::Args),
    /// Very many actors at rest.
    IdleActors(super::actors::idle::Args),
    /// Durable updates of a live actor, beside a durable actor's asks.
    Stored(super::actors::stored::Args),
    /// Very many children that spread over the partitions.
    Spread(super::spread::Args),
    /// Small keys beside a flood, and backlogs with weights.
    Fair(super::fair::Args),
    /// Suspend, signal, resume and complete.
    Suspend(Suspend),
    /// The child process in which `idle-actors` measures memory.
    #[command(hide = true)]
    IdleMemory(super::idle_memory::Args),
    #[command(flatten)]
    Cluster(super::cluster::Command),
}

impl Common {
    /// Begins the report of a bench.
    pub(super) fn report(&self, bench: &'static str) -> Report {
        Report::on(bench, self.backend.as_str(), self.json)
    }
}

/// The durability of a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Sync {
    /// On the disk before it is acknowledged.
    Full,
    /// On the disk at the next checkpoint; refused by the benches.
    Normal,
}

/// Options shared by all benches.
#[derive(Clone, Debug, Args)]
pub(super) struct Common {
    /// The store.
    #[arg(long, value_enum, default_value = "sqlite")]
    pub(super) backend: BackendName,
    /// `synchronous` of a SQLite store; below full the bench aborts.
    #[arg(long, value_enum, default_value = "full")]
    pub(super) synchronous: Sync,
    /// Folder for the files, on a disk. Defaults to `target/bench`, or `/var/tmp` for a server.
    #[arg(long)]
    pub(super) dir: Option<PathBuf>,
    /// Microseconds by which each sync of PostgreSQL's log is put off
    /// (`commit_delay`), for what a store costs on a slower disk; 0 to 100,000.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=100_000))]
    pub(super) sync_delay_us: u32,
    /// Microseconds that each round trip of the node to its server takes longer.
    #[arg(long, default_value_t = 0)]
    pub(super) distance_us: u64,
    /// One line of JSON per metric instead of a table.
    #[arg(long)]
    pub(super) json: bool,
}

#[derive(Debug, Args)]
pub(super) struct Throughput {
    #[command(flatten)]
    pub(super) common: Common,
    /// Executions per round; half are submitted singly, half in bulk.
    #[arg(long, default_value_t = 10_000)]
    pub(super) executions: usize,
    /// Slots with at most one lease each; several numbers run one after the
    /// other.
    #[arg(long, value_delimiter = ',', default_values_t = [16, 256])]
    pub(super) workers: Vec<u32>,
    /// Tasks that the worker claims beyond its slots.
    #[arg(long, default_value_t = 0)]
    pub(super) prefetch: u32,
    /// Alternating rounds of raw writes and engine.
    #[arg(long, default_value_t = 5)]
    pub(super) rounds: usize,
    /// Only submit and drain, for a profiler: no raw figures.
    #[arg(long)]
    pub(super) drain_only: bool,
}

#[derive(Debug, Args)]
pub(super) struct Remote {
    #[command(flatten)]
    pub(super) common: Common,
    /// Executions per drain.
    #[arg(long, default_value = "10000")]
    pub(super) executions: std::num::NonZeroUsize,
    /// Slots of either worker.
    #[arg(long, default_value_t = 256)]
    pub(super) workers: u32,
    /// Tasks that either worker claims beyond its slots.
    #[arg(long, default_value_t = 0)]
    pub(super) prefetch: u32,
    /// Alternating rounds of the two workers.
    #[arg(long, default_value_t = 5)]
    pub(super) rounds: usize,
}

#[derive(Debug, Args)]
pub(super) struct Latency {
    #[command(flatten)]
    pub(super) common: Common,
    /// Number of executions, run one at a time.
    #[arg(long, default_value_t = 500)]
    pub(super) executions: usize,
}

#[derive(Debug, Args)]
pub(super) struct Idle {
    #[command(flatten)]
    pub(super) common: Common,
    /// Duration of the measurement, in seconds.
    #[arg(long, default_value_t = 30)]
    pub(super) seconds: u64,
}

/// The graph of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Shape {
    /// Ten nodes, one after the other.
    #[value(name = "linear-10")]
    Linear10,
    /// A hundred nodes, and one that waits for all of them.
    #[value(name = "fan-100")]
    Fan100,
    /// Three nodes, and one that waits for the first of them, which cancels
    /// the others.
    #[value(name = "race-3")]
    Race3,
    /// Ten layers of ten nodes, each waiting for the whole layer before it.
    #[value(name = "layered-10x10")]
    Layered10x10,
}

impl Shape {
    pub(super) const ALL: [Self; 4] = [Self::Linear10, Self::Fan100, Self::Race3, Self::Layered10x10];

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Linear10 => "linear-10",
            Self::Fan100 => "fan-100",
            Self::Race3 => "race-3",
            Self::Layered10x10 => "layered-10x10",
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct Flow {
    #[command(flatten)]
    pub(super) common: Common,
    /// One shape; all of them without.
    #[arg(long)]
    pub(super) shape: Option<Shape>,
    /// Slots; several numbers run one after the other.
    #[arg(long, value_delimiter = ',', default_values_t = [16, 64])]
    pub(super) workers: Vec<u32>,
    /// Members of all flows together, in a round that counts flows per second.
    #[arg(long, default_value_t = 10_000)]
    pub(super) members: usize,
    /// Flows that run alone, one after the other.
    #[arg(long, default_value_t = 100)]
    pub(super) alone: usize,
    /// Rounds, each beside a drain of as many single executions.
    #[arg(long, default_value_t = 3)]
    pub(super) rounds: usize,
}

#[derive(Debug, Args)]
pub(super) struct Suspend {
    #[command(flatten)]
    pub(super) common: Common,
    /// Number of executions run one at a time; at least as many then run concurrently.
    #[arg(long, default_value_t = 300)]
    pub(super) executions: usize,
    /// Slots.
    #[arg(long, default_value_t = 64)]
    pub(super) at_once: u32,
}

#[derive(Debug, Args)]
pub(super) struct Lanes {
    #[command(flatten)]
    pub(super) common: Common,
    /// Executions in the flooded lane.
    #[arg(long, default_value_t = 100_000)]
    pub(super) executions: usize,
    /// Workers that serve both lanes; several numbers run one after the other.
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 256])]
    pub(super) workers: Vec<usize>,
}

#[derive(Debug, Args)]
pub(super) struct Subscribing {
    #[command(flatten)]
    pub(super) common: Common,
    /// Executions per drain. Each has three events.
    #[arg(long, default_value_t = 10_000)]
    pub(super) executions: usize,
    /// Subscribers in the node during the second drain.
    #[arg(long, default_value_t = 4)]
    pub(super) subscribers: usize,
    /// Deaths of the subscriber over HTTP.
    #[arg(long, default_value_t = 1000)]
    pub(super) kills: usize,
}

#[derive(Debug, Args)]
pub(super) struct Streams {
    #[command(flatten)]
    pub(super) common: Common,
    /// Open tails, each on its own execution.
    #[arg(long, default_value_t = 1000)]
    pub(super) tails: usize,
    /// Frames a second of the fast stream.
    #[arg(long, default_value = "1000")]
    pub(super) rate: std::num::NonZeroU32,
    /// Frames of the fast stream. Trimming begins at 10,000.
    #[arg(long, default_value = "15000")]
    pub(super) frames: std::num::NonZeroUsize,
}

#[derive(Debug, Args)]
pub(super) struct Admission {
    #[command(flatten)]
    pub(super) common: Common,
    /// Executions per drain.
    #[arg(long, default_value = "10000")]
    pub(super) executions: std::num::NonZeroUsize,
    /// Slots.
    #[arg(long, default_value_t = 256)]
    pub(super) workers: u32,
    /// Rounds of the three drains.
    #[arg(long, default_value_t = 3)]
    pub(super) rounds: usize,
}

#[derive(Debug, Args)]
pub(super) struct Search {
    #[command(flatten)]
    pub(super) common: Common,
    /// Ended executions in the small store.
    #[arg(long, default_value_t = 10_000)]
    pub(super) small: usize,
    /// Ended executions in the large store.
    #[arg(long, default_value_t = 1_000_000)]
    pub(super) large: usize,
    /// Executions of each drain.
    #[arg(long, default_value_t = 20_000)]
    pub(super) executions: usize,
    /// Slots.
    #[arg(long, default_value_t = 256)]
    pub(super) workers: u32,
    /// Alternating rounds of the two stores.
    #[arg(long, default_value_t = 5)]
    pub(super) rounds: usize,
}
