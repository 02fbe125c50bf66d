//! Keeps this crate's own file descriptors of databases open, because closing one is unsafe. The crate needs them to
//! lock the file, read its header, sync it and back it up.
//!
//! Closing any descriptor of a file drops every POSIX lock that the process holds on it. SQLite does not notice. The
//! next other process that closes the database then takes itself for the last user, and deletes the write-ahead log.
//! The application may have connections before a store opens and after it closes. So this crate opens a database file
//! only here, once for each inode, and keeps the descriptor until the file is deleted.

use parking_lot::Mutex;
use std::fs::{File, Metadata, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

/// All descriptors that this process has opened.
static KEPT: Mutex<Vec<Arc<Descriptor>>> = Mutex::new(Vec::new());

/// The permissions of a new database, which holds payloads and signing secrets. SQLite copies them to its other files.
const MODE: u32 = 0o600;

enum Access {
    Read,
    Write,
}

/// An open database file, shared by the whole process.
#[derive(Debug)]
pub(crate) struct Descriptor {
    file: File,
    /// The device and the inode.
    identity: (u64, u64),
    writable: bool,
    /// True while this process holds the `flock`. The flag is needed because an `flock` does not exclude two users of
    /// the same descriptor.
    locked: Mutex<bool>,
}

impl Descriptor {
    /// Returns a descriptor for reading.
    pub(crate) fn reading(path: &Path) -> io::Result<Arc<Self>> {
        Self::of(path, Access::Read)
    }

    /// Returns a descriptor for writing, and creates a missing file.
    pub(crate) fn writing(path: &Path) -> io::Result<Arc<Self>> {
        Self::of(path, Access::Write)
    }

    /// Returns a suitable descriptor that is open already, or opens one.
    fn of(path: &Path, access: Access) -> io::Result<Arc<Self>> {
        let write = matches!(access, Access::Write);
        let mut kept = KEPT.lock();

        // Close the unused descriptors of deleted files. They hold disk space, and nobody can open those files again.
        kept.retain(|one| Arc::strong_count(one) > 1 || !one.file.metadata().is_ok_and(|found| found.nlink() == 0));

        if let Ok(found) = path.metadata() {
            if !found.is_file() {
                return Err(io::Error::new(ErrorKind::InvalidInput, "it is not a regular file"));
            }
            if let Some(one) = kept.iter().find(|one| one.identity == identity(&found) && (one.writable || !write)) {
                return Ok(Arc::clone(one));
            }
        }

        // A reader asks for write access too, so that one descriptor serves both.
        let opened = OpenOptions::new().read(true).write(true).create(write).truncate(false).mode(MODE).open(path);
        let (file, writable) = match opened {
            Ok(file) => (file, true),
            Err(_) if !write => (File::open(path)?, false),
            Err(error) => return Err(error),
        };
        let identity = match file.metadata() {
            Ok(found) => identity(&found),
            Err(error) => {
                // Closing it would drop SQLite's locks.
                std::mem::forget(file);
                return Err(error);
            }
        };

        let one = Arc::new(Self { file, identity, writable, locked: Mutex::new(false) });
        kept.push(Arc::clone(&one));
        Ok(one)
    }

    /// Returns the file. Do not clone it: dropping the clone closes a descriptor.
    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    pub(crate) fn inode(&self) -> u64 {
        self.identity.1
    }

    /// Reads the first bytes of the file; fewer when the file is shorter.
    pub(crate) fn head<'a>(&self, buffer: &'a mut [u8]) -> io::Result<&'a [u8]> {
        let read = self.file.read_at(buffer, 0)?;
        Ok(&buffer[..read])
    }

    /// Takes the file's `flock`. Returns false when any process holds it.
    pub(crate) fn try_lock(&self) -> io::Result<bool> {
        let mut locked = self.locked.lock();
        let taken = !*locked && granted(self.file.try_lock())?;
        *locked |= taken;
        Ok(taken)
    }

    pub(crate) fn unlock(&self) -> io::Result<()> {
        let mut locked = self.locked.lock();
        *locked = false;
        self.file.unlock()
    }

    /// Returns true when any process holds the file's `flock`.
    pub(crate) fn is_locked(&self) -> io::Result<bool> {
        let locked = self.locked.lock();
        if *locked || !granted(self.file.try_lock_shared())? {
            return Ok(true);
        }
        self.file.unlock().map(|()| false)
    }
}

fn identity(found: &Metadata) -> (u64, u64) {
    (found.dev(), found.ino())
}

/// Returns true if a lock was acquired, and false if somebody else holds it.
pub(crate) fn granted(tried: Result<(), TryLockError>) -> io::Result<bool> {
    match tried {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_descriptor_stays_open_while_the_file_has_a_name() {
        let folder = tempfile::tempdir().unwrap();
        let [first, second, other] = ["a", "b", "c"].map(|name| folder.path().join(name));
        let kept = Arc::downgrade(&Descriptor::writing(&first).unwrap());
        std::fs::hard_link(&first, &second).unwrap();
        std::fs::remove_file(first).unwrap();
        assert!(kept.ptr_eq(&Arc::downgrade(&Descriptor::reading(&second).unwrap())));
        std::fs::remove_file(second).unwrap();
        Descriptor::writing(&other).unwrap();
        assert!(kept.upgrade().is_none());
    }
}
