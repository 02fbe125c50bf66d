//! Inspects a store's file without changing it, for diagnosis and before opening it for writing.
//!
//! The file's header shows whether it is a store. A read-only connection then reads the details, including changes that
//! are still in the write-ahead log. If the log is empty, it opens the file as immutable, so that it creates no `-wal`
//! or `-shm` file.
//!
//! A wrong path or an old binary must not damage data, so these checks come before any write. Each problem is an
//! [`Obstacle`], such as the mark that keeps nodes away while `leasehold migrate --to` copies the store.

use crate::descriptor::Descriptor;
use crate::lock::Owner;
use crate::row::Row;
use crate::schema::{self, APPLICATION_ID, MIGRATIONS};
use crate::{errors, location, mark, paths};
use leasehold_backend::sql::Column;
use leasehold_backend::transfer::Mark;
use leasehold_backend::upgrade::Remaining;
use leasehold_backend::{Obstacle, StoreError, StoreResult};
use leasehold_core::partition::PartitionConfig;
use sqlx::sqlite::SqliteConnection;
use sqlx::{ConnectOptions, Connection, Executor};
use std::io;
use std::path::{Path, PathBuf};

/// The first bytes of every SQLite database.
const MAGIC: &[u8; 16] = b"SQLite format 3\0";

/// The offset of the journal mode in the database header: 1 for the rollback journal, and 2 for the write-ahead log.
const JOURNAL_AT: usize = 18;

/// Offset of the user version in the database header.
const VERSION_AT: usize = 60;

/// Offset of the application id in the database header.
const APPLICATION_AT: usize = 68;

/// The offset of the page header of the schema table.
const SCHEMA_AT: usize = 100;
/// The start of that header if the schema is empty: a table leaf, with no free block and no cells.
const EMPTY_SCHEMA: [u8; 5] = [0x0d, 0, 0, 0, 0];

/// The kind of file found at the store's path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// There is no file.
    Missing,
    /// The file has no contents yet.
    Empty,
    /// It is a store of this schema version.
    Store(u32),
    /// The file belongs to another program.
    Foreign,
}

/// The result of inspecting a store's file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileReport {
    /// The file.
    pub path: PathBuf,
    /// The kind of the file.
    pub kind: FileKind,
    /// The store's partition counts, or `None` unless this program knows its schema.
    pub partitions: Option<PartitionConfig>,
    /// The process that has the store open according to the lock file, if any.
    pub owner: Option<String>,
    /// The mark of a store that takes part in a move.
    pub mark: Option<Mark>,
    /// The remaining work, if the store has an older format.
    pub upgrade: Option<Remaining>,
    /// The newest schema version this program knows.
    pub known_version: u32,
}

impl FileReport {
    /// Returns the reason why the engine must not run on this file with these partition counts, if there is one.
    /// Another process that has the file open does not count, because that is temporary.
    pub fn obstacle(&self, config: &PartitionConfig) -> Option<Obstacle> {
        let shown = self.path.display();
        match (self.kind, self.partitions) {
            (FileKind::Foreign, _) => Some(foreign(&self.path)),
            (FileKind::Store(version), _) if version > self.known_version => {
                Some(Obstacle::newer_schema(shown, version, self.known_version))
            }
            (FileKind::Store(_), Some(stored)) if stored != *config => {
                Some(Obstacle::other_partitions(shown, stored, *config, "file"))
            }
            (FileKind::Missing | FileKind::Empty | FileKind::Store(_), _) => {
                self.mark.as_ref().map(Mark::obstacle).or_else(|| location::obstacle(&self.path))
            }
        }
    }
}

/// Describes a file that is not a store.
pub(crate) fn foreign(path: &Path) -> Obstacle {
    let what = format!("{} is not a Leasehold store: another program created it", path.display());
    Obstacle::new(what, "Give Leasehold its own file")
}

