//! Splits a record of CSV into cells.
//!
//! The crate `csv` accepts every input by design. After a stray quote it would join the following rows into one cell,
//! and their work would be lost. This reader refuses a quote that does not end with its cell.

use super::lines::Lines;
use crate::payload::bytes_max;

const REMEDY: &str = r#"a cell with quotes is written as "a ""b"" c""#;

/// A row that is not empty.
pub(super) struct Record {
    /// The number of its first line.
    pub line: u64,
    pub cells: Vec<String>,
    /// The delimiters that occur in it.
    pub delimiters: Vec<char>,
    /// True if the row above it is empty.
    pub follows_gap: bool,
}

impl Record {
    pub fn filled(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(|cell| cell.trim()).filter(|cell| !cell.is_empty())
    }
}

/// Splits at each of `delimiters`, and returns the cells with the delimiters that occurred.
/// Blanks around a cell are removed, unless they stand within its quotes. A quoted cell may go on in `lines`.
pub(super) fn split(
    mut line: String,
    delimiters: &[char],
    lines: &mut Lines<'_>,
) -> Result<(Vec<String>, Vec<char>), String> {
    let is_padding = |c: char| c.is_whitespace() && !delimiters.contains(&c);
    let (mut cells, mut found, mut bytes) = (Vec::new(), Vec::new(), line.len());
    let mut rest = line.as_str();
    loop {
        let mut cell = String::new();
        if let Some(quoted) = rest.trim_start_matches(is_padding).strip_prefix('"') {
            rest = quoted;
            loop {
                if let Some((part, after)) = rest.split_once('"') {
                    cell.push_str(part);
                    let Some(after) = after.strip_prefix('"') else {
                        rest = after.trim_start_matches(is_padding);
                        break;
                    };
                    cell.push('"');
                    rest = after;
                } else {
                    cell.push_str(rest);
                    let next = lines.read()?.filter(|_| bytes <= bytes_max());
                    line =
                        next.ok_or_else(|| format!("the quote of cell {} is not closed; {REMEDY}", cells.len() + 1))?;
                    cell.push_str(lines.separator);
                    bytes += line.len() + 1;
                    rest = &line;
                }
            }
        } else {
            let (plain, after) = rest.split_at(rest.find(delimiters).unwrap_or(rest.len()));
            cell.push_str(plain.trim());
            rest = after;
        }
        cells.push(cell);

        let Some(next) = rest.chars().next() else { return Ok((cells, found)) };
        if !delimiters.contains(&next) {
            return Err(format!("text follows the closing quote of cell {}; {REMEDY}", cells.len()));
        }
        if !found.contains(&next) {
            found.push(next);
        }
        rest = &rest[next.len_utf8()..];
    }
}
