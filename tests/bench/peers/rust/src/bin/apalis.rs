//! Measures apalis on Valkey or SQLite: a drain, a bulk submission, and single submissions.
//!
//! On Valkey it drains only 5,000 jobs, because the fetch script of apalis fails when about 8,000 new jobs are waiting.
//!
//! The address is the URL of a Valkey server, or the folder for a SQLite file.

use apalis::prelude::{TaskSink, WorkerBuilder, WorkerError};
use apalis_redis::{ConnectionManager, RedisStorage};
use apalis_sqlite::SqliteStorage;
use futures::FutureExt;
use measure::{Args, Figure, Outcome, Payload, expect, warm_calls};
use redis::AsyncTypedCommands;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePool, SqlitePoolOptions, SqliteSynchronous};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const CUT_OFF: Duration = Duration::from_secs(3);

/// The jobs that a worker of the fastest setting fetches at once.
const BATCH: usize = 500;

/// A fetch passes all new jobs to one `unpack` in Lua, which fails at about 8,000 values.
const VALKEY_BACKLOG: usize = 5000;

/// The jobs whose handler has not run. It wraps around if one runs twice.
static LEFT: AtomicUsize = AtomicUsize::new(0);
static ALL_RAN: Notify = Notify::const_new();

async fn job(payload: Payload) -> Outcome<()> {
    if LEFT.fetch_sub(1, Ordering::AcqRel) == 1 {
        ALL_RAN.notify_waiters();
    }
    payload.check()
}

enum Store {
    Valkey(ConnectionManager),
    Sqlite(SqlitePool),
}

impl Store {
    async fn open(args: &Args) -> Outcome<Self> {
        if args.address.starts_with("redis://") {
            return Ok(Self::Valkey(apalis_redis::connect(args.address.as_str()).await?));
        }

        // `SqliteStorage::setup` turns syncing off. These are its other pragmas, with the durability of Leasehold.
        let options = SqliteConnectOptions::new()
            .filename(Path::new(&args.address).join("apalis.db"))
            .create_if_missing(true)
            .journal_mode(SqliteJournalMode::Wal)
            .synchronous(SqliteSynchronous::Full)
            .pragma("temp_store", "MEMORY")
            .pragma("cache_size", "64000")
            .pragma("journal_size_limit", "67108864")
            .busy_timeout(Duration::from_secs(60));
        // Writers on several connections sleep while they wait for SQLite's lock.
        let pool = if args.fastest { SqlitePoolOptions::new().max_connections(1) } else { SqlitePoolOptions::new() };
        let pool = pool.connect_with(options).await?;
        SqliteStorage::migrations().run(&pool).await?;
        Ok(Self::Sqlite(pool))
    }

    fn queue(&self, name: &'static str, args: &Args) -> Queue {
        match self {
            Self::Valkey(connection) => {
                let mut config = apalis_redis::Config::default().queue(name);
                if args.fastest {
                    config = config.batch_size(BATCH).lock_tasks(args.locking).emit_events(args.locking);
                }
                Queue::Valkey(RedisStorage::new(connection.clone()).with_config(config))
            }
            Self::Sqlite(pool) => {
                let mut config = apalis_sqlite::Config::default().queue(name);
                if args.fastest {
                    config = config.batch_size(BATCH).lock_tasks(args.locking);
                }
                Queue::Sqlite(SqliteStorage::new(pool).with_config(config))
            }
        }
    }

    /// Returns the number of jobs in a queue, and how many of them are recorded as done.
    async fn counts(&self, queue: &str) -> Outcome<(usize, usize)> {
        match self {
            Self::Valkey(connection) => {
                let (mut connection, keys) = (connection.clone(), apalis_redis::Config::default().queue(queue));
                Ok((connection.hlen(keys.job_data_hash()).await?, connection.zcard(keys.done_jobs_set()).await?))
            }
            Self::Sqlite(pool) => {
                let sql = "SELECT count(*), count(*) FILTER (WHERE status = 'Done') FROM Jobs WHERE job_type = ?";
                let (stored, done): (i64, i64) = sqlx::query_as(sql).bind(queue).fetch_one(pool).await?;
                Ok((stored.try_into()?, done.try_into()?))
            }
        }
    }
}

