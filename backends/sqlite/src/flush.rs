//! Syncs the database file in pieces, so that a checkpoint does not stall commits.
//!
//! Copying the write-ahead log into the database file changes pages all over that file. Syncing them at once would fill
//! the disk's queue, and a commit's own sync would wait behind all of it. A pause after each piece lets commits
//! through.
//!
//! Durability does not depend on this. SQLite syncs the file itself before it restarts the log, and then finds little
//! left to write. It has its own descriptors, so it also sees any disk error that is reported here.

use crate::descriptor::Descriptor;
use memmap2::MmapOptions;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The smallest piece, because each one makes the disk flush its cache.
const PIECE_BYTES_MIN: usize = 256 << 10;

/// Pause after a piece, as a multiple of its duration, up to [`PAUSE_MAX`]. It leaves the disk to commits.
const PAUSE: u32 = 2;
const PAUSE_MAX: Duration = Duration::from_millis(5);

/// Syncs the database file through this crate's own descriptor.
#[derive(Debug)]
pub(crate) struct Flusher {
    /// It must be open for writing. Otherwise the mapping would be private, and have nothing to sync.
    database: Arc<Descriptor>,
}

impl Flusher {
    pub(crate) fn of(database: Arc<Descriptor>) -> Self {
        Self { database }
    }

    /// Syncs the file in about `pieces` pieces. It blocks for up to three times as long as the disk needs.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be mapped, or if the disk reports an error.
    #[expect(clippy::disallowed_methods, reason = "the disk sets the pace, on a thread that may block")]
    pub(crate) fn flush(&self, pieces: usize) -> io::Result<()> {
        let file = self.database.file();
        let bytes = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        if bytes == 0 {
            return Ok(());
        }

        // The mapping is never read. It only provides a way to sync a range of the file.
        let map = MmapOptions::new().len(bytes).map_raw_read_only(file)?;
        let piece = (bytes / pieces.max(1)).next_multiple_of(PIECE_BYTES_MIN);
        for start in (0..bytes).step_by(piece) {
            let began = Instant::now();
            map.flush_range(start, piece.min(bytes - start))?;
            std::thread::sleep((began.elapsed() * PAUSE).min(PAUSE_MAX));
        }
        Ok(())
    }
}
