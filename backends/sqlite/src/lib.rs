//! The store in one SQLite file.
//!
//! This crate is machinery of `leasehold`. Only what the stable crates need of it is meant for applications.
//!
//! # Model
//!
//! One connection writes (`writer`), and a few read. A commit for many partitions is one transaction of a few multi-row
//! statements (`write`). It advances a counter in the committing node's row, and checks the partitions' rows. Each read
//! is one statement, and sees every acknowledged commit. `wal` checkpoints the write-ahead log.
//! `docs/internals/stores/sqlite.md` lists the tables.
//!
//! # Authority
//!
//! File locks keep a second process out (`lock`). Each write first checks that the path still leads to the open file
//! (`served`). As in every store, a commit must have the partition's current epoch and *nonce*, a random number of its
//! owner.
//!
//! # Failures
//!
//! A failed transaction is rolled back before its error is returned. If the rollback fails, the connection is replaced.
//! An outcome is reported as unknown only if the commit may have taken effect.

#[cfg(test)]
extern crate self as leasehold_sqlite;

mod backup;
mod binds;
mod descriptor;
mod disk_space;
mod errors;
#[cfg(test)]
mod failures;
mod file_system;
mod flush;
mod idle_checkpoint;
mod inspect;
mod location;
mod lock;
mod mark;
mod open;
mod options;
mod ownership;
mod pages;
mod paths;
#[cfg(test)]
mod plan;
mod prepare;
mod programs;
mod read;
mod row;
mod schema;
mod served;
#[cfg(test)]
#[path = "../tests/sqlite/support/mod.rs"]
mod support;
mod texts;
mod transfer;
mod upgrade;
mod wal;
mod write;
mod writer;

pub use inspect::{FileKind, FileReport, inspect, is_backup};
pub use leasehold_backend::sql::Stats;
pub use location::{LocationReport, inspect_location};
pub use options::{SqliteOptions, Synchronous};

use backup::Backups;
use binds::Binds;
use idle_checkpoint::IdleCheckpointer;
use leasehold_backend::sql::Counters;
use leasehold_backend::transfer::require_unmarked;
use leasehold_backend::{Clock, Lifecycle, ReadGate, StoreError, StoreIdentity, StoreResult, SystemClock};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use lock::FileLock;
use row::Row;
use served::{Changed, Served};
use sqlx::sqlite::SqlitePool;
use sqlx::{AssertSqlSafe, Executor};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};
use wal::Wal;
use writer::Writer;

/// A store in one SQLite file.
pub struct SqliteBackend {
    // Dropped in this order: the lock outlives the connections.
    idle_checkpointer: IdleCheckpointer,
    writer: Arc<Mutex<Writer>>,
    readers: SqlitePool,
    /// Queues reads by priority, and rejects them under overload.
    gate: ReadGate,
    backups: Backups,
    wal: Arc<Wal>,
    /// Checks that the store's path still leads to the open files.
    served: Arc<Served>,
    /// True once one of the files was found deleted, moved or replaced, and the store has tried to empty the log into
    /// the open database. It is tried only once.
    displaced: AtomicBool,
    clock: Arc<dyn Clock>,
    counters: Arc<Counters>,
    path: PathBuf,
    /// The path as text, for error messages.
    path_text: String,
    /// The lock that keeps other processes out. It is `None` once the store is closed.
    lock: parking_lot::Mutex<Option<FileLock>>,
}

impl std::fmt::Debug for SqliteBackend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SqliteBackend").field("path", &self.path).finish_non_exhaustive()
    }
}

impl SqliteBackend {
    /// Opens and locks the file, and creates it if it is missing.
    ///
    /// # Errors
    ///
    /// [`StoreError::Refused`] when the file is in use, naming its owner, or
    /// when it cannot be opened.
    pub async fn open(options: SqliteOptions, clock: Arc<dyn Clock>) -> StoreResult<Self> {
        let counters = Arc::<Counters>::default();
        let opened = open::open(&options, &counters).await?;
        Ok(Self::of(opened, &options, clock, counters))
    }

    fn of(opened: open::Opened, options: &SqliteOptions, clock: Arc<dyn Clock>, counters: Arc<Counters>) -> Self {
        let database = opened.lock.database();
        let wal =
            Arc::new(Wal::of(&opened.path, database, &opened.served, opened.copying, opened.copies_beside, options));
        let writer = Arc::new(Mutex::new(opened.writer));
        let acquire_timeout = opened.readers.options().get_acquire_timeout();
        Self {
            idle_checkpointer: IdleCheckpointer::start(&wal, &writer),
            writer,
            readers: opened.readers,
            gate: ReadGate::of_pool(options.readers as usize, acquire_timeout, Arc::new(SystemClock::default())),
            backups: Backups::new(&opened.path, opened.for_backups, opened.files),
            wal,
            served: opened.served,
            displaced: AtomicBool::new(false),
            clock,
            counters,
            path_text: opened.path.display().to_string(),
            path: opened.path,
            lock: parking_lot::Mutex::new(Some(opened.lock)),
        }
    }

    /// Writes a verified copy of the store to a new file, while commits continue.
    /// It holds everything acknowledged before the call, even if the store's
    /// file was deleted.
    ///
    /// # Errors
    ///
    /// [`StoreError::Refused`] when the target exists or cannot be written.
    pub async fn backup(&self, target: &Path) -> StoreResult<()> {
        self.served.check_contents()?;
        self.backups.save(target).await
    }

