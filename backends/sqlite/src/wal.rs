//! Checkpoints the write-ahead log and bounds its size.
//!
//! A *checkpoint* copies the log into the database file. Inside a commit, it would stall all later commits. So once the
//! log is long, a checkpoint runs in two stages:
//!
//! 1. The [`Copier`] runs it on a separate connection while commits continue. After each pass it syncs the file in
//!    pieces (`flush`), and the next pass copies what has arrived meanwhile. Each pass finds less.
//! 2. The writer copies the small remainder between two commits. The next commit then finds the log fully copied, and
//!    restarts it from the beginning.
//!
//! SQLite's automatic checkpoint stays enabled with a higher threshold, as a fallback.
//!
//! A checkpoint writes each page once, however many commits have changed it. So a longer log writes less in total.
//!
//! A long read transaction keeps the log from restarting, so it grows. Above the size limit, the store tries a
//! checkpoint after a commit, at most once a second. Until one copies everything, the store reports that it is full. It
//! does not do so during a backup, whose read transaction ends by itself.
//!
//! A store is *quiet* when it has had few commits for a second, and then copies its whole log ([`Wal::copy_all`]). When
//! a store opens, [`reserve`] preallocates the log, which makes commits faster.
//!
//! [`Served`] checks that the store's files have not been deleted, replaced or overwritten from outside.

use crate::SqliteBackend;
use crate::descriptor::Descriptor;
use crate::flush::Flusher;
use crate::paths::beside;
use crate::row::Row;
use crate::served::{self, Served};
use crate::writer::Writer;
use crate::{SqliteOptions, errors};
use leasehold_backend::StoreResult;
use leasehold_backend::sql::Column;
use parking_lot::Mutex;
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{ConnectOptions, Connection, Executor};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Copies the log into the database as far as no reader needs what is there.
const COPY: &str = "PRAGMA wal_checkpoint(PASSIVE)";

/// Copies the whole log and cuts its file to nothing.
const EMPTY: &str = "PRAGMA wal_checkpoint(TRUNCATE)";

/// Counts the log's *frames*, each of which holds one page, and copies none.
const COUNT: &str = "PRAGMA wal_checkpoint(NOOP)";

/// The most pages that the writer of a quiet store copies itself. For more, the [`Copier`] runs first.
const QUIET_PAGES: i64 = 4000;

/// The time between checkpoints while the log is over its limit.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Pages that may be left for the checkpoint that runs between two commits.
const REST_PAGES: i64 = 200;

/// The number of pieces in which the file is synced after each pass. More pieces delay commits less, but take longer
/// and leave more for the next pass. The later passes have little to write.
const PIECES: [usize; 3] = [64, 16, 4];

/// The estimated pages that a written row adds to the log: its own, and its share of the indexes.
const PAGES_PER_ROW: u64 = 2;

/// The estimated pages that each commit adds regardless of its rows: the node's row, and a page of each index.
const PAGES_PER_COMMIT: u64 = 4;

/// The stage in which no checkpoint is running.
const IDLE: u8 = 0;
/// The stage in which the [`Copier`] is running.
const IN_BACKGROUND: u8 = 1;
/// The stage in which the writer must copy the remainder, after its next commit.
const REMAINDER_DUE: u8 = 2;

/// The tracked state of the write-ahead log.
#[derive(Debug)]
pub(crate) struct Wal {
    path: PathBuf,
    limit_bytes: u64,
    /// The number of pages that starts a checkpoint.
    long_pages: u64,
    /// The estimated pages written since the last checkpoint began.
    pages: AtomicU64,
    stage: Arc<AtomicU8>,
    copier: Arc<Copier>,
    /// False if SQLite is too old to run a checkpoint while another connection writes (see [`may_copy_beside`]).
    copies_beside: bool,
    /// Detects that the store's files were changed from outside.
    served: Arc<Served>,
    /// The log's size before the last write.
    seen_bytes: AtomicU64,
    /// True if the last checkpoint failed, so that repeated failures are logged once.
    failing: AtomicBool,
    /// The earliest time for the next checkpoint of a log that is over its limit.
    retry_at: Mutex<Option<Duration>>,
    /// True while the log is over its limit and cannot be copied completely.
    over: AtomicBool,
}

