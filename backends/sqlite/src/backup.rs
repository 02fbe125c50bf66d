//! Makes a backup of a SQLite store while the server keeps running.
//!
//! `VACUUM INTO` writes one compact snapshot while commits continue. It runs every `CREATE` again, so it fails if an
//! application's table needs the application's collation or function. Such a file is copied by [`pages`] instead. That
//! table is then not verified, and the backup also includes SQLite's unused pages, which can contain deleted records.
//!
//! The connection and the files are opened with the store, so that a file that was deleted since can still be read. But
//! if the file was overwritten in place, as with `cp`, the data is destroyed, and the server may not notice.
//!
//! During a backup, the write-ahead log can exceed `store.wal_limit_mib`.

use crate::descriptor::Descriptor;
use crate::paths::{self, beside, folder_of};
use crate::{disk_space, errors, pages};
use leasehold_backend::{StoreError, StoreResult};
use sqlx::sqlite::SqliteConnection;
use sqlx::{ConnectOptions, Connection};
use std::fmt::Display;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::NamedTempFile;
use tokio::sync::Mutex;

/// The suffix of a copy that is still being written.
const PARTIAL: &str = ".backup-partial";

/// Reads the size without unused pages, which is about what `VACUUM INTO` writes.
const USED_BYTES: &str = "SELECT (page_count - freelist_count) * page_size \
    FROM pragma_page_count, pragma_freelist_count, pragma_page_size";

/// Reads the size of the whole database, which a copy by pages writes.
const ALL_BYTES: &str = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size";

/// Lists the tables that have pages. It is also the read that begins a snapshot.
const TABLES: &str = "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0";

/// The open files of a store. SQLite holds no lock on the log, so closing that descriptor is harmless.
#[derive(Debug)]
pub(crate) struct Files {
    pub(crate) database: Arc<Descriptor>,
    pub(crate) log: File,
}

/// The connection for `VACUUM INTO`, and the files for a copy by pages.
type Source = (SqliteConnection, Arc<Files>);

/// Makes one copy at a time.
#[derive(Debug)]
pub(crate) struct Backups {
    database: PathBuf,
    /// None once the store is closed.
    connection: Arc<Mutex<Option<Source>>>,
}

impl Backups {
    /// Takes the connection, and removes a partial copy that a crash has left.
    pub(crate) fn new(database: &Path, connection: SqliteConnection, files: Files) -> Self {
        for ending in ["", "-journal"] {
            let left = beside(&beside(database, PARTIAL), ending);
            if left.exists()
                && let Err(error) = std::fs::remove_file(&left)
            {
                tracing::warn!(
                    %error,
                    path = ?left,
                    "a partial backup could not be removed; delete the file to free its disk space"
                );
            }
        }
        Self { database: database.to_owned(), connection: Arc::new(Mutex::new(Some((connection, Arc::new(files))))) }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.connection.try_lock().is_err()
    }

    /// Returns a verified copy in an unlinked temporary file.
    pub(crate) async fn snapshot(&self) -> StoreResult<File> {
        Ok(self.copy(None).await?.into_file())
    }

    /// Writes a verified copy, which appears under its name only when it is complete.
    pub(crate) async fn save(&self, target: &Path) -> StoreResult<()> {
        let log = beside(target, "-wal");
        if target.symlink_metadata().is_ok() {
            return Err(failed(format!("{} already exists; choose a new file name", target.display())));
        }
        if log.metadata().is_ok_and(|log| log.len() > 0) {
            return Err(failed(format!(
                "{} exists, and SQLite would apply it to the backup; choose another file name",
                log.display()
            )));
        }

        let copy = self.copy(Some(folder_of(target).to_owned())).await?;
        let path = target.to_owned();
        let saved = tokio::task::spawn_blocking(move || {
            copy.as_file().sync_all()?;
            copy.into_temp_path().persist_noclobber(&path)?;
            File::open(folder_of(&path))?.sync_all()
        });
        saved.await.map_err(failed)?.map_err(|error| failed(format!("{}: {error}", target.display())))
    }

    /// Writes and verifies a temporary copy in `folder`, or in any folder with enough space.
    async fn copy(&self, folder: Option<PathBuf>) -> StoreResult<NamedTempFile> {
        let mut slot = Arc::clone(&self.connection).lock_owned().await;
        let database = self.database.clone();

        // SQLite keeps writing even if the caller is cancelled, so a task owns the file and removes it afterwards.
        let task = tokio::spawn(async move {
            let (connection, files) = slot.as_mut().ok_or_else(|| StoreError::permanent("the store is closed"))?;
            // Creates the empty temporary file for a copy of this size.
            let partial = |bytes: Result<u64, sqlx::Error>| match (&folder, bytes.map_err(errors::of_read)?) {
                (Some(folder), bytes) => partial_in(folder, bytes, None).map_err(failed),
                (None, bytes) => scratch(&database, bytes),
            };

            let mut copy = partial(sqlx::query_scalar(USED_BYTES).fetch_one(&mut *connection).await)?;
            match sqlx::query("VACUUM INTO ?").bind(paths::uri(copy.path())).execute(&mut *connection).await {
                Ok(_) => {}
                // SQLite could not compile one of the application's `CREATE` statements.
                Err(error) if errors::is_uncompiled(&error) => {
                    tracing::debug!(%error, "the backup is copying raw database pages");
                    drop(copy);
                    let empty = partial(sqlx::query_scalar(ALL_BYTES).fetch_one(&mut *connection).await)?;
                    copy = copy_pages(connection, Arc::clone(files), empty).await?;
                }
                Err(error) => return Err(failed(error)),
            }

            verify(copy.path()).await?;
            Ok(copy)
        });
        task.await.map_err(failed)?
    }

