//! Keeps the values that are too large for the engine as files in a folder, one file for each.

use super::envelope::{BoxError, Store};
use bytes::Bytes;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

/// A folder that all clients and workers share. It must exist, so that a missing mount is noticed.
///
/// ```
/// # use leasehold_sdk::codec::Codec;
/// # use leasehold_sdk::codec::Folder;
/// # async fn example() -> anyhow::Result<()> {
/// let codec = Codec::new().store(Folder::new("/mnt/values"));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Folder(PathBuf);

impl Folder {
    /// Names the folder, without opening it.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// Runs file I/O on a blocking thread, and adds the folder to its error.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, BoxError> {
        let done = tokio::task::spawn_blocking(work).await?;
        done.map_err(|error| format!("{}: {error}", self.0.display()).into())
    }
}

/// Turns the error for a missing file into `None`.
fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[async_impl]
impl Store for Folder {
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BoxError> {
        // Write a temporary file and rename it. Its name has the form of an object's, so one that a crash leaves behind
        // counts as an object without an owner.
        let draft = self.0.join(format!("{name:.64}-{:016x}", RandomState::new().hash_one(name)));
        let folder = self.0.clone();
        let path = self.0.join(name);
        self.run(move || {
            let mut file = File::create_new(&draft)?;
            let written = file.write_all(&data).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&draft, path));
            written.and(if_present(fs::remove_file(draft)))?;
            // The rename is durable only once the folder is synced.
            if cfg!(unix) { File::open(folder)?.sync_all() } else { Ok(()) }
        })
        .await
    }

    async fn get(&self, name: &str) -> Result<Bytes, BoxError> {
        let path = self.0.join(name);
        self.run(move || fs::read(path).map(Bytes::from)).await
    }

    async fn list(&self) -> Result<Vec<(String, TimestampMs)>, BoxError> {
        let folder = self.0.clone();
        self.run(move || {
            let mut found = Vec::new();
            for entry in fs::read_dir(folder)? {
                let entry = entry?;

                // A temporary file may have been renamed meanwhile.
                let Some(metadata) = if_present(entry.metadata())? else { continue };
                let time = metadata.modified()?.duration_since(UNIX_EPOCH).map_err(io::Error::other)?;
                found.push((entry.file_name().to_string_lossy().into_owned(), TimestampMs(time.as_millis() as i64)));
            }
            Ok(found)
        })
        .await
    }

    async fn delete(&self, name: &str) -> Result<(), BoxError> {
        let path = self.0.join(name);
        self.run(move || if_present(fs::remove_file(path)).map(drop)).await
    }
}