/// Runs checkpoints in the background, on its own connection.
#[derive(Debug)]
struct Copier {
    options: SqliteConnectOptions,
    connection: tokio::sync::Mutex<Option<SqliteConnection>>,
    flusher: Arc<Flusher>,
    served: Arc<Served>,
}

impl Wal {
    pub(crate) fn of(
        path: &Path,
        database: &Arc<Descriptor>,
        served: &Arc<Served>,
        copying: SqliteConnectOptions,
        copies_beside: bool,
        options: &SqliteOptions,
    ) -> Self {
        let copier = Copier {
            options: copying,
            connection: tokio::sync::Mutex::default(),
            flusher: Arc::new(Flusher::of(Arc::clone(database))),
            served: Arc::clone(served),
        };
        Self {
            path: log_of(path),
            limit_bytes: options.wal_limit_bytes,
            long_pages: u64::from(options.checkpoint_pages),
            pages: AtomicU64::new(0),
            stage: Arc::new(AtomicU8::new(IDLE)),
            copier: Arc::new(copier),
            copies_beside,
            served: Arc::clone(served),
            seen_bytes: AtomicU64::new(0),
            failing: AtomicBool::new(false),
            retry_at: Mutex::default(),
            over: AtomicBool::new(false),
        }
    }

    /// The log's size on the disk; zero when there is none.
    pub(crate) fn bytes(&self) -> u64 {
        // `look` reads a file's identity and size without opening it.
        served::look(&self.path).map_or(0, |(_, bytes)| bytes)
    }

    /// Notes the log's size. Before each write, the store checks that its files are still in place, which also finds
    /// that size.
    pub(crate) fn note_bytes(&self, bytes: u64) {
        self.seen_bytes.store(bytes, Relaxed);
    }

    pub(crate) fn is_over(&self) -> bool {
        self.over.load(Relaxed)
    }

    /// Advances the checkpoint's stage after a commit of `rows` rows. A failed checkpoint does not fail the commit.
    pub(crate) async fn check(&self, store: &SqliteBackend, writer: &mut Writer, rows: u64) {
        let pages = rows * PAGES_PER_ROW + PAGES_PER_COMMIT;
        let pages = self.pages.fetch_add(pages, Relaxed) + pages;

        match self.stage.load(Relaxed) {
            // The log is long enough, so start a checkpoint: in the background if SQLite allows that, and otherwise
            // here.
            IDLE if pages >= self.long_pages => {
                self.pages.store(0, Relaxed);
                if self.copies_beside {
                    self.stage.store(IN_BACKGROUND, Relaxed);
                    let copier = Arc::clone(&self.copier);
                    let stage = Arc::clone(&self.stage);
                    tokio::spawn(async move {
                        if let Err(error) = copier.run().await {
                            tracing::warn!(
                                %error,
                                "a background WAL checkpoint failed; commits stay in the WAL, and the checkpoint is \
                                 retried. If this repeats, check the disk"
                            );
                        }
                        stage.store(REMAINDER_DUE, Relaxed);
                    });
                } else {
                    self.copy(writer, COPY).await;
                }
            }
            // The background checkpoint has ended, so copy what it has left.
            REMAINDER_DUE => {
                self.copy(writer, COPY).await;
                self.stage.store(IDLE, Relaxed);
            }
            _ => {}
        }

        self.check_size(store, writer).await;
    }

