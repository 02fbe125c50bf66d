//! The stores that benches run on, each with its raw limits.
//!
//! A [`Place`] is a disk or a private server; it gives fresh [`Store`]s and
//! says how fast the same disk or server is without an engine. A [`Store`] is
//! data: a file, a database, keys with a prefix. It can be opened more than
//! once, one after the other, and tells what was written to it.

mod counts;
mod distance;
mod postgres;
mod redis;
mod sqlite;

pub(super) use counts::{Check, Counts, Tally, checked_rows};

use super::options::{BackendName, Common};
use super::{BenchResult, machine};
use async_trait::async_trait;
use leasehold_backend::{Backend, Clock};
use std::sync::Arc;
use std::time::Duration;

/// Write rates of a disk or server without an engine.
#[derive(Clone, Copy, Debug)]
pub(super) struct RawRates {
    /// The smallest durable writes per second.
    pub(super) single: f64,
    /// Rows per second in durable transactions of a hundred, where the store
    /// has such a limit.
    pub(super) batch_rows: Option<f64>,
}

/// The calls of one node to its store so far, as the store's crate counts them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Activity {
    /// Batches that were committed.
    pub(super) commits: u64,
    /// Reads. On Valkey every command outside a commit counts.
    pub(super) reads: u64,
    /// Statements or commands of all kinds.
    pub(super) requests: u64,
}

/// Returns the activity without a call to the store, so that a handler may ask.
pub(super) type Meter = Arc<dyn Fn() -> Activity + Send + Sync>;

/// The folder or server that holds the stores of a bench.
#[async_trait]
pub(super) trait Place: Send + Sync {
    /// Describes the store and its settings for the report. Refuses settings under which nothing is durable.
    async fn settings(&self) -> BenchResult<String>;

    /// Returns the address of its server, without a database.
    fn server_url(&self) -> Option<String> {
        None
    }

    /// The raw limits, measured now.
    async fn raw_rates(&self) -> BenchResult<RawRates>;

    /// Somebody who writes the smallest durable writes one after the other,
    /// for the time of a commit.
    async fn raw_commits(&self) -> BenchResult<Box<dyn RawCommits>>;

    /// A store without anything in it.
    async fn fresh(&self) -> BenchResult<Box<dyn Store>>;
}

/// Single writes on one connection.
#[async_trait]
pub(super) trait RawCommits: Send {
    /// Writes so many times; how long each took, in ms.
    async fn times(&mut self, count: usize) -> BenchResult<Vec<f64>>;

    /// Closes the connection.
    async fn close(self: Box<Self>) -> BenchResult<()>;
}

/// A store's data.
#[async_trait]
pub(super) trait Store: Send + Sync {
    /// Opens it; what was opened before must be closed.
    async fn open(&mut self, clock: Arc<dyn Clock>) -> BenchResult<Arc<dyn Backend>>;

    /// Returns the builder of a node that opens it by itself. Such a node has no counts and no meter.
    fn builder(&self) -> leasehold::NodeBuilder;

    /// Returns the write counts so far. Cheap, and exact while nothing is being written.
    async fn counts(&self) -> BenchResult<Counts>;

    /// Returns its file, if it is one.
    fn file(&self) -> Option<std::path::PathBuf> {
        None
    }

    /// Returns its address, if it is a database of PostgreSQL.
    fn database(&self) -> Option<String> {
        None
    }

    /// Returns the meter of the open store.
    fn meter(&self) -> BenchResult<Meter>;

    /// Statements or commands of all kinds so far, as the server counts them
    /// where there is one. Exact when the last of them is some seconds old.
    async fn asked(&self) -> BenchResult<f64>;

    /// Processor time of the server so far, in microseconds; none without a
    /// server.
    fn server_cpu_us(&self) -> BenchResult<Option<f64>>;

    /// Makes the store count rows, where it does so only on demand.
    async fn count_rows(&mut self) -> BenchResult<()>;

    /// Returns the store's own counters, once they are up to date.
    async fn tally(&self) -> BenchResult<Tally>;

    /// Comes to rest after a great many writes, as a store is found that was
    /// filled over weeks.
    async fn rest(&self) -> BenchResult<()>;

    /// Returns the size of the tables with their indexes, of the file after a checkpoint, or of the memory in use.
    async fn live_bytes(&self) -> BenchResult<f64>;

    /// Removes it. What was opened must be closed.
    async fn remove(self: Box<Self>) -> BenchResult<()>;
}

/// Makes the place of a bench, with the server where one is needed.
///
/// # Errors
///
/// A folder that keeps nothing, a server that does not start, a delay for a
/// store that has none.
pub(super) fn open(common: &Common) -> BenchResult<Box<dyn Place>> {
    if common.sync_delay_us > 0 && common.backend != BackendName::Postgres {
        return Err("--sync-delay-us is for --backend postgres".into());
    }
    if common.distance_us > 0 && common.backend == BackendName::Sqlite {
        return Err("--distance-us is for a store on a server".into());
    }
    let (dir, distance) = (machine::durable_folder(common)?, Duration::from_micros(common.distance_us));
    Ok(match common.backend {
        BackendName::Sqlite => Box::new(sqlite::Files::open(dir)?),
        BackendName::Postgres => Box::new(postgres::Server::start(dir, common.sync_delay_us, distance)?),
        BackendName::Redis => Box::new(redis::Server::start(dir, distance)?),
    })
}
