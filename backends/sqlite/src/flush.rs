//! Writing the database file out in pieces.
//!
//! Pages that a copying of the log has changed lie all over the file. Synced
//! in one go they form a queue at the disk, and the sync of a commit that
//! comes meanwhile waits behind all of it. Synced piece by piece, with
//! a pause after each, they let it through.
//!
//! Nothing rests on this for safety. SQLite syncs the file itself before the
//! log may start over, and finds little left to do then. An error the disk
//! reports here is reported to SQLite as well, whose descriptors stand for
//! themselves.

use crate::descriptor::Descriptor;
use memmap2::MmapOptions;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A piece is no smaller: each costs the disk a flush of its cache.
const PIECE_BYTES_MIN: usize = 256 << 10;

/// Pause after a piece, as a multiple of its duration, up to [`PAUSE_MAX`]. It leaves the disk to commits.
const PAUSE: u32 = 2;
const PAUSE_MAX: Duration = Duration::from_millis(5);

/// The database file, beside SQLite's own descriptors.
#[derive(Debug)]
pub(crate) struct Flusher {
    /// Open for writing: a mapping of any other is private and has nothing to write out.
    database: Arc<Descriptor>,
}

impl Flusher {
    pub(crate) fn of(database: Arc<Descriptor>) -> Self {
        Self { database }
    }

    /// Writes out what has changed, in about so many pieces. Blocks, for three
    /// times as long as the disk needs.
    ///
    /// # Errors
    ///
    /// A file that cannot be mapped, and what the disk reports.
    #[expect(clippy::disallowed_methods, reason = "the disk sets the pace, on a thread that may block")]
    pub(crate) fn flush(&self, pieces: usize) -> io::Result<()> {
        let file = self.database.file();
        let bytes = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        if bytes == 0 {
            return Ok(());
        }
        // Only the system looks at the mapping; it takes the range from it.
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
