//! Splits CSV into records and cells.
//!
//! The crate `csv` accepts every input by design. After a stray quote it joins the following rows into one cell, and
//! their work would be lost. So each record is compared with the text that it came from.

use super::at;
use super::lines::Lines;
use csv::{Reader, ReaderBuilder, StringRecord};
use std::io::{self, Read};

/// The delimiters that need no `--delimiter`.
pub(super) const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];

const REMEDY: &str = r#"a cell with quotes is written as "a ""b"" c", with no spaces around it"#;

/// A row that is not empty.
pub(super) struct Record {
    /// The number of its first line.
    pub line: u64,
    pub cells: Vec<String>,
    /// True if the row above it is empty.
    pub follows_gap: bool,
}

impl Record {
    pub fn filled(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(|cell| cell.trim()).filter(|cell| !cell.is_empty())
    }
}

/// The records of a file.
pub(super) struct Records<'a> {
    reader: Reader<Source<'a>>,
    /// An ASCII character, or none if the first line has one cell.
    pub delimiter: Option<char>,
}

impl<'a> Records<'a> {
    /// `first_line` is the line that `lines` has read last, or empty if that is no record.
    pub fn new(first_line: String, lines: Lines<'a>, delimiter: Option<char>) -> Self {
        let mut builder = ReaderBuilder::new();
        builder.has_headers(false).flexible(true).delimiter(delimiter.unwrap_or(',') as u8);
        Self { reader: builder.from_reader(Source { lines, text: first_line, served: 0 }), delimiter }
    }

    /// Returns the next record that is not empty. A fault names its line.
    pub fn read(&mut self) -> Result<Option<Record>, String> {
        let above = self.reader.get_ref().lines.number;
        while let Some(line) = self.reader.get_mut().begin_record()? {
            let cells = self.cells().map_err(|fault| at(line, &fault))?;
            if cells.iter().any(|cell| !cell.is_empty()) {
                return Ok(Some(Record { line, cells, follows_gap: line > above + 1 }));
            }
        }
        Ok(None)
    }

    /// Splits one record. Blanks around a cell are removed, unless it is quoted.
    fn cells(&mut self) -> Result<Vec<String>, String> {
        let mut fields = StringRecord::new();
        self.reader.read_record(&mut fields).map_err(|error| error.to_string())?;
        let text = std::mem::take(&mut self.reader.get_mut().text);

        // Walk through the raw text alongside the parsed fields, to check the quotes of each. The `+ 1` skips a
        // delimiter.
        let mut rest = text.as_str();
        let mut cells = Vec::new();
        for (number, field) in (1..).zip(&fields) {
            let length = if rest.starts_with('"') {
                cells.push(field.to_owned());
                quoted_length(number, field, rest)?
            } else {
                cells.push(self.unquoted(number, field.trim())?);
                field.len()
            };
            rest = rest.get(length + 1..).unwrap_or_default();
        }
        Ok(cells)
    }

    fn unquoted(&self, number: usize, cell: &str) -> Result<String, String> {
        if cell.starts_with('"') {
            return Err(format!("a space stands before the opening quote of cell {number}; {REMEDY}"));
        }
        // If the first line had no delimiter but this row has one, that line was probably a title and not the header.
        if self.delimiter.is_none()
            && let Some(found) = cell.chars().find(|c| DELIMITERS.contains(c))
        {
            return Err(format!(
                "the first line has one cell, but this row contains {found:?}; put the cell in quotes"
            ));
        }
        Ok(cell.to_owned())
    }
}

/// Returns the length of a quoted cell at the start of `text`, or the fault of its quotes.
fn quoted_length(number: usize, cell: &str, text: &str) -> Result<usize, String> {
    let quoted = format!("\"{}\"", cell.replace('"', "\"\""));
    if text.starts_with(&quoted) {
        Ok(quoted.len())
    } else if quoted.starts_with(text) {
        Err(format!("the quote of cell {number} is not closed; {REMEDY}"))
    } else {
        Err(format!("text follows the closing quote of cell {number}; {REMEDY}"))
    }
}

/// Gives the parser one line at a time, so that `text` holds exactly the lines of the current record.
struct Source<'a> {
    lines: Lines<'a>,
    text: String,
    /// The number of bytes of `text` that the parser has already read.
    served: usize,
}

impl Source<'_> {
    /// Moves to the first line of the next record, and returns its number.
    fn begin_record(&mut self) -> Result<Option<u64>, String> {
        if self.text.is_empty() {
            self.text = self.lines.read_filled()?.unwrap_or_default();
        }
        self.served = 0;
        Ok((!self.text.is_empty()).then_some(self.lines.number))
    }
}

impl Read for Source<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.served == self.text.len() {
            let most = self.lines.bytes_max;
            let line = self.lines.read().map_err(io::Error::other)?;
            if line.is_some() && self.text.len() > most {
                return Err(io::Error::other(format!("a quote is not closed within {most} bytes; {REMEDY}")));
            }
            self.text.extend(line);
        }

        let count = (&self.text.as_bytes()[self.served..]).read(buffer)?;
        self.served += count;
        Ok(count)
    }
}