#[derive(Clone)]
enum Queue {
    Valkey(RedisStorage<Payload>),
    Sqlite(SqliteStorage<Payload>),
}

impl Queue {
    async fn push(&mut self, payload: Payload) -> Outcome<()> {
        match self {
            Self::Valkey(storage) => Ok(storage.push(payload).await?),
            Self::Sqlite(storage) => Ok(storage.push(payload).await?),
        }
    }

    async fn push_bulk(self, payloads: Vec<Payload>) -> Outcome<()> {
        match self {
            Self::Valkey(mut storage) => Ok(storage.push_bulk(payloads).await?),
            Self::Sqlite(mut storage) => Ok(storage.push_bulk(payloads).await?),
        }
    }

    /// Runs a worker until `stop`. The worker stores its last results before it ends.
    async fn work(
        self,
        name: &'static str,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), WorkerError> {
        let (worker, stop) = (WorkerBuilder::new(name), stop.map(Ok::<(), WorkerError>));
        match self {
            Self::Valkey(storage) => worker.backend(storage).build(job).run_until(stop).await,
            Self::Sqlite(storage) => worker.backend(storage).build(job).run_until(stop).await,
        }
    }
}

async fn bulk(queue: &Queue, count: usize) -> Outcome<Figure> {
    let queue = queue.clone();
    measure::bulk(count, move |payloads| queue.clone().push_bulk(payloads)).await
}

/// Submits a backlog to a new queue, and measures from the start of a worker until its last result is stored.
async fn drain(store: &Store, name: &'static str, args: &Args, most: usize) -> Outcome<Figure> {
    let count = if matches!(store, Store::Valkey(_)) { most.min(VALKEY_BACKLOG) } else { most };
    let queue = store.queue(name, args);
    bulk(&queue, count).await?;
    if let (Store::Sqlite(pool), true) = (store, args.fastest) {
        // Without statistics, SQLite finds the job of a result by scanning all jobs of its worker.
        // It also does so with the samples of an unlimited analysis, in which the new worker has no jobs.
        sqlx::raw_sql("PRAGMA analysis_limit = 1000; ANALYZE").execute(pool).await?;
    }
    LEFT.store(count, Ordering::Release);

    let patience = if args.fastest { Duration::MAX } else { CUT_OFF };
    let stop = tokio::time::timeout(patience, ALL_RAN.notified()).map(drop);
    let began = Instant::now();
    tokio::spawn(queue.work(name, stop)).await??;
    let time = began.elapsed();

    let ran = count.checked_sub(LEFT.load(Ordering::Acquire)).ok_or("a job has run twice")?;
    let (stored, done) = store.counts(name).await?;
    expect("stored jobs", stored, count)?;
    expect("jobs recorded as done", done, ran)?;
    Ok(Figure { finished: done, time, is_cut: done < count })
}

#[tokio::main]
async fn main() -> Outcome<()> {
    let args = Args::read()?;
    let store = Store::open(&args).await?;

    if args.wants("drain") {
        drain(&store, "warm", &args, args.warm_up()).await?;
        drain(&store, "drain", &args, args.count).await?.print("drain");
    }
    if args.wants("bulk") {
        let queue = store.queue("bulk", &args);
        bulk(&queue, args.warm_up()).await?;
        let figure = bulk(&queue, args.count).await?;
        expect("stored jobs", store.counts("bulk").await?.0, args.warm_up() + args.count)?;
        figure.print("bulk");
    }
    if args.wants("submit") {
        let queue = store.queue("submit", &args);
        let (figure, all) = warm_calls(&args, async |payload| queue.clone().push(payload.clone()).await).await?;
        expect("stored jobs", store.counts("submit").await?.0, all)?;
        figure.print("submit");
    }
    Ok(())
}
