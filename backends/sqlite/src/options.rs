//! Defines the options for opening a SQLite store.

use std::path::PathBuf;
use std::time::Duration;

/// When a commit is on the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Synchronous {
    /// Before it is acknowledged, so it survives a power failure.
    #[default]
    Full,
    /// At the next checkpoint. It survives a crash of the process, but a power failure can lose the latest commits.
    Normal,
}

/// Options for opening a SQLite store.
#[derive(Clone, Debug)]
pub struct SqliteOptions {
    /// The database file. It is created if it is missing, but its folder must exist.
    pub path: PathBuf,
    /// When a commit is on the disk.
    pub synchronous: Synchronous,
    /// Number of reading connections.
    pub readers: u32,
    /// The page cache of the writing connection, in KiB. SQLite scans all of it at the end of many commits, so a cache
    /// larger than the working set slows them down.
    pub writer_cache_kib: u32,
    /// Page cache of each reading connection, in KiB.
    pub reader_cache_kib: u32,
    /// The approximate number of pages in the write-ahead log that starts a checkpoint. A longer log writes less in
    /// total, but needs more disk space, and must be read when the store opens after a crash.
    pub checkpoint_pages: u32,
    /// The size to which the log is preallocated when the store opens. A commit that overwrites existing space takes
    /// about two thirds of the time of one that extends the file. At most half of `wal_limit_bytes` is used, and
    /// nothing if the disk lacks the space.
    pub wal_reserve_bytes: u64,
    /// The size of the log beyond which the store tries to copy it into the
    /// database after a commit, and [`SqliteBackend::is_wal_over_limit`] tells
    /// the engine to take no new work until that succeeds.
    ///
    /// [`SqliteBackend::is_wal_over_limit`]: crate::SqliteBackend::is_wal_over_limit
    pub wal_limit_bytes: u64,
    /// Time that a statement waits for a lock that another program holds on the file.
    pub busy_timeout: Duration,
}

impl SqliteOptions {
    /// The defaults for a file.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            path: path.into(),
            synchronous: Synchronous::Full,
            readers: 4,
            writer_cache_kib: 16 * 1024,
            reader_cache_kib: 8 * 1024,
            checkpoint_pages: 96_000,
            wal_reserve_bytes: 32 << 20,
            wal_limit_bytes: 1 << 30,
            busy_timeout: Duration::from_secs(5),
        }
    }
}
