//! Opens the file: checks its location, takes the locks, and creates the connections.
//!
//! Besides the writer and the readers, a store has one connection for backups, and one that checkpoints the write-ahead
//! log in the background.

use crate::backup::Files;
use crate::inspect::{self, FileKind};
use crate::lock::FileLock;
use crate::options::{SqliteOptions, Synchronous};
use crate::paths::{beside, connecting, resolved};
use crate::schema::MIGRATIONS;
use crate::served::Served;
use crate::writer::Writer;
use crate::{disk_space, errors, location, wal};
use leasehold_backend::sql::Counters;
use leasehold_backend::{Obstacle, StoreError, StoreResult};
use sqlx::sqlite::{
    SqliteConnectOptions, SqliteConnection, SqliteJournalMode, SqlitePool, SqlitePoolOptions, SqliteSynchronous,
};
use sqlx::{ConnectOptions, Executor};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// SQLite's automatic checkpoint, which runs inside a commit, starts at this multiple of `checkpoint_pages`. It is only
/// a fallback for the store's own checkpoints.
const COPY_LATE: u32 = 4;

/// Makes a connection open the log, which SQLite does with the first read.
const FIRST_READ: &str = "PRAGMA user_version";

/// The parts of an open store.
pub(crate) struct Opened {
    pub(crate) path: PathBuf,
    pub(crate) lock: FileLock,
    pub(crate) writer: Writer,
    pub(crate) readers: SqlitePool,
    /// Checks that the path still leads to the open files.
    pub(crate) served: Arc<Served>,
    pub(crate) for_backups: SqliteConnection,
    /// The open database and log, from which a backup can copy raw pages.
    pub(crate) files: Files,
    /// The options of the connection for checkpoints.
    pub(crate) copying: SqliteConnectOptions,
    /// False if the linked SQLite is too old to run a checkpoint while another connection writes.
    pub(crate) copies_beside: bool,
}

/// Opens the file, and creates it if it is missing.
pub(crate) async fn open(options: &SqliteOptions, counters: &Arc<Counters>) -> StoreResult<Opened> {
    let path = resolved(&options.path);
    // The location is checked even if the path cannot be resolved, because that gives the better message.
    if let Some(obstacle) = location::obstacle(path.as_ref().unwrap_or(&options.path)) {
        return Err(obstacle.into());
    }
    let path = path?;
    refuse_foreign(&path)?;

    let lock = FileLock::acquire(&path)?;
    for warning in location::warnings(&path) {
        tracing::warn!("{warning}");
    }

    let cannot = |error: sqlx::Error| {
        let text = format!("The database {} cannot be opened: {}.", path.display(), errors::text(&error));
        match errors::classify(&error) {
            errors::Failure::Busy => StoreError::busy(text),
            _ => {
                // Nothing was written, so there is no transaction whose outcome could be unknown.
                let rolled_back = true;
                disk_space::explain(&path, &error, StoreError::refused(text), rolled_back)
            }
        }
    };
    let writer = Writer::connect(&path, writing(options, &path), Arc::clone(counters));
    let mut writer = writer.await.map_err(cannot)?;

    // The transaction creates the log, and keeps other programs from writing to it while it is preallocated.
    writer.run_plain("BEGIN IMMEDIATE").await?;
    reserve(options, &path).await;
    writer.roll_back().await;

    // Open everything that a backup needs now, so that it still works after the file is deleted.
    let mut for_backups = reading(options, &path).connect().await.map_err(cannot)?;
    for_backups.execute(FIRST_READ).await.map_err(cannot)?;
    let served = Arc::new(Served::note(&path, Arc::clone(lock.database())).map_err(|error| cannot(error.into()))?);
    let log = std::fs::File::open(beside(&path, "-wal")).map_err(|error| cannot(error.into()))?;
    let files = Files { database: Arc::clone(lock.database()), log };

    let readers = pool(options, Arc::clone(&served)).connect_lazy_with(reading(options, &path));
    // All readers connect now: later the path may lead to another file.
    futures::future::try_join_all((0..options.readers.max(1)).map(|_| readers.acquire())).await.map_err(cannot)?;

    let version: String = sqlx::query_scalar("SELECT sqlite_version()").fetch_one(&readers).await.map_err(cannot)?;
    let copies_beside = wal::may_copy_beside(&version);
    if !copies_beside {
        tracing::info!(version, "commits pause during WAL checkpoints, because SQLite is older than 3.51.3");
    }
    let copying = copying(options, &path);
    Ok(Opened { path, lock, writer, readers, served, for_backups, files, copying, copies_beside })
}