/// Inspects a store's file without creating or changing anything. It is safe while a node uses the file.
///
/// # Errors
///
/// `Refused` if the file cannot be read, and SQLite's error if it is damaged or locked.
pub async fn inspect(path: &Path) -> StoreResult<FileReport> {
    let known_version = MIGRATIONS.len() as u32;
    let report = |kind| FileReport {
        path: path.to_owned(),
        kind,
        partitions: None,
        owner: None,
        mark: None,
        upgrade: None,
        known_version,
    };
    // A problem with the folder or the permissions explains more than the error of the read.
    let cannot = |error: io::Error| {
        if let Some(obstacle) = location::obstacle(path) {
            return obstacle.into();
        }
        StoreError::refused(format!(
            "The file {} cannot be read: {error}. Give the server's user read and write permission.",
            path.display()
        ))
    };

    // If a running server's file was replaced, a connection would combine the new file with the old one's log.
    if let Some(obstacle) = location::replaced(path) {
        return Err(obstacle.into());
    }
    let resolved = match path.canonicalize() {
        Ok(path) => path,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(report(FileKind::Missing)),
        Err(error) => return Err(cannot(error)),
    };

    let mut report = report(header(&resolved).map_err(cannot)?);
    report.path.clone_from(&resolved);
    report.owner = Owner::of(&resolved).map_err(cannot)?.map(|owner| owner.text);
    if let FileKind::Empty | FileKind::Store(_) = report.kind {
        read_contents(&resolved, &mut report).await?;
    }
    Ok(report)
}

/// Classifies a file by its first bytes, which date from the last checkpoint.
pub(crate) fn header(path: &Path) -> io::Result<FileKind> {
    Descriptor::reading(path)?.head(&mut [0; SCHEMA_AT + EMPTY_SCHEMA.len()]).map(kind)
}

/// Returns true for a backup that has never been opened as a store, and false if the file cannot be read.
///
/// A backup's header specifies the rollback journal. Opening it as a store changes that to the write-ahead log.
pub fn is_backup(path: &Path) -> bool {
    let is_marked = |header: &[u8]| matches!(kind(header), FileKind::Store(_)) && header[JOURNAL_AT] == 1;
    Descriptor::reading(path).and_then(|file| file.head(&mut [0; SCHEMA_AT]).map(is_marked)).unwrap_or(false)
}

/// Classifies a file by its header. A database without an application id counts as empty only if it has no tables.
fn kind(header: &[u8]) -> FileKind {
    // A new store may so far exist only in its write-ahead log, so the file itself can have no bytes.
    if header.is_empty() {
        return FileKind::Empty;
    }
    let number = |at: usize| header.get(at..at + 4).and_then(|four| four.try_into().ok()).map(u32::from_be_bytes);
    match (header.starts_with(MAGIC), number(APPLICATION_AT), number(VERSION_AT)) {
        (true, Some(application), Some(version)) if i64::from(application) == APPLICATION_ID => {
            FileKind::Store(version)
        }
        (true, Some(0), Some(0)) if header.get(SCHEMA_AT..) == Some(&EMPTY_SCHEMA) => FileKind::Empty,
        _ => FileKind::Foreign,
    }
}

/// Completes the report from the file and its log.
async fn read_contents(path: &Path, report: &mut FileReport) -> StoreResult<()> {
    let log = paths::beside(path, "-wal");
    let log_is_empty = log.metadata().map_or(true, |found| found.len() == 0);
    let options = if log_is_empty { paths::immutable(path) } else { paths::connecting(path).read_only(true) };
    let mut connection = options.connect().await.map_err(errors::of_read)?;
    // The errors wait until the connection is closed.
    let found = read_schema(&mut connection, report).await;
    let mark = mark::read_mark(&mut connection).await;
    connection.close().await.map_err(errors::of_read)?;

    found?;
    report.mark = mark?;
    Ok(())
}

