//! Checks a database's folder, permissions and file system, both for opening and for inspecting it.
//!
//! SQLite's own errors for a missing folder or an unwritable file do not say what to fix, so these checks report each
//! problem with its remedy.

use crate::disk_space;
use crate::file_system::FileSystem;
use crate::lock::Owner;
use crate::paths::{beside, folder_of, resolved};
use leasehold_backend::Obstacle;
use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Returns the reason why no store can be opened at this path.
pub(crate) fn obstacle(path: &Path) -> Option<Obstacle> {
    let folder = folder_of(path);
    if matches!(folder.try_exists(), Ok(false)) || folder.is_file() {
        let what = format!("The folder {} of the SQLite database is missing", folder.display());
        return Some(Obstacle::new(what, "Create the folder, or choose another path"));
    }
    if path.is_dir() {
        let what = format!("{} is a folder, not a SQLite database", path.display());
        return Some(Obstacle::new(what, "Use the path of a file inside it"));
    }

    // Each of the store's files must be writable, or its folder if the file does not exist yet.
    let unwritable = ["", "-wal", "-shm", ".lock"].into_iter().find_map(|ending| {
        let file = beside(path, ending);
        if file.exists() { unwritable("file", &file) } else { unwritable("folder", folder) }
    });
    unwritable.or_else(|| FileSystem::of(path).obstacle(path))
}

/// Reports a file or folder that this process may not write.
fn unwritable(noun: &str, path: &Path) -> Option<Obstacle> {
    let error = accessat(CWD, path, Access::WRITE_OK, AtFlags::EACCESS).err()?;
    // Other errors come from sandboxes that do not know the call.
    matches!(error, Errno::ACCESS | Errno::ROFS).then(|| {
        let what = format!("The {noun} {} cannot be written: {error}", path.display());
        Obstacle::new(what, "Give the server's user write permission, or choose another path")
    })
}

/// Returns the risks of running a store at this path.
pub(crate) fn warnings(path: &Path) -> Vec<Obstacle> {
    let linked = path.metadata().is_ok_and(|found| found.nlink() > 1).then(|| {
        let what =
            format!("{} has several hard links, and SQLite keeps a separate write-ahead log for each", path.display());
        Obstacle::new(what, "Remove the other links: after a crash they would miss the latest commits")
    });
    FileSystem::of(path).risk(path).into_iter().chain(linked).collect()
}

/// The findings about the folder, permissions, file system and disk of a store's file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocationReport {
    /// Conditions under which a store cannot open or cannot write.
    pub failures: Vec<Obstacle>,
    /// Risks under which it can.
    pub warnings: Vec<Obstacle>,
    /// The room on the disk, if the system reports it.
    pub free_bytes: Option<u64>,
}

/// Checks the location of a store's file without changing anything.
pub fn inspect_location(path: &Path) -> LocationReport {
    let path = resolved(path).unwrap_or_else(|_| path.to_owned());
    let free_bytes = disk_space::free_bytes(folder_of(&path));
    let failures = Vec::from_iter(replaced(&path).or_else(|| obstacle(&path)));
    let mut report = LocationReport { failures, warnings: warnings(&path), free_bytes };
    if let Some(free) = free_bytes.filter(|free| *free < disk_space::LOW_BYTES) {
        let (list, state) = if free < disk_space::FULL_BYTES {
            (&mut report.failures, "full")
        } else {
            (&mut report.warnings, "nearly full")
        };
        let what = format!("The disk of {} is {state} ({} MiB free)", path.display(), free >> 20);
        list.push(Obstacle::new(what, "Free some space or enlarge the disk; do not delete the -wal file"));
    }
    report
}

/// Reports that the file which a running server has open was deleted, moved or replaced. The lock file records the
/// inode of that file.
pub(crate) fn replaced(path: &Path) -> Option<Obstacle> {
    let path = &resolved(path).ok()?;
    // An unreadable lock file is ignored here, because `inspect` reports it.
    let owner = Owner::of(path).ok()??;
    let is_same_file = path.metadata().is_ok_and(|found| owner.inode.is_none_or(|inode| inode == found.ino()));
    let what =
        format!("{} was deleted, moved or replaced while a server was using it ({})", path.display(), owner.text);
    let remedy =
        "Save the data with `leasehold backup FILE` before you stop that server, then restart it with the backup";
    (!is_same_file).then(|| Obstacle::new(what, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_file_system_refuses_a_new_store_and_warns_of_an_existing_one() {
        let folder = tempfile::tempdir().unwrap();
        let [missing, empty, existing] = ["a", "b", "c"].map(|name| folder.path().join(name));
        std::fs::write(&empty, "").unwrap();
        std::fs::write(&existing, "pages").unwrap();
        for (magic, name) in [(0x6969, "NFS"), (0xfe53_4d42, "SMB"), (0x0102_1997, "9p"), (0x00c3_6400, "Ceph")] {
            let system = FileSystem::of_magic(magic);
            assert!(system.obstacle(&missing).unwrap().what.contains(name));
            assert!(system.obstacle(&empty).is_some());
            assert_eq!(system.obstacle(&existing), None);
            assert!(system.risk(&existing).unwrap().what.contains(name));
            assert!(!system.has_separate_flock());
        }
        let (fuse, ext4) = (FileSystem::of_magic(0x6573_5546), FileSystem::of_magic(0xef53));
        assert!(fuse.obstacle(&missing).is_none() && fuse.risk(&missing).is_some());
        assert_eq!(ext4.risk(&missing), None);
    }
}
