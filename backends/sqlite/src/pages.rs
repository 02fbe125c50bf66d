//! Copies an open database page by page, without reading its schema. A backup falls back on this if `VACUUM INTO`
//! cannot recreate one of the application's tables.
//!
//! SQLite's backup API needs unsafe code, so this reads the database file and its write-ahead log, as "The Write-Ahead
//! Log" in SQLite's file format describes them. That log holds one page in each *frame*. The caller holds a read
//! transaction throughout. Then one of two things is true:
//!
//! * The reader uses the log. The log then cannot restart, and has each page that a checkpoint writes meanwhile.
//! * The log was fully checkpointed before. No checkpoint can then write to the database, and the log restarts at most
//!   once.
//!
//! In both cases, the database file with the committed frames of one log applied to it is the state after some commit.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;

/// The size of the log's header. It has the page size at offset 8, a salt at 16 and a checksum at 24.
const LOG_HEADER: usize = 32;
/// The size of a frame's header. It has the page number at offset 0, the log's salt at 8 and a checksum at 16. In the
/// last frame of a commit, offset 4 has the database's size in pages.
const FRAME_HEADER: usize = 24;

/// A restart of the log can change its header twice, by truncating and then rewriting it. Each change costs a try.
const TRIES: usize = 3;

/// Writes a database that needs no log into an empty file.
pub(crate) fn copy(database: &File, log: &File, target: &File) -> io::Result<()> {
    for _ in 0..TRIES {
        let header = log_header(log)?;
        copy_file(database, target)?;
        let applied = header.map_or(Ok(()), |header| apply(log, &header, target));
        // The copy is consistent only if the log has not restarted meanwhile.
        if log_header(log)? == header {
            applied?;
            // Set the header's format versions to the rollback journal, as in a copy by `VACUUM INTO`.
            return target.write_all_at(&[1, 1], 18);
        }
    }
    Err(io::Error::other("the write-ahead log was reset too often during the backup; try again"))
}

/// Fills the buffer. Returns false at the end of the file.
fn read(file: &File, buffer: &mut [u8], at: u64) -> io::Result<bool> {
    match file.read_exact_at(buffer, at) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(false),
        result => result.map(|()| true),
    }
}

fn log_header(log: &File) -> io::Result<Option<[u8; LOG_HEADER]>> {
    let mut header = [0; LOG_HEADER];
    Ok(read(log, &mut header, 0)?.then_some(header))
}

fn copy_file(source: &File, target: &File) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 20];
    let mut at = 0;
    loop {
        let length = source.read_at(&mut buffer, at)?;
        if length == 0 {
            return target.set_len(at);
        }
        target.write_all_at(&buffer[..length], at)?;
        at += length as u64;
    }
}

/// Reads the big-endian 32-bit number at an offset.
fn number(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

/// Continues the log's checksum. The lowest bit of the header's first number gives the byte order.
fn checksum(header: &[u8], [mut first, mut second]: [u32; 2], bytes: &[u8]) -> [u32; 2] {
    let is_big_endian = header[3] & 1 == 1;
    for pair in bytes.as_chunks::<8>().0 {
        let word = |at| if is_big_endian { number(pair, at) } else { number(pair, at).swap_bytes() };
        first = first.wrapping_add(word(0)).wrapping_add(second);
        second = second.wrapping_add(word(4)).wrapping_add(first);
    }
    [first, second]
}

/// Writes the last committed version of each page in the log, and gives the target the size of that commit.
fn apply(log: &File, header: &[u8; LOG_HEADER], target: &File) -> io::Result<()> {
    let mut sum = checksum(header, [0, 0], &header[..24]);
    let page_bytes = u64::from(number(header, 8));
    if sum != [number(header, 24), number(header, 28)] || !(512..=65_536).contains(&page_bytes) {
        // SQLite ignores such a log too.
        return Ok(());
    }

    // Find the offset of each page's last committed frame. The valid frames end at a wrong salt or checksum.
    let mut frame = vec![0; FRAME_HEADER + page_bytes as usize];
    let mut committed = BTreeMap::new();
    let mut uncommitted = Vec::new();
    let mut pages = None;
    // The length is read only once, so that later commits cannot keep the loop running.
    for at in (LOG_HEADER as u64..log.metadata()?.len()).step_by(frame.len()) {
        if !read(log, &mut frame, at)? || frame[8..16] != header[16..24] {
            break;
        }
        sum = checksum(header, checksum(header, sum, &frame[..8]), &frame[FRAME_HEADER..]);
        if sum != [number(&frame, 16), number(&frame, 20)] {
            break;
        }
        uncommitted.push((u64::from(number(&frame, 0)), at));
        // Only the last frame of a commit has a database size.
        if let size @ 1.. = number(&frame, 4) {
            committed.extend(uncommitted.drain(..));
            pages = Some(u64::from(size));
        }
    }

    let Some(pages) = pages else { return Ok(()) };
    for (page, at) in committed.range(1..=pages) {
        log.read_exact_at(&mut frame, *at)?;
        target.write_all_at(&frame[FRAME_HEADER..], (page - 1) * page_bytes)?;
    }
    target.set_len(pages * page_bytes)
}
