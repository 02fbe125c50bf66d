//! Derives the names of a database: its real path, the paths of its `-wal`, `-shm` and `.lock` files, and its URI.

use leasehold_backend::{StoreError, StoreResult};
use sqlx::ConnectOptions;
use sqlx::sqlite::SqliteConnectOptions;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Returns the folder of a file, which is `.` for a bare file name.
pub(crate) fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Resolves symbolic links, even to a missing file, so that all paths to a database share one lock.
pub(crate) fn resolved(path: &Path) -> StoreResult<PathBuf> {
    if let Ok(path) = path.canonicalize() {
        return Ok(path);
    }
    // SQLite follows a link to a missing file, and puts the log beside that file.
    if let (Ok(target), Ok(false)) = (path.read_link(), path.try_exists()) {
        return resolved(&folder_of(path).join(target));
    }
    // The file does not exist yet, so only its folder can be resolved.
    let name = path.file_name().ok_or_else(|| {
        StoreError::refused(format!("{} does not name a file for the SQLite database.", path.display()))
    })?;
    let folder = folder_of(path);
    let folder = folder.canonicalize().map_err(|error| {
        StoreError::refused(format!("The folder {} of the SQLite database cannot be used: {error}.", folder.display()))
    })?;
    Ok(folder.join(name))
}

/// Appends a suffix, such as `-wal`, to a path.
pub(crate) fn beside(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    PathBuf::from(name)
}

/// Spells a path as a URI, which can hold any bytes. sqlx takes only UTF-8.
pub(crate) fn uri(path: &Path) -> String {
    format!(
        "file:{}",
        percent_encoding::percent_encode(path.as_os_str().as_bytes(), percent_encoding::NON_ALPHANUMERIC)
    )
}

/// Returns the options that every connection to this file starts from.
pub(crate) fn connecting(path: &Path) -> SqliteConnectOptions {
    SqliteConnectOptions::new().filename(uri(path)).disable_statement_logging()
}

/// Returns options that read only the database file, without locks and without the log.
pub(crate) fn immutable(path: &Path) -> SqliteConnectOptions {
    connecting(path).filename(uri(path) + "?immutable=1").read_only(true)
}