/// Returns the options of the readers' pool. A new connection is accepted only while the files are unchanged.
fn pool(options: &SqliteOptions, served: Arc<Served>) -> SqlitePoolOptions {
    SqlitePoolOptions::new()
        .max_connections(options.readers.max(1))
        .min_connections(0)
        .idle_timeout(None)
        .max_lifetime(None)
        // A local connection does not go stale; asking it would double the trips.
        .test_before_acquire(false)
        // A queue of reads is not worth a warning for each of them.
        .acquire_slow_threshold(Duration::MAX)
        .after_connect(move |connection, _| {
            let checked = served.check_all();
            Box::pin(async move {
                checked.map_err(|changed| std::io::Error::other(StoreError::from(changed)))?;
                connection.execute(FIRST_READ).await.map(drop)
            })
        })
}

/// Preallocates the log, because a commit that overwrites existing space is faster than one that extends the file. A
/// failure only makes commits slower.
async fn reserve(options: &SqliteOptions, path: &Path) {
    let bytes = options.wal_reserve_bytes.min(options.wal_limit_bytes / 2);
    let database = path.to_owned();
    match tokio::task::spawn_blocking(move || wal::reserve(&database, bytes)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(
            %error,
            bytes,
            "could not preallocate disk space for the WAL; the store still works, but commits may be slower"
        ),
        Err(error) => tracing::warn!(
            %error,
            "preallocating disk space for the WAL was interrupted; the store still works, but commits may be slower"
        ),
    }
}

/// Refuses another program's file, or a newer store, before it is locked. Even opening it for writing would change its
/// journal mode. This sees only the header, so `prepare` checks again with the log.
fn refuse_foreign(path: &Path) -> StoreResult<()> {
    match inspect::header(path) {
        Ok(FileKind::Foreign) => Err(inspect::foreign(path).into()),
        Ok(FileKind::Store(version)) if version as usize > MIGRATIONS.len() => {
            Err(Obstacle::newer_schema(path.display(), version, MIGRATIONS.len() as u32).into())
        }
        // If the file cannot be read, opening it reports the error.
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Returns the options that all connections share. A negative `cache_size` is in KiB instead of pages.
fn base(options: &SqliteOptions, path: &Path, cache_kib: u32) -> SqliteConnectOptions {
    connecting(path)
        .busy_timeout(options.busy_timeout)
        // The schema has no foreign keys.
        .foreign_keys(false)
        .pragma("cache_size", format!("-{cache_kib}"))
        .pragma("temp_store", "MEMORY")
}

fn writing(options: &SqliteOptions, path: &Path) -> SqliteConnectOptions {
    let synchronous = match options.synchronous {
        Synchronous::Full => SqliteSynchronous::Full,
        Synchronous::Normal => SqliteSynchronous::Normal,
    };
    base(options, path, options.writer_cache_kib)
        .create_if_missing(true)
        .journal_mode(SqliteJournalMode::Wal)
        .synchronous(synchronous)
        .pragma("wal_autocheckpoint", options.checkpoint_pages.saturating_mul(COPY_LATE).to_string())
        .pragma("journal_size_limit", options.wal_limit_bytes.min(i64::MAX as u64).to_string())
        // An erasure of personal data cannot reach the earlier versions of a row in free space, so every delete must
        // overwrite its bytes.
        .pragma("secure_delete", "ON")
        // Enough for each statement of a batch in each of its sizes.
        .statement_cache_capacity(256)
        .thread_name(|number| format!("sqlite-writer-{number}"))
}

/// Returns the options of the connection for background checkpoints.
fn copying(options: &SqliteOptions, path: &Path) -> SqliteConnectOptions {
    base(options, path, 64).synchronous(SqliteSynchronous::Full).thread_name(|number| format!("sqlite-log-{number}"))
}

fn reading(options: &SqliteOptions, path: &Path) -> SqliteConnectOptions {
    base(options, path, options.reader_cache_kib)
        .read_only(true)
        .statement_cache_capacity(64)
        .thread_name(|number| format!("sqlite-reader-{number}"))
}
