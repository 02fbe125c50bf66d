//! Decodes a file line by line, in bounded memory.

use crate::payload::bytes_max;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use std::io::Read;

const CHUNK_BYTES: u64 = 64 << 10;

/// The lines of a text. Each ends with LF, CR LF or CR.
pub(super) struct Lines<'a> {
    /// The number of the line that was read last, from 1.
    pub number: u64,
    /// The line end before that line.
    pub separator: &'static str,
    source: &'a mut dyn Read,
    encoding: Option<&'static Encoding>,
    decoder: Option<Decoder>,
    text: String,
    /// The place in `text` at which the next line begins.
    start: usize,
    follows_cr: bool,
    /// The state after `text`, once that is known: the end, or bytes that cannot be decoded.
    end: Option<Result<(), String>>,
}

impl<'a> Lines<'a> {
    /// A byte-order mark overrides `encoding`.
    pub fn new(source: &'a mut dyn Read, encoding: Option<&'static Encoding>) -> Self {
        Self {
            number: 0,
            separator: "",
            source,
            encoding,
            decoder: None,
            text: String::new(),
            start: 0,
            follows_cr: false,
            end: None,
        }
    }

    /// Returns the next line without its end.
    pub fn read(&mut self) -> Result<Option<String>, String> {
        self.number += 1;
        self.separator = if self.follows_cr { "\r" } else { "\n" };

        // A long line takes many chunks, and each is searched once.
        let mut searched = 0;
        loop {
            if self.start < self.text.len()
                && std::mem::take(&mut self.follows_cr)
                && self.text[self.start..].starts_with('\n')
            {
                self.start += 1;
                self.separator = "\r\n";
            }

            let rest = &self.text[self.start..];
            let found = rest.as_bytes()[searched..].iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            let length = match (found, &self.end) {
                (Some(offset), _) => searched + offset,
                (_, Some(Err(fault))) => return Err(fault.clone()),
                (_, Some(Ok(()))) if rest.is_empty() => return Ok(None),
                (_, Some(Ok(()))) => rest.len(),
                _ if rest.len() > bytes_max() => return Err(too_long()),
                _ => {
                    searched = rest.len();
                    self.decode()?;
                    continue;
                }
            };

            let (line, after) = rest.split_at(length);
            if line.contains('\0') {
                return Err("found a zero byte, so this is not a text file; save the file as UTF-8".to_owned());
            }
            self.follows_cr = after.starts_with('\r');
            self.start += length + after.len().min(1);
            // Files that were joined keep their marks, and `copy` on Windows appends Ctrl-Z.
            return Ok(Some(line.trim_start_matches('\u{feff}').trim_end_matches('\x1a').to_owned()));
        }
    }

    /// Returns the next line that is not blank.
    pub fn read_filled(&mut self) -> Result<Option<String>, String> {
        loop {
            match self.read()? {
                Some(line) if line.trim().is_empty() => {}
                other => return Ok(other),
            }
        }
    }

    /// Appends the next chunk to the unread text.
    fn decode(&mut self) -> Result<(), String> {
        let mut bytes = Vec::new();
        Read::take(&mut *self.source, CHUNK_BYTES).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
        let decoder = match &mut self.decoder {
            Some(decoder) => decoder,
            none => none.insert(self.encoding.unwrap_or(detect(&bytes)?).new_decoder()),
        };
        self.text.drain(..std::mem::take(&mut self.start));
        self.text.reserve(decoder.max_utf8_buffer_length_without_replacement(bytes.len()).expect("a chunk is small"));
        let is_last = (bytes.len() as u64) < CHUNK_BYTES;
        self.end = match decoder.decode_to_string_without_replacement(&bytes, &mut self.text, is_last).0 {
            DecoderResult::InputEmpty => is_last.then_some(Ok(())),
            _ => Some(Err(format!(
                "the text is not {}; save the file as UTF-8, or specify its encoding, as in --encoding windows-1252",
                decoder.encoding().name()
            ))),
        };
        Ok(())
    }
}

pub(super) fn too_long() -> String {
    format!("the row exceeds the payload limit of {} bytes", bytes_max())
}

/// Chooses the encoding of a file without a byte-order mark.
fn detect(start: &[u8]) -> Result<&'static Encoding, String> {
    match start {
        [b'P', b'K', 3, 4, ..] | [0xD0, 0xCF, 0x11, 0xE0, ..] | [0x1F, 0x8B, ..] => {
            Err("the file is a workbook or an archive; save it as CSV, or unpack it".to_owned())
        }
        [1..=0x7F, 0, ..] => Ok(UTF_16LE),
        [0, 1..=0x7F, ..] => Ok(UTF_16BE),
        _ => Ok(UTF_8),
    }
}