    /// Tries a checkpoint if the log is over its limit, and records whether it still is.
    async fn check_size(&self, store: &SqliteBackend, writer: &mut Writer) {
        // A log that was at most half full before this write is assumed to be within its limit, which usually saves a
        // system call.
        let is_short = self.seen_bytes.load(Relaxed) <= self.limit_bytes / 2;
        if is_short || self.bytes() <= self.limit_bytes || store.backups.is_running() {
            self.over.store(false, Relaxed);
            return;
        }

        if !self.may_retry(store.monotonic()) {
            return;
        }
        let copied = self.copy(writer, COPY).await;
        if !copied && !self.is_over() {
            tracing::warn!(
                bytes = self.bytes(),
                limit = self.limit_bytes,
                "the WAL is still over its size limit after a checkpoint; the checkpoint is retried. Another program \
                 may be keeping a read transaction open on the database"
            );
        }
        self.over.store(!copied, Relaxed);
    }

    /// Copies the whole log, once the store has become quiet. Returns true when nothing is left.
    pub(crate) async fn copy_all(&self, writer: &tokio::sync::Mutex<Writer>) -> bool {
        // If the database file was overwritten from outside, the log belongs to other contents, and must not be copied
        // into it.
        if self.stage.load(Relaxed) == IN_BACKGROUND || self.served.check_contents().is_err() {
            return false;
        }

        if self.copies_beside {
            // If much is left, copy most of it on the other connection first, so that the writer is held only briefly.
            let counted = writer.lock().await.checkpoint(COUNT).await.map(|row| progress(&row));
            if counted.is_ok_and(|(frames, copied)| frames - copied > QUIET_PAGES)
                && let Err(error) = self.copier.run().await
            {
                tracing::debug!(%error, "a background WAL checkpoint failed; the writer runs it instead");
            }
        }

        let mut writer = writer.lock().await;
        let copied = self.copy(&mut writer, COPY).await;
        if copied {
            self.pages.store(0, Relaxed);
            self.over.store(false, Relaxed);
        }
        copied
    }

    /// Moves the whole log into the open database and truncates it, after the log or the database file was deleted,
    /// moved or replaced. A moved database is then complete, and the next start cannot apply old frames to a
    /// replacement. Returns true on success.
    pub(crate) async fn empty(&self, writer: &mut Writer) -> bool {
        self.close().await;
        self.copy(writer, EMPTY).await
    }

    /// Runs a checkpoint between two commits. Returns true if it has copied everything.
    async fn copy(&self, writer: &mut Writer, sql: &'static str) -> bool {
        // `EMPTY` takes the write lock by itself.
        let answer = if self.copies_beside || sql == EMPTY {
            writer.checkpoint(sql).await
        } else {
            self.copier.run_locked(writer).await
        };
        if let (false, Err(error)) = (self.failing.swap(answer.is_err(), Relaxed), &answer) {
            tracing::warn!(
                %error,
                "a WAL checkpoint failed; commits stay in the WAL, and the checkpoint is retried. If this repeats, \
                 check the disk"
            );
        }
        answer.is_ok_and(|row| copied_all(&row))
    }

    /// Returns true at most once every [`RETRY_AFTER`].
    fn may_retry(&self, now: Duration) -> bool {
        let mut retry_at = self.retry_at.lock();
        if retry_at.is_some_and(|at| now < at) {
            return false;
        }
        *retry_at = Some(now + RETRY_AFTER);
        true
    }

    /// Waits for a background checkpoint, and closes its connection.
    pub(crate) async fn close(&self) {
        if let Some(connection) = self.copier.connection.lock().await.take()
            && let Err(error) = connection.close().await
        {
            tracing::warn!(
                %error,
                "closing the checkpoint connection failed; committed data is not affected"
            );
        }
    }
}

