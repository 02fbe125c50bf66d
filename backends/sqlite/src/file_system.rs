//! Recognizes file systems on which SQLite is unsafe, and reports them as an [`Obstacle`].
//!
//! SQLite relies on file locks and shared memory, which network file systems do not provide reliably. It can then lose
//! commits or damage the file.

use crate::paths::folder_of;
use leasehold_backend::Obstacle;
use std::path::Path;

const USE_A_LOCAL_DISK: &str = "Put the file on a local disk or a block volume, or use PostgreSQL";

/// The kind of file system, as far as it matters to SQLite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileSystem {
    Local,
    /// A network file system, with its name. Locks can lapse, and hosts cannot share the log's index in memory.
    Network(&'static str),
    /// FUSE, which can be local or remote.
    Fuse,
}

impl FileSystem {
    /// Returns the file system of a file, or of its folder while it is missing.
    pub(crate) fn of(path: &Path) -> Self {
        // A place that cannot be examined fails with a better message when it is opened.
        match rustix::fs::statfs(path).or_else(|_| rustix::fs::statfs(folder_of(path))) {
            Ok(found) if cfg!(target_os = "linux") => Self::of_magic(found.f_type as u32),
            _ => Self::Local,
        }
    }

    /// Maps the numbers of `linux/magic.h`.
    pub(crate) fn of_magic(magic: u32) -> Self {
        match magic {
            0x6969 => Self::Network("NFS"),
            0x517b | 0xff53_4d42 | 0xfe53_4d42 => Self::Network("SMB"),
            0x0102_1997 => Self::Network("9p"),
            0x00c3_6400 => Self::Network("Ceph"),
            0x5346_414f | 0x6b41_4653 => Self::Network("AFS"),
            0x6573_5546 => Self::Fuse,
            _ => Self::Local,
        }
    }

    /// Returns true if `flock` is independent of POSIX locks. Otherwise an `flock` on the database would block SQLite.
    pub(crate) fn has_separate_flock(self) -> bool {
        cfg!(target_os = "linux") && !matches!(self, Self::Network(_))
    }

    /// Returns the warning for a store on this file system, or `None` if it is local.
    pub(crate) fn risk(self, path: &Path) -> Option<Obstacle> {
        let on = match self {
            Self::Local => return None,
            Self::Network(name) => format!("a network file system ({name})"),
            Self::Fuse => "a FUSE file system, which may be a network one".to_owned(),
        };
        let what = format!("{} is on {on}, where SQLite can lose commits or damage the file", path.display());
        Some(Obstacle::new(what, USE_A_LOCAL_DISK))
    }

    /// Refuses a new store on a network file system. An existing one only gets a warning, so that its work can
    /// continue.
    pub(crate) fn obstacle(self, path: &Path) -> Option<Obstacle> {
        let is_new = !path.metadata().is_ok_and(|found| found.len() > 0);
        self.risk(path).filter(|_| is_new && matches!(self, Self::Network(_)))
    }
}
