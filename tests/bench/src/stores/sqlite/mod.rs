//! SQLite: files in a folder on a disk.

mod raw;

use super::{Activity, Check, Counts, Meter, Place, RawCommits, RawRates, Store, Tally};
use crate::{BenchResult, machine};
use async_trait::async_trait;
use leasehold::SqliteOptions;
use leasehold_backend::{Backend, Clock, SystemClock};
use leasehold_sqlite::SqliteBackend;
use raw::Raw;
use sqlx::{AssertSqlSafe, Connection};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

/// Raw transactions of one row.
const RAW_SINGLES: usize = 2000;

/// Raw transactions of a hundred rows.
const RAW_BATCHES: usize = 100;

/// Number of tries to empty the log, and the pause between two tries.
const CHECKPOINT_TRIES: u32 = 100;
const CHECKPOINT_PAUSE: Duration = Duration::from_millis(20);

/// The tables whose rows are counted.
const TABLES: [&str; 8] = ["executions", "blobs", "blob_rows", "attempts", "idempotency", "lanes", "events", "kept"];

/// A folder that files are made in.
pub(super) struct Files {
    folder: TempDir,
}

impl Files {
    /// # Errors
    ///
    /// A folder that cannot be made.
    pub(super) fn open(dir: PathBuf) -> BenchResult<Self> {
        Ok(Self { folder: tempfile::tempdir_in(dir)? })
    }

    async fn raw(&self) -> BenchResult<(TempDir, Raw)> {
        let folder = tempfile::tempdir_in(self.folder.path())?;
        let raw = Raw::open(&folder.path().join("raw.db")).await?;
        Ok((folder, raw))
    }
}

#[async_trait]
impl Place for Files {
    async fn settings(&self) -> BenchResult<String> {
        let folder = self.folder.path().display();
        Ok(format!("SQLite in {folder}, journal_mode=WAL, synchronous=FULL, the product's defaults"))
    }

    async fn raw_rates(&self) -> BenchResult<RawRates> {
        let (_folder, mut raw) = self.raw().await?;
        let single = raw::per_second(&raw.singles(RAW_SINGLES).await?);
        let batch_rows = Some(raw.batches(RAW_BATCHES).await?);
        raw.close().await?;
        Ok(RawRates { single, batch_rows })
    }

    async fn raw_commits(&self) -> BenchResult<Box<dyn RawCommits>> {
        let (folder, raw) = self.raw().await?;
        Ok(Box::new(Singles { raw, _folder: folder }))
    }

    async fn fresh(&self) -> BenchResult<Box<dyn Store>> {
        let folder = tempfile::tempdir_in(self.folder.path())?;
        Ok(Box::new(File { folder, backend: None }))
    }
}

struct Singles {
    raw: Raw,
    _folder: TempDir,
}

#[async_trait]
impl RawCommits for Singles {
    async fn times(&mut self, count: usize) -> BenchResult<Vec<f64>> {
        self.raw.singles(count).await
    }

    async fn close(self: Box<Self>) -> BenchResult<()> {
        self.raw.close().await
    }
}

/// One database file.
struct File {
    folder: TempDir,
    backend: Option<Arc<SqliteBackend>>,
}

impl File {
    fn path(&self) -> PathBuf {
        self.folder.path().join("node.db")
    }

    fn backend(&self) -> BenchResult<&SqliteBackend> {
        Ok(self.backend.as_deref().ok_or("the store is not open")?)
    }

    async fn number(&self, sql: &'static str) -> BenchResult<f64> {
        let mut connection = raw::connect(&self.path()).await?;
        let number: i64 = sqlx::query_scalar(sql).fetch_one(&mut connection).await?;
        connection.close().await?;
        Ok(number as f64)
    }
}

#[async_trait]
impl Store for File {
    fn builder(&self) -> leasehold::NodeBuilder {
        leasehold::Node::builder().sqlite(self.path())
    }

    async fn open(&mut self, clock: Arc<dyn Clock>) -> BenchResult<Arc<dyn Backend>> {
        let backend = Arc::new(SqliteBackend::open(SqliteOptions::new(self.path()), clock).await?);
        self.backend = Some(Arc::clone(&backend));
        Ok(backend)
    }

    async fn counts(&self) -> BenchResult<Counts> {
        let stats = self.backend()?.stats();
        Ok(Counts {
            commits: self.number("SELECT coalesce(sum(commit_seq), 0) FROM nodes").await?,
            statements: stats.statements as f64,
            round_trips: stats.round_trips as f64,
            bytes: Some(machine::bytes_written()?),
            engine_cpu_us: machine::cpu_seconds()? * 1e6,
            server_cpu_us: None,
        })
    }

    fn file(&self) -> Option<PathBuf> {
        Some(self.path())
    }

    fn meter(&self) -> BenchResult<Meter> {
        let backend = self.backend.clone().ok_or("the store is not open")?;
        Ok(Arc::new(move || {
            let stats = backend.stats();
            Activity { commits: stats.commits, reads: stats.reads, requests: stats.statements + stats.reads }
        }))
    }

    async fn asked(&self) -> BenchResult<f64> {
        let stats = self.backend()?.stats();
        Ok((stats.statements + stats.reads) as f64)
    }

    fn server_cpu_us(&self) -> BenchResult<Option<f64>> {
        Ok(None)
    }

    async fn count_rows(&mut self) -> BenchResult<()> {
        let mut connection = raw::connect(&self.path()).await?;
        let mut texts = vec![
            "CREATE TABLE bench_rows (only_row INTEGER PRIMARY KEY, rows INTEGER NOT NULL)".to_owned(),
            "INSERT INTO bench_rows VALUES (1, 0)".to_owned(),
        ];
        for table in TABLES {
            for change in ["INSERT", "UPDATE", "DELETE"] {
                texts.push(format!(
                    "CREATE TRIGGER bench_{table}_{change} AFTER {change} ON {table} \
                     BEGIN UPDATE bench_rows SET rows = rows + 1 WHERE only_row = 1; END"
                ));
            }
        }
        for text in texts {
            sqlx::query(AssertSqlSafe(text)).execute(&mut connection).await?;
        }
        Ok(connection.close().await?)
    }

    async fn tally(&self) -> BenchResult<Tally> {
        let rows = self.number("SELECT sum(rows) FROM bench_rows").await?;
        let by_crate = self.backend()?.stats().rows_written as f64;
        Ok(Tally { rows, members: None, checks: vec![Check { what: "rows", by_store: rows, by_crate, slack: 0.0 }] })
    }

    async fn rest(&self) -> BenchResult<()> {
        let mut connection = raw::connect(&self.path()).await?;
        for _ in 0..CHECKPOINT_TRIES {
            let busy: i64 = sqlx::query_scalar("PRAGMA wal_checkpoint(TRUNCATE)").fetch_one(&mut connection).await?;
            if busy == 0 {
                return Ok(connection.close().await?);
            }
            // tidy: sleep because SQLite does not wait for a checkpoint that another connection is running
            SystemClock::default().sleep(CHECKPOINT_PAUSE).await;
        }
        Err("the log could not be emptied".into())
    }

    async fn live_bytes(&self) -> BenchResult<f64> {
        // A checkpoint gives the file exactly this size.
        let mut connection = raw::connect(&self.path()).await?;
        let size = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size";
        let bytes: i64 = sqlx::query_scalar(size).fetch_one(&mut connection).await?;
        connection.close().await?;
        Ok(bytes as f64)
    }

    async fn remove(self: Box<Self>) -> BenchResult<()> {
        Ok(self.folder.close()?)
    }
}
