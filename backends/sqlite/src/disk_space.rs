//! Finds out whether a write failed for lack of space, and explains the cause.
//!
//! SQLite reports only `ENOSPC` as "full". A disk quota or a limit on file sizes arrives as an I/O error without its
//! number. The engine must recognise those too, so that it can reject new work and tell the operator what to do.

use crate::errors;
use crate::paths::{beside, folder_of};
use leasehold_backend::StoreError;
use rustix::process::{Resource, getrlimit};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

/// A disk with less room counts as full.
pub(crate) const FULL_BYTES: u64 = 1 << 20;

/// A disk with less room deserves a warning.
pub(crate) const LOW_BYTES: u64 = 64 << 20;

/// Returns the room that an ordinary user has in a folder.
pub(crate) fn free_bytes(folder: &Path) -> Option<u64> {
    // Some file systems have no size.
    let found = rustix::fs::statvfs(folder).ok().filter(|found| found.f_blocks > 0)?;
    Some(found.f_bavail.saturating_mul(found.f_frsize))
}

/// Returns a more specific error if the write lacked space, and otherwise `error`. `rolled_back` says whether the
/// transaction was rolled back successfully.
pub(crate) fn explain(database: &Path, source: &sqlx::Error, error: StoreError, rolled_back: bool) -> StoreError {
    let lack = match errors::classify(source) {
        errors::Failure::Full => Some(ErrorKind::StorageFull),
        errors::Failure::Io => probe(database).err().map(|error| error.kind()),
        _ => None,
    };
    let Some(text) = lack.and_then(|lack| describe(lack, free_bytes(folder_of(database)))) else { return error };
    match error {
        // A failed sync, or a failure to grow the log's index, comes after the commit's last frame is written. So only
        // a failed `write` proves that the commit did not happen.
        StoreError::Unknown { .. } if !(rolled_back && errors::is_failed_write(source)) => StoreError::unknown(text),
        _ => StoreError::full(text),
    }
}

/// Tries to reproduce the failure with a temporary file, to learn its error number.
fn probe(database: &Path) -> io::Result<()> {
    if let Some(limit) = getrlimit(Resource::Fsize).current
        && beside(database, "-wal").metadata().is_ok_and(|log| log.len() >= limit)
    {
        return Err(ErrorKind::FileTooLarge.into());
    }
    tempfile::tempfile_in(folder_of(database))?.write_all(&[1; 8192])
}

/// Returns the message for an error that means a lack of space, or `None` for any other.
fn describe(lack: ErrorKind, free_bytes: Option<u64>) -> Option<String> {
    let (cause, remedy) = match lack {
        ErrorKind::StorageFull => {
            ("no space left on the disk of the SQLite file", "free some space or enlarge the disk")
        }
        ErrorKind::QuotaExceeded => ("the disk quota for the SQLite file is used up", "raise the quota"),
        ErrorKind::FileTooLarge => ("the SQLite write-ahead log has reached the file size limit", "raise `ulimit -f`"),
        _ => return None,
    };
    let free = free_bytes.map_or_default(|free| format!(" ({} MiB free)", free >> 20));
    Some(format!("{cause}{free}; {remedy}, and work resumes automatically"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::io::Errno;

    #[test]
    fn a_quota_is_a_lack_of_room_and_a_broken_disk_is_not() {
        let told = |errno: Errno| describe(errno.kind(), Some(7 << 20));
        assert!(told(Errno::DQUOT).unwrap().contains("quota for the SQLite file is used up (7 MiB free)"));
        assert!(told(Errno::NOSPC).unwrap().contains("no space left on the disk"));
        assert_eq!(told(Errno::IO), None);
    }

    #[test]
    fn an_io_error_on_a_disk_with_room_stays_unknown() {
        let folder = tempfile::tempdir().unwrap();
        let source = sqlx::Error::Io(io::Error::other("broken"));
        let error = StoreError::unknown("broken");
        assert_eq!(explain(&folder.path().join("a.db"), &source, error.clone(), true), error);
    }
}