    /// Waits for a running copy, and closes the connection.
    pub(crate) async fn close(&self) {
        if let Some((connection, _)) = self.connection.lock().await.take()
            && let Err(error) = connection.close().await
        {
            tracing::warn!(
                %error,
                "closing the connection for backups failed; committed data is not affected"
            );
        }
    }
}

/// Creates a file beside the database, or else in the temporary folder.
fn scratch(database: &Path, bytes: u64) -> StoreResult<NamedTempFile> {
    partial_in(folder_of(database), bytes, Some(database)).or_else(|first| {
        let second = partial_in(&std::env::temp_dir(), bytes, None);
        second.map_err(|second| failed(format!("{first}; {second}; free disk space in one of these folders")))
    })
}

/// Creates a file that only its owner can read, if the folder has room for it.
fn partial_in(folder: &Path, bytes: u64, named_after: Option<&Path>) -> Result<NamedTempFile, String> {
    // Leave a margin, because the log keeps growing, perhaps on the same disk.
    let needed = bytes + bytes / 4 + disk_space::FULL_BYTES;
    if let Some(free) = disk_space::free_bytes(folder).filter(|free| *free < needed) {
        let free = free >> 20;
        let needed = needed.div_ceil(1 << 20);
        return Err(format!("{} has {free} MiB free, but the copy needs {needed} MiB", folder.display()));
    }

    // A name derived from the database lets the next start remove the file after a crash.
    let random = || tempfile::Builder::new().prefix("leasehold-").suffix(PARTIAL).tempfile_in(folder);
    let named = |name| tempfile::Builder::new().prefix(name).rand_bytes(0).suffix(PARTIAL).tempfile_in(folder);
    let made = match named_after.and_then(Path::file_name).map(named) {
        Some(Err(error)) if error.kind() == ErrorKind::AlreadyExists => random(),
        Some(made) => made,
        None => random(),
    };
    made.map_err(|error| format!("cannot create a file in {}: {}", folder.display(), error.kind()))
}

/// Copies the raw pages, while holding the read transaction that [`pages`] requires.
async fn copy_pages(
    connection: &mut SqliteConnection,
    files: Arc<Files>,
    copy: NamedTempFile,
) -> StoreResult<NamedTempFile> {
    let mut snapshot = connection.begin().await.map_err(failed)?;
    sqlx::query(TABLES).execute(&mut *snapshot).await.map_err(failed)?;
    let copying = move || pages::copy(files.database.file(), &files.log, copy.as_file()).map(|()| copy);
    let copied = tokio::task::spawn_blocking(copying).await;
    snapshot.rollback().await.map_err(failed)?;
    copied.map_err(failed)?.map_err(failed)
}

/// Opens the finished copy, and fails if SQLite's integrity check finds damage.
async fn verify(copy: &Path) -> StoreResult<()> {
    let mut connection = paths::immutable(copy).connect().await.map_err(failed)?;
    let damage = first_damage(&mut connection).await;
    connection.close().await.map_err(failed)?;
    match damage.map_err(failed)? {
        None => Ok(()),
        Some(damage) => Err(failed(format!("the copy is damaged ({damage}); check the store and its disk"))),
    }
}

/// Checks the whole file, or else each table that needs no collation or function of the application.
async fn first_damage(connection: &mut SqliteConnection) -> Result<Option<String>, sqlx::Error> {
    // The argument 1 checks the whole file, and stops at the first fault.
    match check(connection, "1").await {
        Err(error) if errors::is_uncompiled(&error) => {}
        verdict => return verdict,
    }
    for table in sqlx::query_scalar::<_, String>(TABLES).fetch_all(&mut *connection).await? {
        match check(connection, &table).await {
            Ok(None) => {}
            Err(error) if errors::is_uncompiled(&error) => {
                tracing::info!(table, %error, "a table of the application is in the backup, but cannot be verified");
            }
            verdict => return verdict,
        }
    }
    Ok(None)
}

/// Runs `integrity_check`, whose argument is a table or else the number of faults at which it stops.
async fn check(connection: &mut SqliteConnection, argument: &str) -> Result<Option<String>, sqlx::Error> {
    let query = sqlx::query_scalar::<_, String>("SELECT * FROM pragma_integrity_check(?) LIMIT 1").bind(argument);
    Ok(Some(query.fetch_one(connection).await?).filter(|verdict| verdict != "ok"))
}

fn failed(cause: impl Display) -> StoreError {
    StoreError::refused(format!("the backup failed: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_that_fits_nowhere_is_refused_with_the_free_space() {
        let folder = tempfile::tempdir().unwrap();
        let told = scratch(&folder.path().join("a.db"), 1 << 62).unwrap_err().to_string();
        assert_eq!(told.matches("MiB free, but the copy needs").count(), 2, "{told}");
    }
}
