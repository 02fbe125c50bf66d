//! `leasehold backup`: saves a consistent copy of a running server's SQLite store.
//!
//! The copy gets its name only when it is complete and on the disk.

use crate::connection::Connection;
use crate::error::CliError;
use crate::{output, progress};
use clap::Args;
use leasehold_client::{DEADLINE_DEFAULT, Request};
use serde_json::json;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The time that a live server may take to make the copy.
const COPY_DEADLINE: Duration = Duration::from_hours(12);

/// The part of SQLite's file header that gives the file's size.
const HEADER_BYTES: usize = 32;

/// Save a copy of a running server's SQLite store.
#[derive(Args, Debug)]
pub struct BackupArgs {
    /// The backup file to create on this machine, or `-` for stdout.
    file: PathBuf,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl BackupArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        if self.file == Path::new("-") {
            return self.download(io::stdout()).await.map(drop);
        }
        self.check_free()?;
        let bytes = tokio::select! {
            biased;
            // Dropping the download removes its partial file.
            Ok(()) = interrupted() => return Err(CliError::Failed("interrupted; no backup was saved".to_owned())),
            saved = self.save() => saved?,
        };
        let file = self.file.display().to_string();
        if self.connection.json {
            output::json(&json!({"file": file, "bytes": bytes}));
        } else {
            output::data(&output::printable(&format!("{file}  {bytes} bytes")));
        }
        Ok(())
    }

    /// Fails if the backup file exists, or if a leftover SQLite log has its name.
    fn check_free(&self) -> Result<(), CliError> {
        let refuse =
            |path: &Path, cause| Err(CliError::Failed(format!("{} {cause}; choose another file name", path.display())));
        if self.file.symlink_metadata().is_ok() {
            return refuse(&self.file, "already exists");
        }
        for suffix in ["-wal", "-journal"] {
            let mut log = self.file.clone();
            log.as_mut_os_string().push(suffix);
            if log.metadata().is_ok_and(|log| log.len() > 0) {
                return refuse(&log, "is the log of another database, and SQLite would apply it to the copy");
            }
        }
        Ok(())
    }

    /// Downloads the copy to a temporary file, syncs it and renames it. Returns its size in bytes.
    async fn save(&self) -> Result<u64, CliError> {
        let folder = self.file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let partial = tempfile::Builder::new().prefix(".leasehold-backup-").suffix(".partial").tempfile_in(folder);
        let partial = partial.map_err(|error| self.unwritable(&error))?;
        let bytes = self.download(partial.as_file()).await?;
        let publish = || {
            partial.as_file().sync_all()?;
            partial.persist_noclobber(&self.file)?;
            if cfg!(unix) { File::open(folder)?.sync_all() } else { Ok(()) }
        };
        publish().map_err(|error| self.unwritable(&error))?;
        Ok(bytes)
    }

    /// Writes the server's copy to `out`, checks that it is complete, and returns its size in bytes.
    async fn download(&self, mut out: impl Write) -> Result<u64, CliError> {
        let server = self.connection.server()?;
        progress::show("waiting for the server to copy the database");
        let mut download = server.download(Request::post("/v1/admin/backup").deadline(COPY_DEADLINE)).await?;

        let incomplete = |cause: String| CliError::Failed(format!("no backup was saved: {cause}"));
        let (mut header, mut bytes) = (Vec::new(), 0);
        while let Some(chunk) =
            server.guard(download.chunk(DEADLINE_DEFAULT)).await.map_err(|error| incomplete(error.to_string()))?
        {
            header.extend(chunk.iter().take(HEADER_BYTES - header.len()));
            bytes += chunk.len() as u64;
            out.write_all(&chunk).map_err(|error| self.unwritable(&error))?;
            progress::show_share(bytes >> 20, declared_size(&header).unwrap_or(0) >> 20, "MiB");
        }
        out.flush().map_err(|error| self.unwritable(&error))?;

        // Compare with the size in SQLite's own header, because a proxy may drop `Content-Length` or send a page of its
        // own.
        if declared_size(&header) != Some(bytes) {
            return Err(incomplete(format!("the {bytes} bytes from {} are not a complete SQLite file", server.url())));
        }
        Ok(bytes)
    }

    fn unwritable(&self, error: &io::Error) -> CliError {
        CliError::Failed(format!("{} cannot be written: {error}", self.file.display()))
    }
}

/// Multiplies the page size by the page count of an SQLite header.
fn declared_size(header: &[u8]) -> Option<u64> {
    let fields: &[u8; 16] = header.strip_prefix(b"SQLite format 3\0")?.first_chunk()?;
    let page_bytes = match u16::from_be_bytes(*fields.first_chunk()?) {
        // This size does not fit in two bytes, so SQLite stores it as 1.
        1 => 65_536,
        bytes => u64::from(bytes),
    };
    Some(page_bytes * u64::from(u32::from_be_bytes(*fields.last_chunk()?)))
}

async fn interrupted() -> io::Result<()> {
    #[cfg(unix)]
    {
        let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
        tokio::select! {
            _ = terminate.recv() => Ok(()),
            pressed = tokio::signal::ctrl_c() => pressed,
        }
    }
    #[cfg(not(unix))]
    tokio::signal::ctrl_c().await
}
