//! Reads a file line by line, in bounded memory.

use super::at;
use encoding_rs::Encoding;
use leasehold_input::TextReader;
use std::io::{ErrorKind, Read};

/// The lines of a text.
pub(super) struct Lines<'a> {
    /// The number of the line that was read last, from 1.
    pub number: u64,
    /// The most bytes of a row.
    pub bytes_max: usize,
    text: TextReader<'a>,
}

impl<'a> Lines<'a> {
    pub fn new(source: &'a mut dyn Read, encoding: Option<&'static Encoding>, bytes_max: usize) -> Self {
        Self { number: 0, bytes_max, text: TextReader::new(source, encoding) }
    }

    /// Returns the next line with its end, which is LF, CR LF or CR.
    pub fn read(&mut self) -> Result<Option<String>, String> {
        self.number += 1;
        let mut line = String::new();
        while !line.ends_with('\n') {
            let text = self.text.peek().map_err(|error| match error.kind() {
                ErrorKind::InvalidData => format!("{error}, or name its encoding, as in --encoding windows-1252"),
                _ => error.to_string(),
            })?;
            if text.is_empty() || (line.ends_with('\r') && !text.starts_with('\n')) {
                break;
            }

            let length = text.bytes().position(|byte| matches!(byte, b'\n' | b'\r')).map_or(text.len(), |end| end + 1);
            line.push_str(&text[..length]);
            self.text.consume(length);
            if line.len() > self.bytes_max + "\r\n".len() {
                return Err(too_long(self.bytes_max));
            }
        }

        // Concatenated files have byte-order marks in the middle, and `copy` on Windows appends Ctrl-Z. Remove both.
        Ok((!line.is_empty()).then(|| line.trim_start_matches('\u{feff}').trim_end_matches('\x1a').to_owned()))
    }

    /// Returns the next line that is not blank. A fault names its line.
    pub fn read_filled(&mut self) -> Result<Option<String>, String> {
        loop {
            match self.read().map_err(|fault| at(self.number, &fault))? {
                Some(line) if line.trim().is_empty() => {}
                other => return Ok(other),
            }
        }
    }
}

pub(super) fn too_long(bytes_max: usize) -> String {
    format!("the row exceeds the payload limit of {bytes_max} bytes")
}
