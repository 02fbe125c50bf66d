//! PostgreSQL: databases on a private server with its durable defaults.

mod raw;

use super::{Activity, Check, Counts, Meter, Place, RawCommits, RawRates, Store, Tally};
use crate::{BenchResult, machine};
use async_trait::async_trait;
use leasehold::PostgresOptions;
use leasehold_backend::{Backend, Clock, SystemClock};
use leasehold_postgres::PostgresBackend;
use leasehold_services::{Postgres, PostgresConfig};
use sqlx::postgres::PgConnection;
use sqlx::{AssertSqlSafe, Connection, Executor};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// The schema of the store; the product's default.
const SCHEMA: &str = "leasehold";

/// Sessions tell the server's statistics what they have done at most once a
/// second, and ten seconds after their last statement at the latest.
const TOLD_AFTER: Duration = Duration::from_secs(11);

/// The wait for a connection. A bench repeats no refused call, so one late login on a busy machine would end it.
/// Statements and locks keep the product's limits.
const CONNECTION_WAIT: Duration = Duration::from_secs(20);

/// Tolerance of a count, for heartbeats and the measuring queries.
const SLACK: f64 = 16.0;

/// Settings printed in the report. The first two must be on.
const SETTINGS: [&str; 10] = [
    "fsync",
    "synchronous_commit",
    "commit_delay",
    "full_page_writes",
    "wal_sync_method",
    "wal_level",
    "shared_buffers",
    "max_wal_size",
    "checkpoint_timeout",
    "autovacuum",
];

/// A private server.
pub(super) struct Server {
    postgres: Arc<Postgres>,
    /// The URL of the measured side, up to the name of a database.
    far: String,
    databases: AtomicU32,
}

impl Server {
    /// One that puts each sync of its log off by so many microseconds.
    ///
    /// # Errors
    ///
    /// A server that does not start.
    pub(super) fn start(dir: PathBuf, sync_delay_us: u32, distance: Duration) -> BenchResult<Self> {
        let set = |name: &str, value: String| (name.to_owned(), value);
        // The delay applies however few transactions are open.
        let settings = vec![set("commit_delay", sync_delay_us.to_string()), set("commit_siblings", "0".to_owned())];
        let config = PostgresConfig { durable: true, settings, base: Some(dir), ..PostgresConfig::default() };
        let postgres = Arc::new(Postgres::start(&config)?);
        let far = super::distance::url(postgres.url_of(""), postgres.port(), distance)?;
        Ok(Self { postgres, far, databases: AtomicU32::new(0) })
    }
}

#[async_trait]
impl Place for Server {
    fn server_url(&self) -> Option<String> {
        Some(self.far.clone())
    }

    async fn settings(&self) -> BenchResult<String> {
        let mut connection = PgConnection::connect(&self.postgres.url()).await?;
        let version: String = sqlx::query_scalar("SHOW server_version").fetch_one(&mut connection).await?;
        let mut texts = vec![format!("PostgreSQL {version} in {}", self.postgres.data().display())];
        for (place, name) in SETTINGS.into_iter().enumerate() {
            let show = AssertSqlSafe(format!("SHOW {name}"));
            let value: String = sqlx::query_scalar(show).fetch_one(&mut connection).await?;
            if place < 2 && value != "on" {
                return Err(format!("{name} is {value}: what it measures is no durable write").into());
            }
            texts.push(format!("{name}={value}"));
        }
        connection.close().await?;
        Ok(texts.join(", "))
    }

    async fn raw_rates(&self) -> BenchResult<RawRates> {
        let single = raw::singles_per_second(&self.postgres.url()).await?;
        Ok(RawRates { single, batch_rows: None })
    }

    async fn raw_commits(&self) -> BenchResult<Box<dyn RawCommits>> {
        Ok(Box::new(raw::Singles::open(&self.postgres.url()).await?))
    }

    async fn fresh(&self) -> BenchResult<Box<dyn Store>> {
        let number = self.databases.fetch_add(1, Ordering::Relaxed);
        let database = Database {
            postgres: Arc::clone(&self.postgres),
            name: format!("bench_{number}"),
            far: self.far.clone(),
            backend: None,
        };
        database.maintain(format!("CREATE DATABASE {}", database.name)).await?;
        Ok(Box::new(database))
    }
}

/// One database.
struct Database {
    postgres: Arc<Postgres>,
    name: String,
    far: String,
    backend: Option<Arc<PostgresBackend>>,
}

impl Database {
    fn options(&self) -> PostgresOptions {
        let mut options = PostgresOptions::new(format!("{}{}", self.far, self.name));
        (options.timeouts.connect, options.timeouts.acquire) = (CONNECTION_WAIT, CONNECTION_WAIT);
        options
    }

    fn backend(&self) -> BenchResult<&PostgresBackend> {
        Ok(self.backend.as_deref().ok_or("the store is not open")?)
    }

    fn url(&self) -> String {
        self.postgres.url_of(&self.name)
    }

    /// Runs a statement in the maintenance database, so that it is not among
    /// what the store's own database counts.
    async fn maintain(&self, sql: String) -> BenchResult<()> {
        let mut connection = PgConnection::connect(&self.postgres.url()).await?;
        connection.execute(AssertSqlSafe(sql)).await?;
        Ok(connection.close().await?)
    }

