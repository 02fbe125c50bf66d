//! Checkpoints the write-ahead log and bounds its size.
//!
//! A commit that copied the log on its way would keep everything behind it
//! waiting. So once the log is long a connection of its own copies it beside
//! the commits. What it writes lies all over the database file, and the syncs
//! of commits wait at the disk behind it; so the file is written out piece by
//! piece, too, before the next pass copies what has come meanwhile. Each pass
//! finds less. The last rest is copied between two commits, so that the next
//! one finds the log copied whole and starts it over. SQLite's own copying
//! inside a commit stays on, far behind, for the case that all of this fails.
//!
//! A page that many commits change is written to the database once per
//! copying: the longer the log, the less is written in all.
//!
//! A reader that stays keeps the log from starting over, and it grows. Beyond
//! the limit the store tries after a commit, at most once a second, to copy
//! what can be copied without waiting for anybody; while something is left it
//! says that the log is over its limit. A backup is exempt: it ends by itself.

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
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{ConnectOptions, Connection, Executor};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Copies the log into the database as far as no reader needs what is there.
const COPY: &str = "PRAGMA wal_checkpoint(PASSIVE)";

/// Copies the whole log and cuts its file to nothing.
const EMPTY: &str = "PRAGMA wal_checkpoint(TRUNCATE)";

/// Counts the frames and copies none.
const COUNT: &str = "PRAGMA wal_checkpoint(NOOP)";

/// A quiet store copies up to so many pages between two commits.
const QUIET_PAGES: i64 = 4000;

/// Between two attempts to copy a log over its limit.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Pages that may be left for the checkpoint that runs between two commits.
const REST_PAGES: i64 = 200;

/// In about how many pieces the file is written out after each pass. More of
/// them hold a commit up less and take longer, so that more is left to the next
/// pass; the later ones have little to write.
const PIECES: [usize; 3] = [64, 16, 4];

/// Pages a written row costs, about: its own and its share of the indexes.
const PAGES_PER_ROW: u64 = 2;

/// Pages a commit costs beside those of its rows, about: the head, and the
/// first page of each index.
const PAGES_PER_COMMIT: u64 = 4;

/// Nobody copies.
const IDLE: u8 = 0;
/// The copying beside the commits is under way.
const BESIDE: u8 = 1;
/// It is over; the rest is to be copied between two commits.
const REST: u8 = 2;

/// The tracked state of the write-ahead log.
#[derive(Debug)]
pub(crate) struct Wal {
    path: PathBuf,
    limit_bytes: u64,
    /// Pages of a log that is to be copied, and to start over.
    long_pages: u64,
    /// Pages written since it was copied last, about.
    pages: AtomicU64,
    stage: Arc<AtomicU8>,
    copier: Option<Arc<Copier>>,
    served: Arc<Served>,
    /// The size before the last write.
    seen_bytes: AtomicU64,
    /// The last copying failed, which is logged once.
    failing: AtomicBool,
    retry_at: Mutex<Option<Duration>>,
    over: AtomicBool,
}

