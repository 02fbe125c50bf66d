//! Copies an open database page by page, without reading its schema.
//!
//! SQLite's backup API needs unsafe code, so this reads the two files, as "The Write-Ahead Log" in SQLite's file
//! format describes them. The caller holds a read transaction throughout. Then one of two things is true:
//!
//! * The reader uses the log. The log cannot start over, and holds each page that a checkpoint writes meanwhile.
//! * The log was copied whole before. No checkpoint can write to the database, and the log starts over at most once.
//!
//! Either way the database file, with the committed frames of one log laid over it, is the state after a commit.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;

const LOG_HEADER: usize = 32;
const FRAME_HEADER: usize = 24;

/// Starting over may change the log's header twice: it is cut off, and then written.
const TRIES: usize = 3;

/// Writes a database that needs no log into an empty file.
pub(crate) fn copy(database: &File, log: &File, target: &File) -> io::Result<()> {
    for _ in 0..TRIES {
        let header = log_header(log)?;
        copy_file(database, target)?;
        let applied = header.map_or(Ok(()), |header| apply(log, &header, target));
        if log_header(log)? == header {
            applied?;
            // These versions mean a rollback journal, as in a copy by `VACUUM INTO`.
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
    let (mut buffer, mut at) = (vec![0; 1 << 20], 0);
    loop {
        let length = source.read_at(&mut buffer, at)?;
        if length == 0 {
            return target.set_len(at);
        }
        target.write_all_at(&buffer[..length], at)?;
        at += length as u64;
    }
}

fn number(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

/// Continues the log's checksum. The lowest bit of the header's first number gives the byte order.
fn checksum(header: &[u8], [mut first, mut second]: [u32; 2], bytes: &[u8]) -> [u32; 2] {
    let is_big_endian = header[3] & 1 == 1;
    for pair in bytes.chunks_exact(8) {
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
    let mut frame = vec![0; FRAME_HEADER + page_bytes as usize];
    let (mut committed, mut open, mut pages) = (BTreeMap::new(), Vec::new(), None);
    // Later commits need not be in the copy, and must not keep it from ending.
    for at in (LOG_HEADER as u64..log.metadata()?.len()).step_by(frame.len()) {
        if !read(log, &mut frame, at)? || frame[8..16] != header[16..24] {
            break;
        }
        sum = checksum(header, checksum(header, sum, &frame[..8]), &frame[FRAME_HEADER..]);
        if sum != [number(&frame, 16), number(&frame, 20)] {
            break;
        }
        open.push((u64::from(number(&frame, 0)), at));
        if let size @ 1.. = number(&frame, 4) {
            committed.extend(open.drain(..));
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
