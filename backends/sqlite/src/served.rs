//! Notices that the files at the store's path are no longer the open ones.
//!
//! Writes to a deleted database or write-ahead log succeed, and are gone after a restart. So every write is preceded by
//! a check: two `statx` and a read of the header. The check never opens a file, because closing it again would drop
//! SQLite's locks (see `descriptor`). Its messages hold no path, because callers without a token may see them.

use crate::descriptor::Descriptor;
use crate::paths::beside;
use leasehold_backend::StoreError;
use parking_lot::Mutex;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::UNIX_EPOCH;

/// The reason why the store must not write.
#[derive(Debug)]
pub(crate) enum Changed {
    /// This file was deleted, moved or replaced. The open connections still have all data.
    Name(&'static str),
    /// Another program has written over the database.
    Contents,
    /// The system refused the check.
    Unchecked(io::Error),
}

impl From<Changed> for StoreError {
    fn from(changed: Changed) -> Self {
        match changed {
            Changed::Name(file) => Self::refused(format!(
                "{file} was deleted, moved or replaced while in use, so nothing more is written; save the data with \
                 `leasehold backup FILE` before you stop the server, then restart it with the backup"
            )),
            Changed::Contents => Self::refused(
                "the SQLite file was overwritten while in use, so nothing more is written; stop the server, remove \
                 the file with its -wal and -shm files, and restore a backup",
            ),
            Changed::Unchecked(error) => Self::busy(format!("the SQLite file cannot be examined: {error}")),
        }
    }
}

/// Describes a file so that a copy differs from it, even at the same path on another machine.
pub(crate) fn location(path: &Path) -> io::Result<String> {
    let file = std::fs::metadata(path)?;
    // Not every file system records this time.
    let created = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Ok(format!("{} {} {}", path.canonicalize()?.display(), file.ino(), created.as_nanos()))
}

/// The identities of an open store's files, against which the paths are checked.
#[derive(Debug)]
pub(crate) struct Served {
    database: Named,
    log: Named,
    /// The log's index, which is the `-shm` file.
    index: Named,
    /// True if the last [`Self::check_index`] has failed, so that [`Self::check`] must look at the index too.
    index_lost: AtomicBool,
    descriptor: Arc<Descriptor>,
    /// The schema cookie and page count that were last read from the header (see [`progress`]), or `None` once the file
    /// was found to be overwritten.
    progress: Mutex<Option<(u32, u32)>>,
}

impl Served {
    /// Records which files the paths lead to now. A connection must have read the database, which creates the log and
    /// its index, and must stay open.
    pub(crate) fn note(path: &Path, descriptor: Arc<Descriptor>) -> io::Result<Self> {
        let named = |ending, called| {
            let path = beside(path, ending);
            look(&path).map(|(identity, _)| Named { path, called, identity })
        };
        Ok(Self {
            database: named("", "the SQLite file")?,
            log: named("-wal", "the -wal file of the SQLite store")?,
            index: named("-shm", "the -shm file of the SQLite store")?,
            index_lost: AtomicBool::new(false),
            descriptor,
            progress: Mutex::new(Some((0, 0))),
        })
    }

    /// Checks the files that hold data, and returns the log's size.
    pub(crate) fn check(&self) -> Result<u64, Changed> {
        self.check_contents()?;
        self.database.check()?;
        let bytes = self.log.check()?;
        if self.index_lost.load(Relaxed) {
            self.index.check()?;
        }
        Ok(bytes)
    }

    /// Also checks the log's index. It holds no data, but a new connection must
    /// share it with the open ones. Its loss fails [`Self::check`] from then on.
    pub(crate) fn check_all(&self) -> Result<(), Changed> {
        self.check_index();
        self.check().map(drop)
    }

    /// Checks the log's index, and leaves a failure for the next [`Self::check`] to report.
    pub(crate) fn check_index(&self) {
        self.index_lost.store(self.index.check().is_err(), Relaxed);
    }

    /// Detects that the file was overwritten in place, as by `cp`, which keeps the inode.
    pub(crate) fn check_contents(&self) -> Result<(), Changed> {
        let mut last = self.progress.lock();
        let before = last.ok_or(Changed::Contents)?;
        // The first 56 bytes of the header include all fields that `progress` reads.
        let read = || self.descriptor.head(&mut [0; 56]).map(progress).map_err(Changed::Unchecked);
        let now = read()?;
        // The pair never decreases in the same database, so a lower one means that another file was copied over it.
        if now != *last {
            // Read again, because a checkpoint may have been writing the header during the first read.
            *last = read()?.filter(|now| *now >= before);
        }
        last.map(drop).ok_or(Changed::Contents)
    }
}

/// Returns the schema cookie and the page count from a header, or `None` if it is not in WAL mode.
///
/// SQLite never lowers this pair: `VACUUM` can lower the page count, but raises the cookie. Auto-vacuum does not raise
/// the cookie, so the page count is ignored in that mode.
fn progress(header: &[u8]) -> Option<(u32, u32)> {
    let number = |at: usize| Some(u32::from_be_bytes(header.get(at..at + 4)?.try_into().ok()?));
    // The offsets are those of "The Database Header" in SQLite's file format.
    let pages = number(28)?;
    let cookie = number(40)?;
    let auto_vacuum = number(52)? != 0;
    let is_wal = header[18..20] == [2, 2];
    is_wal.then_some((cookie, if auto_vacuum { 0 } else { pages }))
}

/// A path, and the file that it led to when the store opened.
#[derive(Debug)]
struct Named {
    path: PathBuf,
    /// The file's description in error messages.
    called: &'static str,
    /// The device and the inode.
    identity: (u64, u64),
}

impl Named {
    /// Fails unless the path still leads to the same file. Returns the file's size.
    fn check(&self) -> Result<u64, Changed> {
        match look(&self.path) {
            Ok((identity, bytes)) if identity == self.identity => Ok(bytes),
            Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                Err(Changed::Unchecked(error))
            }
            _ => Err(Changed::Name(self.called)),
        }
    }
}

/// Returns a file's device and inode, and its size.
///
/// Requests no times. Since Linux 6.13 a request for them gives the next write
/// a fine-grained timestamp, so that each commit would also change the inode.
pub(crate) fn look(path: &Path) -> io::Result<((u64, u64), u64)> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};
        match statx(CWD, path, AtFlags::empty(), StatxFlags::INO | StatxFlags::SIZE) {
            Ok(at) => return Ok(((makedev(at.stx_dev_major, at.stx_dev_minor), at.stx_ino), at.stx_size)),
            // An old kernel lacks `statx`, so fall back on the ordinary call.
            Err(rustix::io::Errno::NOSYS) => {}
            Err(error) => return Err(error.into()),
        }
    }
    path.metadata().map(|found| ((found.dev(), found.ino()), found.len()))
}
