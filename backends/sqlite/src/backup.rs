//! Copies an open store.
//!
//! `VACUUM INTO` writes one snapshot while commits go on. SQLite's backup API
//! would start anew with every commit. The connection is opened with the
//! store, so that it can still read a file that was deleted since.

use crate::paths::{self, beside, folder_of};
use crate::{errors, room};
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

/// Ends the name of a copy that is being written.
const PARTIAL: &str = ".backup-partial";

const USED_BYTES: &str = "SELECT (page_count - freelist_count) * page_size \
    FROM pragma_page_count, pragma_freelist_count, pragma_page_size";

/// Makes one copy at a time.
#[derive(Debug)]
pub(crate) struct Backups {
    database: PathBuf,
    connection: Arc<Mutex<Option<SqliteConnection>>>,
}

impl Backups {
    /// Takes the connection, and removes a partial copy that a crash has left.
    pub(crate) fn new(database: &Path, connection: SqliteConnection) -> Self {
        for ending in ["", "-journal"] {
            let left = beside(&beside(database, PARTIAL), ending);
            if left.exists()
                && let Err(error) = std::fs::remove_file(&left)
            {
                tracing::warn!(%error, path = ?left, "a partial backup could not be removed");
            }
        }
        Self { database: database.to_owned(), connection: Arc::new(Mutex::new(Some(connection))) }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.connection.try_lock().is_err()
    }

    /// Returns a verified copy in a file without a name.
    pub(crate) async fn snapshot(&self) -> StoreResult<File> {
        Ok(self.copy(None).await?.into_file())
    }

    /// Writes a verified copy, which appears under its name only when it is whole.
    pub(crate) async fn save(&self, target: &Path) -> StoreResult<()> {
        let log = beside(target, "-wal");
        if target.symlink_metadata().is_ok() {
            return Err(failed(format!("{} exists; name a new file", target.display())));
        }
        if log.metadata().is_ok_and(|log| log.len() > 0) {
            return Err(failed(format!("{} would be applied to the copy; name another file", log.display())));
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

    async fn copy(&self, folder: Option<PathBuf>) -> StoreResult<NamedTempFile> {
        let mut slot = Arc::clone(&self.connection).lock_owned().await;
        let database = self.database.clone();
        // SQLite goes on writing when the caller leaves. The task cleans up after it.
        let task = tokio::spawn(async move {
            let connection = slot.as_mut().ok_or_else(|| StoreError::permanent("the store is closed"))?;
            let used = sqlx::query_scalar(USED_BYTES).fetch_one(&mut *connection).await.map_err(errors::of_read)?;
            let copy = match folder {
                Some(folder) => partial_in(&folder, used, None).map_err(failed)?,
                None => scratch(&database, used)?,
            };
            let vacuum = sqlx::query("VACUUM INTO ?").bind(paths::uri(copy.path()));
            vacuum.execute(connection).await.map_err(failed)?;
            verify(copy.path()).await?;
            Ok(copy)
        });
        task.await.map_err(failed)?
    }

    /// Closes the connection, after a copy that is under way.
    pub(crate) async fn close(&self) {
        if let Some(connection) = self.connection.lock().await.take()
            && let Err(error) = connection.close().await
        {
            tracing::warn!(%error, "closing the connection for backups failed");
        }
    }
}

/// Creates a file beside the database, or else in the temporary folder.
fn scratch(database: &Path, bytes: u64) -> StoreResult<NamedTempFile> {
    partial_in(folder_of(database), bytes, Some(database)).or_else(|first| {
        let second = partial_in(&std::env::temp_dir(), bytes, None);
        second.map_err(|second| failed(format!("{first}; {second}; make room in one of them")))
    })
}

/// Creates a file that only its owner can read, if the folder has room for it.
fn partial_in(folder: &Path, bytes: u64, named_after: Option<&Path>) -> Result<NamedTempFile, String> {
    // The log grows meanwhile, perhaps on the same disk.
    let needed = bytes + bytes / 4 + room::FULL_BYTES;
    if let Some(free) = room::free_bytes(folder).filter(|free| *free < needed) {
        let (free, needed) = (free >> 20, needed.div_ceil(1 << 20));
        return Err(format!("{} has {free} MiB free and the copy needs {needed} MiB", folder.display()));
    }
    let random = || tempfile::Builder::new().prefix("leasehold-").suffix(PARTIAL).tempfile_in(folder);
    let named = |name| tempfile::Builder::new().prefix(name).rand_bytes(0).suffix(PARTIAL).tempfile_in(folder);
    let made = match named_after.and_then(Path::file_name).map(named) {
        Some(Err(error)) if error.kind() == ErrorKind::AlreadyExists => random(),
        Some(made) => made,
        None => random(),
    };
    made.map_err(|error| format!("no file can be created in {}: {}", folder.display(), error.kind()))
}

async fn verify(copy: &Path) -> StoreResult<()> {
    let mut connection = paths::immutable(copy).connect().await.map_err(failed)?;
    let verdict = sqlx::query_scalar::<_, String>("PRAGMA integrity_check(1)").fetch_one(&mut connection).await;
    connection.close().await.map_err(failed)?;
    match verdict.map_err(failed)?.as_str() {
        "ok" => Ok(()),
        damage => Err(failed(format!("the copy is damaged ({damage}); check the store and its disk"))),
    }
}

fn failed(cause: impl Display) -> StoreError {
    StoreError::refused(format!("no backup was made: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_that_fits_nowhere_is_refused_with_the_free_space() {
        let folder = tempfile::tempdir().unwrap();
        let told = scratch(&folder.path().join("a.db"), 1 << 62).unwrap_err().to_string();
        assert_eq!(told.matches("MiB free and the copy needs").count(), 2, "{told}");
    }
}