    async fn number(url: &str, sql: String) -> BenchResult<f64> {
        let mut connection = PgConnection::connect(url).await?;
        let number: f64 = sqlx::query_scalar(AssertSqlSafe(sql)).fetch_one(&mut connection).await?;
        connection.close().await?;
        Ok(number)
    }
}

#[async_trait]
impl Store for Database {
    fn builder(&self) -> leasehold::NodeBuilder {
        leasehold::Node::builder().postgres(self.options())
    }

    async fn open(&mut self, _: Arc<dyn Clock>) -> BenchResult<Arc<dyn Backend>> {
        let backend = Arc::new(PostgresBackend::open(self.options()).await?);
        self.backend = Some(Arc::clone(&backend));
        Ok(backend)
    }

    async fn counts(&self) -> BenchResult<Counts> {
        let stats = self.backend()?.stats();
        let commits = format!("SELECT coalesce(sum(seq), 0)::float8 FROM {SCHEMA}.heads");
        let log = "SELECT (pg_current_wal_insert_lsn() - '0/0')::float8".to_owned();
        Ok(Counts {
            commits: Self::number(&self.url(), commits).await?,
            statements: stats.statements as f64,
            round_trips: stats.round_trips as f64,
            bytes: Some(Self::number(&self.postgres.url(), log).await?),
            engine_cpu_us: machine::cpu_seconds()? * 1e6,
            server_cpu_us: self.server_cpu_us()?,
        })
    }

    fn database(&self) -> Option<String> {
        Some(self.url())
    }

    fn meter(&self) -> BenchResult<Meter> {
        let backend = self.backend.clone().ok_or("the store is not open")?;
        Ok(Arc::new(move || {
            let stats = backend.stats();
            Activity { commits: stats.commits, reads: stats.reads, requests: stats.statements }
        }))
    }

    /// Outside of a takeover every statement is a transaction of its own. So are a login, and the trip that prepares
    /// a statement on a connection.
    async fn asked(&self) -> BenchResult<f64> {
        let sql = "SELECT (xact_commit + xact_rollback)::float8 FROM pg_stat_database WHERE datname = ";
        Self::number(&self.postgres.url(), format!("{sql}'{}'", self.name)).await
    }

    fn server_cpu_us(&self) -> BenchResult<Option<f64>> {
        let pids = self.postgres.pids();
        machine::cpu_us_of(pids[0], &pids[1..]).map(Some)
    }

    async fn count_rows(&mut self) -> BenchResult<()> {
        // The server always counts, but vacuum would add its own transactions and log records.
        let sql = "DO $$ DECLARE one regclass; BEGIN FOR one IN SELECT relid FROM pg_stat_user_tables LOOP \
            EXECUTE format('ALTER TABLE %s SET (autovacuum_enabled = false)', one); END LOOP; END $$";
        let mut connection = PgConnection::connect(&self.url()).await?;
        connection.execute(sql).await?;
        Ok(connection.close().await?)
    }

    async fn tally(&self) -> BenchResult<Tally> {
        // tidy: sleep because sessions tell what they have done by themselves
        SystemClock::default().sleep(TOLD_AFTER).await;
        let asked = self.asked().await?;
        let stats = self.backend()?.stats();
        let rows = format!(
            "SELECT coalesce(sum(n_tup_ins + n_tup_upd + n_tup_del), 0)::float8 FROM pg_stat_user_tables \
             WHERE schemaname = '{SCHEMA}' AND relname NOT IN ('nodes', 'heads', 'leases')"
        );
        let rows = Self::number(&self.url(), rows).await?;
        let check = |what, by_store, by_crate, slack| Check { what, by_store, by_crate, slack };
        let checks = vec![
            check("rows", rows, stats.rows_written as f64, 0.0),
            check("transactions", asked, (stats.round_trips + stats.connects) as f64, SLACK),
        ];
        Ok(Tally { rows, members: None, checks })
    }

    async fn rest(&self) -> BenchResult<()> {
        let mut connection = PgConnection::connect(&self.url()).await?;
        for sql in ["VACUUM (ANALYZE)", "CHECKPOINT"] {
            connection.execute(sql).await?;
        }
        Ok(connection.close().await?)
    }

    async fn live_bytes(&self) -> BenchResult<f64> {
        let mut connection = PgConnection::connect(&self.url()).await?;
        // From the first measurement on, the vacuum keeps pace with a run of seconds.
        for sql in ["ALTER SYSTEM SET autovacuum_naptime = 1", "SELECT pg_reload_conf()"] {
            connection.execute(sql).await?;
        }
        let size = "SELECT coalesce(sum(pg_total_relation_size(relid)), 0)::float8 FROM pg_stat_user_tables";
        let bytes: f64 = sqlx::query_scalar(size).fetch_one(&mut connection).await?;
        connection.close().await?;
        Ok(bytes)
    }

    async fn remove(self: Box<Self>) -> BenchResult<()> {
        self.maintain(format!("DROP DATABASE {} WITH (FORCE)", self.name)).await
    }
}
