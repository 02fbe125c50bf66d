//! Reads one payload from each row of a JSON Lines or CSV file, as `leasehold submit --file` does.
//!
//! It accepts the encodings, delimiters and line ends that editors and spreadsheets produce.

mod csv;
mod header;
mod lines;
mod records;
#[cfg(test)]
mod tests;

use self::csv::Csv;
use crate::error::CliError;
use clap::{Args, ValueEnum};
use encoding_rs::Encoding;
use lines::Lines;
use serde_json::value::RawValue;
use std::io::Read;
use std::path::Path;

const ARRAY: &str = "convert the array to JSON Lines with `jq -c '.[]'`";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Jsonl,
    Csv,
}

// The options that say what a file does not show by itself.
#[derive(Args, Debug, Default, PartialEq, Eq)]
#[group(skip)]
pub(crate) struct Layout {
    /// The format of --file. By default it is detected from the file's extension or first character.
    #[arg(long)]
    format: Option<Format>,
    /// The encoding of --file if it is not UTF-8 and has no byte-order mark, such as windows-1252.
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
    /// Skip this many lines at the start of --file, such as a title.
    #[arg(long, value_name = "N")]
    skip_lines: Option<u64>,
    /// The CSV delimiter: one ASCII character, or `tab`. By default it is detected from the header.
    #[arg(long, value_name = "CHAR", value_parser = delimiter)]
    delimiter: Option<char>,
    /// Treat the first CSV row as the header, even if it looks like data. Use --header=false to treat it as data.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    header: Option<bool>,
    /// The column names, for a CSV file without a header. With --header, they replace the names in the header.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    columns: Vec<String>,
    /// The CSV columns that contain numbers, booleans or other JSON. Empty cells in them become `null`. All other
    /// columns become strings.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    json_columns: Vec<String>,
    /// Treat the dot in numbers such as 1.250 as a decimal point, even in a semicolon-separated file. Applies to
    /// --json-columns.
    #[arg(long)]
    decimal_point: bool,
}

/// One payload of a file.
pub(crate) struct Row<'a> {
    /// The number of its first line.
    pub line: u64,
    /// JSON without line breaks.
    pub payload: &'a str,
    /// The payload with every line end inside a cell converted to LF. Idempotency keys are computed from this, so they
    /// stay the same if the file is saved with other line ends.
    pub identity: &'a str,
}

/// Accepts a row, or returns its fault.
pub(crate) type Take<'a> = dyn FnMut(&Row<'_>) -> Result<(), String> + 'a;

pub(crate) fn encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("unknown encoding; use a name such as windows-1252, latin2 or shift_jis")
}

fn delimiter(text: &str) -> Result<char, &'static str> {
    match text.as_bytes() {
        b"tab" | br"\t" => Ok('\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(char::from(*byte)),
        _ => Err("expected one ASCII character other than a quote, or `tab`"),
    }
}

/// Returns the error for a failure of the temporary file that holds the checked rows.
pub(crate) fn unbuffered(error: std::io::Error) -> CliError {
    CliError::Failed(format!(
        "could not buffer the rows in a temporary file: {error}; set TMPDIR to a writable folder with free space"
    ))
}

impl Layout {
    /// Returns the layout of a file that can only be JSON Lines.
    pub fn json_lines(encoding: Option<&'static Encoding>) -> Self {
        Self { format: Some(Format::Jsonl), encoding, ..Self::default() }
    }

    /// Passes each row to `take`, and returns the names of the columns of CSV. A payload may have `bytes_max` bytes.
    ///
    /// The first fault ends the read, and gets the number of its line.
    pub fn read(
        &self,
        path: &Path,
        source: &mut dyn Read,
        bytes_max: usize,
        take: &mut Take<'_>,
    ) -> Result<Vec<String>, String> {
        let mut take =
            |row: &Row<'_>| if row.payload.len() > bytes_max { Err(lines::too_long(bytes_max)) } else { take(row) };
        let mut lines = Lines::new(source, self.encoding, bytes_max);
        let mut format = self.format;

        // `Some(true)` while the only row so far is a JSON array, which was probably meant as a list of payloads.
        let mut is_one_array = None;
        while let Some(text) = lines.read_filled()? {
            let line = lines.number;
            if line <= self.skip_lines.unwrap_or(0) {
                continue;
            }
            if *format.get_or_insert_with(|| self.detect(path, &text)) == Format::Csv {
                return Csv::new(self, text, lines)?.read(&mut take);
            }
            let payload = &json(text.trim_end_matches(['\r', '\n'])).map_err(|fault| at(line, &fault))?;
            is_one_array = Some(is_one_array.is_none() && payload.starts_with('['));
            take(&Row { line, payload, identity: payload }).map_err(|fault| at(line, &fault))?;
        }

        if is_one_array == Some(true) && self.format.is_none() {
            return Err(format!(
                "the file contains a single JSON array; {ARRAY}, or pass --format jsonl to submit it as one payload"
            ));
        }
        Ok(Vec::new())
    }

    fn is_json(&self, name: &str) -> bool {
        self.json_columns.iter().any(|column| column.trim() == name)
    }

    fn detect(&self, path: &Path, first: &str) -> Format {
        match path.extension().unwrap_or_default().to_ascii_lowercase().to_str() {
            Some("jsonl" | "ndjson" | "json") => Format::Jsonl,
            Some("csv" | "tsv") => Format::Csv,
            _ if self.header.is_some() || !self.columns.is_empty() => Format::Csv,
            _ if first.trim_start().starts_with(['{', '[']) => Format::Jsonl,
            _ => Format::Csv,
        }
    }
}

fn at(line: u64, text: &str) -> String {
    format!("line {line}: {text}")
}

/// Checks a line of JSON. Its digits and the order of its members stay.
fn json(line: &str) -> Result<String, String> {
    serde_json::from_str::<&RawValue>(line).map(|json| json.get().to_owned()).map_err(|error| {
        let cause = error.to_string().replace(" line 1 ", " ");
        let remedy =
            if line.trim_start().starts_with('[') { ARRAY } else { "each line must contain one complete JSON value" };
        format!("not JSON ({cause}); {remedy}")
    })
}
