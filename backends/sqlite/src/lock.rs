//! Locks a database, so that no second store can open it, in this process or another.
//!
//! One `flock` is on `<file>.lock`, whose text names the owner. It protects the path, and so the write-ahead log that
//! belongs to that path. Another is on the database itself, and protects it under other names, such as a hard link or a
//! mount in a container. The system releases both when the process ends, so a leftover lock file is harmless.

use crate::descriptor::{Descriptor, granted};
use crate::file_system::FileSystem;
use crate::paths;
use leasehold_backend::{StoreError, StoreResult};
use leasehold_core::ids::NodeId;
use std::fs::{File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Describes an owner that holds the database and not this lock file.
const UNDER_ANOTHER_NAME: &str = "by a process that opened it under another name, or whose lock file was deleted";

/// The start of the line in the lock file that gives the inode of the open database.
const INODE: &str = "inode ";

/// Held as long as the store is open.
#[derive(Debug)]
pub(crate) struct FileLock {
    file: File,
    database: Arc<Descriptor>,
    /// True if the database's own `flock` was taken too.
    holds_database: bool,
}

impl FileLock {
    /// Takes the locks of a database file, and creates it when it is missing.
    ///
    /// # Errors
    ///
    /// `Refused` when a lock is taken, naming the owner, or a file cannot be opened.
    pub(crate) fn acquire(path: &Path) -> StoreResult<Self> {
        let name = lock_path(path);
        let cannot = |path: &Path, error: io::Error| {
            StoreError::refused(format!("The file {} cannot be opened and locked: {error}.", path.display()))
        };

        let opened = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&name);
        let mut file = opened.map_err(|error| cannot(&name, error))?;
        // `granted` returns false if another process holds the lock.
        if !granted(file.try_lock()).map_err(|error| cannot(&name, error))? {
            return Err(in_use(path, &Owner::read(&mut file).text));
        }

        let database = Descriptor::writing(path).map_err(|error| cannot(path, error))?;
        let mut lock = Self { file, database, holds_database: false };
        // On some systems an `flock` conflicts with SQLite's own POSIX locks, so the database itself cannot be locked
        // there.
        if FileSystem::of(path).has_separate_flock() {
            lock.holds_database = lock.database.try_lock().map_err(|error| cannot(path, error))?;
            if !lock.holds_database {
                return Err(in_use(path, UNDER_ANOTHER_NAME));
            }
        }

        lock.note("");
        Ok(lock)
    }

    pub(crate) fn database(&self) -> &Arc<Descriptor> {
        &self.database
    }

    /// Notes which node works on the file.
    pub(crate) fn note_node(&self, node: NodeId) {
        self.note(&format!("node {node}\n"));
    }

    /// Describes the owner in the lock file, with the further lines `more`. It overwrites the old text in place, which
    /// also works on a full disk.
    fn note(&self, more: &str) {
        let text = format!("pid {}\n{more}{INODE}{}\n", std::process::id(), self.database.inode());
        let written = self.file.write_all_at(text.as_bytes(), 0).and_then(|()| self.file.set_len(text.len() as u64));
        if let Err(error) = written {
            tracing::warn!(
                %error,
                "locked the database, but could not write this process's id to the lock file; the lock still protects \
                 the database"
            );
        }
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        let database = if self.holds_database { self.database.unlock() } else { Ok(()) };
        // Closing is not enough to unlock, because a child process that is just starting shares the descriptor.
        if let Err(error) = database.and(self.file.unlock()) {
            tracing::warn!(%error, "could not unlock the database; it may stay locked until this process ends");
        }
    }
}

fn lock_path(database: &Path) -> PathBuf {
    paths::beside(database, ".lock")
}

/// The process that serves a database.
pub(crate) struct Owner {
    /// Its description, for people.
    pub(crate) text: String,
    /// The inode that it serves, if it noted one.
    pub(crate) inode: Option<u64>,
}

impl Owner {
    /// Finds the owner, or returns `None` if no process has the store open. It probes with shared locks, so that of two
    /// concurrent inspections, neither mistakes the other for an owner.
    pub(crate) fn of(database: &Path) -> io::Result<Option<Self>> {
        match File::open(lock_path(database)) {
            Ok(file) if granted(file.try_lock_shared())? => file.unlock()?,
            Ok(mut file) => return Ok(Some(Self::read(&mut file))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }

        let locked = database.exists()
            && FileSystem::of(database).has_separate_flock()
            && Descriptor::reading(database)?.is_locked()?;
        Ok(locked.then(|| Self { text: UNDER_ANOTHER_NAME.to_owned(), inode: None }))
    }

    /// Parses the text that `FileLock::note` writes.
    fn read(file: &mut File) -> Self {
        let mut text = String::new();
        if file.read_to_string(&mut text).is_err() || text.trim().is_empty() {
            return Self { text: "unknown process".to_owned(), inode: None };
        }
        let (text, inode) = text.split_once(INODE).unwrap_or((&text, ""));
        Self { text: text.trim().replace('\n', ", "), inode: inode.trim().parse().ok() }
    }
}

fn in_use(database: &Path, owner: &str) -> StoreError {
    StoreError::refused(format!(
        "The database {} is in use ({owner}). Only one process can use a SQLite store at a time: stop the other \
         process, or use another file.",
        database.display()
    ))
}