/// The connection that copies beside the commits.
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
        copying: Option<SqliteConnectOptions>,
        options: &SqliteOptions,
    ) -> Self {
        let copier = |options| Copier {
            options,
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
            copier: copying.map(copier).map(Arc::new),
            served: Arc::clone(served),
            seen_bytes: AtomicU64::new(0),
            failing: AtomicBool::new(false),
            retry_at: Mutex::default(),
            over: AtomicBool::new(false),
        }
    }

    /// The log's size on the disk; zero when there is none.
    pub(crate) fn bytes(&self) -> u64 {
        served::look(&self.path).map_or(0, |(_, bytes)| bytes)
    }

    /// Notes the size that the check before a write has found.
    pub(crate) fn note_bytes(&self, bytes: u64) {
        self.seen_bytes.store(bytes, Relaxed);
    }

    pub(crate) fn is_over(&self) -> bool {
        self.over.load(Relaxed)
    }

    /// Looks after the log once a commit of so many rows is over. Failing to
    /// empty it is no failure of the commit.
    pub(crate) async fn check(&self, store: &SqliteBackend, writer: &mut Writer, rows: u64) {
        let pages = rows * PAGES_PER_ROW + PAGES_PER_COMMIT;
        let pages = self.pages.fetch_add(pages, Relaxed) + pages;
        match self.stage.load(Relaxed) {
            IDLE if pages >= self.long_pages => {
                self.pages.store(0, Relaxed);
                if let Some(copier) = &self.copier {
                    self.stage.store(BESIDE, Relaxed);
                    let (copier, stage) = (Arc::clone(copier), Arc::clone(&self.stage));
                    tokio::spawn(async move {
                        if let Err(error) = copier.run().await {
                            tracing::warn!(
                                %error,
                                "a background WAL checkpoint failed; commits stay in the WAL, and the checkpoint is \
                                 retried. If this repeats, check the disk"
                            );
                        }
                        stage.store(REST, Relaxed);
                    });
                } else {
                    self.copy(writer, COPY).await;
                }
            }
            REST => {
                self.copy(writer, COPY).await;
                self.stage.store(IDLE, Relaxed);
            }
            _ => {}
        }
        self.check_size(store, writer).await;
    }

    async fn check_size(&self, store: &SqliteBackend, writer: &mut Writer) {
        let is_short = self.seen_bytes.load(Relaxed) <= self.limit_bytes / 2;
        if is_short || self.bytes() <= self.limit_bytes || store.backups.is_running() {
            self.over.store(false, Relaxed);
            return;
        }
        if !self.is_time(store.monotonic()) {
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

    /// Copies the log of a quiet store. Returns true when nothing is left.
    pub(crate) async fn copy_all(&self, writer: &tokio::sync::Mutex<Writer>) -> bool {
        if self.stage.load(Relaxed) == BESIDE || self.served.check_contents().is_err() {
            return false;
        }
        if let Some(copier) = &self.copier {
            let counted = writer.lock().await.checkpoint(COUNT).await.map(|row| progress(&row));
            if counted.is_ok_and(|(frames, copied)| frames - copied > QUIET_PAGES)
                && let Err(error) = copier.run().await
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

    /// Moves the whole log into the open database, after one of them lost its
    /// name. A moved database is then complete, and the next start applies no
    /// old frames to a file that took its place. Returns true on success.
    pub(crate) async fn empty(&self, writer: &mut Writer) -> bool {
        self.close().await;
        self.copy(writer, EMPTY).await
    }

    /// Copies between two commits. Returns true when nothing is left.
    async fn copy(&self, writer: &mut Writer, sql: &'static str) -> bool {
        let answer = writer.checkpoint(sql).await;
        if let (false, Err(error)) = (self.failing.swap(answer.is_err(), Relaxed), &answer) {
            tracing::warn!(
                %error,
                "a WAL checkpoint failed; commits stay in the WAL, and the checkpoint is retried. If this repeats, \
                 check the disk"
            );
        }
        answer.is_ok_and(|row| copied_all(&row))
    }

    fn is_time(&self, now: Duration) -> bool {
        let mut retry_at = self.retry_at.lock().unwrap_or_else(PoisonError::into_inner);
        if retry_at.is_some_and(|at| now < at) {
            return false;
        }
        *retry_at = Some(now + RETRY_AFTER);
        true
    }

    /// Closes the connection that copies, once it has nothing under way.
    pub(crate) async fn close(&self) {
        if let Some(copier) = &self.copier
            && let Some(connection) = copier.connection.lock().await.take()
            && let Err(error) = connection.close().await
        {
            tracing::warn!(
                %error,
                "closing the checkpoint connection failed; committed data is not affected"
            );
        }
    }
}

/// Makes the log's file at least so long, with zeros behind what is there. They
/// are no frames, so whoever reads the log stops before them. Nobody may be
/// writing to it.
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
    /// Copies beside the commits until little is left.
    async fn run(&self) -> StoreResult<()> {
        let mut slot = self.connection.lock().await;
        let mut connection = match slot.take() {
            Some(connection) => connection,
            None => {
                self.served.check_all()?;
                self.options.connect().await.map_err(errors::of_read)?
            }
        };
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
            // How much has come during a pass is seen by what the next one finds.
            if copied - before <= REST_PAGES {
                break;
            }
            before = copied;
        }
        *slot = Some(connection);
        Ok(())
    }
}

/// Returns true from SQLite 3.51.3 on. Older versions can damage the database
/// when one connection copies the log while another starts it over (the
/// "WAL-reset bug"). An application's other dependencies can select one.
pub(crate) fn may_copy_beside(version: &str) -> bool {
    version.split('.').map_while(|part| part.parse::<u32>().ok()).ge([3, 51, 3])
}

/// Frames in the log and frames copied.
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