/// Sets the report's kind. For a store of a known version, also sets its partition counts and remaining upgrade.
async fn read_schema(connection: &mut SqliteConnection, report: &mut FileReport) -> StoreResult<()> {
    let row = row_of(connection, schema::KIND).await?;
    report.kind = match schema::version_of(&Column::of(&row, "pragma", &"kind"))? {
        None => FileKind::Foreign,
        Some(0) => FileKind::Empty,
        Some(version) => FileKind::Store(version as u32),
    };
    let FileKind::Store(version) = report.kind else { return Ok(()) };
    if version as usize > MIGRATIONS.len() {
        return Ok(());
    }

    let row = row_of(connection, schema::META).await?;
    report.partitions = Some(schema::counts_of(&Column::of(&row, "meta", &"store"))?);
    report.upgrade = ((version as usize) < MIGRATIONS.len()).then(Remaining::default);
    if let Some(upgrade) = report.upgrade.as_mut().filter(|_| version >= schema::WITH_KEPT) {
        upgrade.partitions = connection.fetch_all(schema::UNCONVERTED).await.map_err(errors::of_read)?.len();
    }
    Ok(())
}

async fn row_of(connection: &mut SqliteConnection, sql: &'static str) -> StoreResult<Row> {
    connection.fetch_one(sql).await.map(Row).map_err(errors::of_read)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{SqliteBackend, SqliteOptions};
    use leasehold_backend::{Lifecycle, SystemClock};
    use std::sync::Arc;

    #[tokio::test]
    async fn a_file_says_what_it_is_and_who_has_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("work.db");
        let report = inspect(&path).await.unwrap();
        assert_eq!((report.kind, report.owner), (FileKind::Missing, None));
        assert!(!path.exists(), "looking makes nothing");

        let config = PartitionConfig { num_flow_partitions: 4, ..PartitionConfig::default() };
        let store = SqliteBackend::open(
            SqliteOptions { wal_reserve_bytes: 0, ..SqliteOptions::new(&path) },
            Arc::new(SystemClock::default()),
        )
        .await
        .unwrap();
        store.prepare(&config).await.unwrap();
        let open = inspect(&path).await.unwrap();
        // Everything is in the log by now, and nothing in the file.
        assert_eq!((open.kind, open.partitions), (FileKind::Store(open.known_version), Some(config)));
        assert_eq!(open.owner, Some(format!("pid {}", std::process::id())));
        store.close().await;

        let bytes = std::fs::read(&path).unwrap();
        let closed = inspect(&path).await.unwrap();
        assert_eq!(closed, FileReport { owner: None, ..open });
        assert_eq!(closed.obstacle(&config), None);
        let told = closed.obstacle(&PartitionConfig::default()).unwrap();
        assert!(told.what.contains("4/32/32"), "{told}");
        assert_eq!(std::fs::read(&path).unwrap(), bytes);
        let mut left: Vec<_> = std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["work.db", "work.db.lock"], "looking leaves nothing");
    }

    #[tokio::test]
    async fn other_files_are_foreign() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("letter.txt");
        std::fs::write(&path, "Dear all,").unwrap();
        let report = inspect(&path).await.unwrap();
        assert_eq!(report.kind, FileKind::Foreign);
        assert!(report.obstacle(&PartitionConfig::default()).unwrap().what.contains("another program"));
    }

    #[test]
    fn a_database_is_judged_by_its_first_bytes() {
        let mut header = vec![0; SCHEMA_AT];
        header[..16].copy_from_slice(MAGIC);
        header.extend(EMPTY_SCHEMA);
        assert_eq!(kind(&header), FileKind::Empty);
        header[SCHEMA_AT + 4] = 1;
        assert_eq!(kind(&header), FileKind::Foreign, "tables without our mark");
        header[APPLICATION_AT..APPLICATION_AT + 4].copy_from_slice(&0x4c73_4864_u32.to_be_bytes());
        header[VERSION_AT + 3] = 7;
        assert_eq!(kind(&header), FileKind::Store(7));
    }
}