/// Extends the log to at least `bytes` with zeros, because a commit that overwrites existing space is faster than one
/// that extends the file. The zeros are not valid frames, so readers stop before them. The caller must keep all writers
/// out.
///
/// # Errors
///
/// Any error of the file system. The file keeps its previous length.
pub(crate) fn reserve(database: &Path, bytes: u64) -> std::io::Result<()> {
    let mut log = std::fs::OpenOptions::new().append(true).open(log_of(database))?;
    let before = log.metadata()?.len();
    let filled = fill(&mut log, bytes.saturating_sub(before));
    if filled.is_err() {
        log.set_len(before)?;
    }
    filled
}

/// Appends `bytes` zeros, and syncs the file.
fn fill(log: &mut File, bytes: u64) -> std::io::Result<()> {
    if bytes == 0 {
        return Ok(());
    }
    std::io::copy(&mut std::io::repeat(0).take(bytes), log)?;
    log.sync_all()
}

fn log_of(database: &Path) -> PathBuf {
    beside(database, "-wal")
}

impl Copier {
    /// Takes the connection out of its slot, or opens one.
    async fn connect(&self, slot: &mut Option<SqliteConnection>) -> StoreResult<SqliteConnection> {
        if let Some(connection) = slot.take() {
            return Ok(connection);
        }
        // A new connection opens the files by their path, so they must still be the ones that the store has open.
        self.served.check_all()?;
        self.options.connect().await.map_err(errors::of_read)
    }

    /// Runs one pass while the writer holds the write lock, so that no application can restart the log meanwhile.
    async fn run_locked(&self, writer: &mut Writer) -> StoreResult<Row> {
        let mut slot = self.connection.lock().await;
        let connection = self.connect(&mut slot).await?;
        let connection = slot.insert(connection);

        writer.ready().await?;
        writer.run_plain("BEGIN IMMEDIATE").await?;
        let row = connection.fetch_one(COPY).await;
        writer.roll_back().await;
        row.map(Row).map_err(errors::of_read)
    }

    /// Runs passes until little is left to copy.
    async fn run(&self) -> StoreResult<()> {
        let mut slot = self.connection.lock().await;
        let mut connection = self.connect(&mut slot).await?;

        let mut before = 0;
        for pieces in PIECES {
            let row = connection.fetch_one(COPY).await.map(Row).map_err(errors::of_read)?;
            let (_, copied) = progress(&row);

            let flusher = Arc::clone(&self.flusher);
            match tokio::task::spawn_blocking(move || flusher.flush(pieces)).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::warn!(
                    %error,
                    "an incremental flush of the database file failed; the checkpoint continues and syncs the file \
                     itself, but check the disk for errors and free space"
                ),
                Err(error) => tracing::warn!(
                    %error,
                    "an incremental flush of the database file was interrupted; the checkpoint continues and syncs \
                     the file itself, so no action is needed"
                ),
            }

            // The count is cumulative, so the difference is what this pass has copied.
            if copied - before <= REST_PAGES {
                break;
            }
            before = copied;
        }

        *slot = Some(connection);
        Ok(())
    }
}

/// Returns true if this version of SQLite can run a checkpoint beside the writer, on another connection.
///
/// That is safe from SQLite 3.51.3 on. Older versions can damage the database when one connection copies the log while
/// another starts it over (the "WAL-reset bug"). An application's other dependencies can select such a version.
pub(crate) fn may_copy_beside(version: &str) -> bool {
    version.split('.').map_while(|part| part.parse::<u32>().ok()).ge([3, 51, 3])
}

/// Returns the number of frames in the log, and the number of those that have been copied.
fn progress(row: &Row) -> (i64, i64) {
    let column = Column::of(row, "pragma", &"wal_checkpoint");
    let number = |index| column.int(index, "frames").unwrap_or(-1);
    (number(1), number(2))
}

/// Returns true if a checkpoint copied every frame. Its row is (busy, frames in the log, frames copied).
fn copied_all(row: &Row) -> bool {
    let column = Column::of(row, "pragma", &"wal_checkpoint");
    let (frames, copied) = progress(row);
    column.int(0, "busy").unwrap_or(-1) == 0 && frames == copied
}