    /// Returns the same copy as [`Self::backup`], in an unlinked temporary file.
    ///
    /// # Errors
    ///
    /// [`StoreError::Refused`] when neither the store's folder nor the
    /// temporary folder has room for it.
    pub async fn snapshot(&self) -> StoreResult<std::fs::File> {
        self.served.check_contents()?;
        self.backups.snapshot().await
    }

    /// Returns the counters of the writing connection.
    pub fn stats(&self) -> Stats {
        self.counters.read()
    }

    /// The log's size on the disk.
    pub fn wal_bytes(&self) -> u64 {
        self.wal.bytes()
    }

    /// Returns true if the log exceeds its limit and could not be emptied. New work should then be refused.
    pub fn is_wal_over_limit(&self) -> bool {
        self.wal.is_over()
    }

    /// Returns the writing connection, without a transaction, if the path
    /// still leads to its file.
    async fn writer(&self) -> StoreResult<OwnedMutexGuard<Writer>> {
        let timeouts = self.counters.lock_timeouts.load(Relaxed);
        let mut writer = self.writer.clone().lock_owned().await;

        // If the previous writer timed out on another program's lock, this call has already waited as long.
        if self.counters.lock_timeouts.load(Relaxed) != timeouts {
            return Err(StoreError::busy(errors::LOCKED));
        }

        if !writer.is_closed() {
            self.check_files(&mut writer).await?;
        }
        writer.ready().await?;
        Ok(writer)
    }

    /// Fails if the store's files were changed from outside. If one was deleted, moved or replaced, first moves the log
    /// into the open database (see [`Wal::empty`]).
    async fn check_files(&self, writer: &mut Writer) -> Result<(), Changed> {
        let checked = self.served.check();
        // `Changed::Name` means that a file was deleted, moved or replaced. Emptying the log would have to wait for a
        // running backup, so it is then left to a later write or to `close`.
        if matches!(checked, Err(Changed::Name(_))) && !self.backups.is_running() && !self.displaced.swap(true, Relaxed)
        {
            self.empty_log(writer).await;
        }

        self.wal.note_bytes(checked?);
        self.displaced.store(false, Relaxed);
        Ok(())
    }

    async fn empty_log(&self, writer: &mut Writer) {
        if !self.wal.empty(writer).await {
            tracing::warn!(
                path = ?self.path,
                "could not empty the -wal file of the former database; do not put another database at this path"
            );
        }
    }

    /// Starts or continues a checkpoint if one is due.
    async fn after_commit(&self, writer: &mut Writer, rows: u64) {
        self.idle_checkpointer.note_commit();
        self.wal.check(self, writer, rows).await;
    }

    /// Runs one reading statement. If it fails because the files were changed from outside, the error says so.
    async fn read(&self, sql: Arc<str>, binds: Binds) -> StoreResult<Vec<Row>> {
        Counters::add(&self.counters.reads, 1);
        let args = binds.finish().map_err(errors::of_read)?;
        let query = sqlx::query_with(AssertSqlSafe(sql), args);
        let readers = self.readers.clone();
        let read = async move { readers.fetch_all(query).await };
        let rows = self.gate.pass(read).await?.map_err(|error| match self.served.check() {
            Err(changed) if !self.readers.is_closed() => changed.into(),
            _ => errors::of_read(error),
        })?;
        Ok(rows.into_iter().map(Row).collect())
    }

    fn counters(&self) -> &Counters {
        &self.counters
    }

    fn time(&self) -> TimestampMs {
        self.clock.now()
    }

    fn monotonic(&self) -> Duration {
        self.clock.monotonic()
    }

    fn path_text(&self) -> &str {
        &self.path_text
    }

    /// Writes the node's id to the lock file.
    fn note_node(&self, node: NodeId) -> StoreResult<()> {
        match self.lock.lock().as_mut() {
            Some(lock) => {
                lock.note_node(node);
                Ok(())
            }
            None => Err(StoreError::permanent("the store is closed")),
        }
    }
}

#[async_impl]
impl Lifecycle for SqliteBackend {
    fn tag(&self) -> BackendTag {
        BackendTag::Sqlite
    }

    fn exclusive(&self) -> bool {
        true
    }

    async fn location(&self) -> StoreResult<String> {
        Ok(served::location(&self.path).map_err(Changed::Unchecked)?)
    }

    async fn prepare(&self, config: &PartitionConfig) -> StoreResult<StoreIdentity> {
        // A store that `leasehold migrate --to` has marked as its source or target must not be served.
        require_unmarked(self).await?;
        let identity = prepare::prepare(self, config, None).await?;
        // The log holds the new schema, or the commits from before a crash. Let the next quiet period copy them into
        // the database file.
        self.idle_checkpointer.note_commit();
        Ok(identity)
    }

    /// Only one node can use a file, so `prepare` has always upgraded it to the newest format.
    async fn format(&self) -> StoreResult<u32> {
        Ok(leasehold_backend::upgrade::FORMAT)
    }

    async fn ping(&self) -> StoreResult<()> {
        self.read("SELECT 1".into(), Binds::default()).await?;
        Ok(self.served.check_all()?)
    }

    async fn now(&self) -> StoreResult<TimestampMs> {
        Ok(self.time())
    }

    async fn close(&self) {
        self.idle_checkpointer.stop();
        self.readers.close().await;
        self.backups.close().await;
        self.wal.close().await;

        let mut writer = self.writer.lock().await;
        // SQLite leaves the log of a moved database as it is.
        if !writer.is_closed() && matches!(self.served.check(), Err(Changed::Name(_))) {
            self.empty_log(&mut writer).await;
        }
        writer.close().await;

        // Release the lock last, so that the next process finds the file unused.
        drop(self.lock.lock().take());
    }
}
