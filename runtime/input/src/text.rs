//! Decodes the text that people supply, such as a configuration file. It uses the encoding that the byte-order mark
//! names, and otherwise UTF-8.

use crate::InputError;
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use std::borrow::Cow;
use std::io::{self, Read};

const CHUNK_BYTES: u64 = 64 << 10;

/// Converts JSON that has a byte-order mark to UTF-8.
///
/// JSON without one is returned unchanged. The parser checks those bytes, and a field may accept invalid ones.
pub fn json_bytes(bytes: &[u8]) -> Result<Cow<'_, [u8]>, InputError> {
    match Encoding::for_bom(bytes) {
        Some(_) => Ok(text(bytes)?.into_owned().into_bytes().into()),
        None => Ok(bytes.into()),
    }
}

/// Decodes a whole text. Line ends stay as they are.
pub fn text(bytes: &[u8]) -> Result<Cow<'_, str>, InputError> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    let (place, fault) = match text.find('\0') {
        Some(place) => (place, zero_byte()),
        None if is_malformed => (text.find(char::REPLACEMENT_CHARACTER).unwrap_or(0), malformed(encoding)),
        None => return Ok(text),
    };
    Err(InputError(format!("line {}: {fault}", text[..place].split('\n').count())))
}

/// Decodes a stream as [`text`] decodes bytes, in constant memory.
///
/// It returns all text before a fault first, so that its caller can name the line.
pub struct TextReader<'a> {
    source: &'a mut dyn Read,
    decoder: Decoder,
    chunk: String,
    /// The bytes of `chunk` that are consumed.
    consumed: usize,
    /// The end of the stream or the fault that follows `chunk`, once that is known.
    end: Option<Result<(), InputError>>,
}

impl<'a> TextReader<'a> {
    /// Reads `source` in `encoding`, or else as UTF-8. A byte-order mark overrides both.
    pub fn new(source: &'a mut dyn Read, encoding: Option<&'static Encoding>) -> Self {
        Self { source, decoder: encoding.unwrap_or(UTF_8).new_decoder(), chunk: String::new(), consumed: 0, end: None }
    }

    /// Returns the next part of the text without consuming it. It is empty only at the end.
    ///
    /// Bytes that are no text give an error of the kind [`io::ErrorKind::InvalidData`].
    pub fn peek(&mut self) -> io::Result<&str> {
        while self.consumed == self.chunk.len() {
            match self.end.clone() {
                Some(end) => {
                    return end.map(|()| "").map_err(|fault| io::Error::new(io::ErrorKind::InvalidData, fault));
                }
                None => self.decode_chunk()?,
            }
        }
        Ok(&self.chunk[self.consumed..])
    }

    /// Skips so many bytes of what [`Self::peek`] has returned.
    pub const fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }

    fn decode_chunk(&mut self) -> io::Result<()> {
        let mut bytes = Vec::new();
        Read::take(&mut *self.source, CHUNK_BYTES).read_to_end(&mut bytes)?;
        let is_last = (bytes.len() as u64) < CHUNK_BYTES;

        self.chunk.clear();
        self.consumed = 0;
        let room = self.decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        self.chunk.reserve(room.expect("a chunk is small"));
        self.end = match self.decoder.decode_to_string_without_replacement(&bytes, &mut self.chunk, is_last).0 {
            DecoderResult::InputEmpty => is_last.then_some(Ok(())),
            _ => Some(Err(malformed(self.decoder.encoding()))),
        };

        if let Some(place) = self.chunk.find('\0') {
            self.chunk.truncate(place);
            self.end = Some(Err(zero_byte()));
        }
        Ok(())
    }
}

fn malformed(encoding: &'static Encoding) -> InputError {
    InputError(format!("the text is not {}; save it as UTF-8", encoding.name()))
}

/// Zero bytes are valid UTF-8, so a file with them would otherwise pass for text.
fn zero_byte() -> InputError {
    let cause = "found a zero byte, as in a workbook, an archive or UTF-16 without a byte-order mark";
    InputError(format!("{cause}; save the data as UTF-8 text"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn streamed(mut bytes: &[u8]) -> io::Result<String> {
        let (mut reader, mut all) = (TextReader::new(&mut bytes, None), String::new());
        loop {
            let part = reader.peek()?.to_owned();
            if part.is_empty() {
                return Ok(all);
            }
            reader.consume(part.len());
            all.push_str(&part);
        }
    }

    #[test]
    fn every_marked_encoding_gives_the_same_text() {
        let plain = "a = \"ü𝄞\u{fffd}\"\r\n".repeat(10_000);
        let marked = format!("\u{feff}{plain}");
        let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [little, big, marked.into_bytes(), plain.clone().into_bytes()] {
            assert_eq!(text(&bytes).unwrap(), plain);
            assert_eq!(streamed(&bytes).unwrap(), plain);
        }
    }

    #[test]
    fn other_bytes_are_refused_with_the_line_and_the_cause() {
        for (bytes, line, cause) in [
            (&b"a\nb\xFC"[..], 2, "the text is not UTF-8"),
            (b"\xFF\xFEa\0b", 1, "the text is not UTF-16LE"),
            (b"a\0b\0", 1, "found a zero byte"),
            (b"\xFF\xFE\0\0a\0\0\0", 1, "found a zero byte"),
        ] {
            assert!(text(bytes).unwrap_err().0.starts_with(&format!("line {line}: {cause}")), "{cause}");
            assert!(streamed(bytes).unwrap_err().to_string().starts_with(cause), "{cause}");
        }
    }
}
