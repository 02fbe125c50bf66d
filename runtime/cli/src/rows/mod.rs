//! Reads the payloads in a file of JSON Lines or CSV, as people save them.

mod cells;
mod csv;
mod lines;
#[cfg(test)]
mod tests;

use crate::error::CliError;
use clap::{Args, ValueEnum};
use csv::Csv;
use encoding_rs::Encoding;
use leasehold_core::command::PAYLOAD_BYTES_MAX;
use lines::Lines;
use serde_json::value::RawValue;
use std::io::Read;
use std::path::Path;

const ARRAY: &str = "`jq -c '.[]'` turns an array into lines";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Jsonl,
    Csv,
}

// The options that say what a file does not show by itself.
#[derive(Args, Debug, Default, PartialEq, Eq)]
#[group(skip)]
pub(crate) struct Layout {
    /// The format of --file; otherwise its extension or its first character decides.
    #[arg(long)]
    format: Option<Format>,
    /// The encoding of --file if it is neither UTF-8 nor UTF-16, such as windows-1252.
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
    /// Leave out the first lines of --file, such as a title.
    #[arg(long, value_name = "N")]
    skip_lines: Option<u64>,
    /// The character between the cells of CSV, or `tab`; otherwise the header decides.
    #[arg(long, value_name = "CHAR", value_parser = delimiter)]
    delimiter: Option<char>,
    /// The names of the columns, for CSV without a header.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    columns: Vec<String>,
    /// The columns of CSV that hold numbers, booleans or other JSON. All others are text.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    json_columns: Vec<String>,
}

pub(crate) fn encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes()).ok_or("give a name such as windows-1252, latin2 or shift_jis")
}

fn delimiter(text: &str) -> Result<char, &'static str> {
    if ["tab", r"\t"].contains(&text) { Ok('\t') } else { text.parse().map_err(|_| "give one character, or `tab`") }
}

/// Words the failure of the temporary file that holds checked rows.
pub(crate) fn unbuffered(error: std::io::Error) -> CliError {
    CliError::Failed(format!("the temporary copy of the rows has failed: {error}; TMPDIR names its folder"))
}

impl Layout {
    /// Returns the layout of a file that can only be JSON Lines.
    pub fn json_lines(encoding: Option<&'static Encoding>) -> Self {
        Self { format: Some(Format::Jsonl), encoding, ..Self::default() }
    }

    /// Passes each payload to `take`, with the number of its first line. A payload is JSON without line breaks.
    /// The first fault ends the read, and gets the number of its line.
    pub fn read(
        &self,
        path: &Path,
        source: &mut dyn Read,
        take: &mut dyn FnMut(u64, &str) -> Result<(), String>,
    ) -> Result<(), String> {
        let at = |number: u64, fault: String| format!("line {number}: {fault}");
        let (mut lines, mut csv) = (Lines::new(source, self.encoding), Csv::new(self));
        let (mut format, mut is_one_array) = (self.format, None);
        while let Some(line) = lines.read_filled().map_err(|fault| at(lines.number, fault))? {
            let number = lines.number;
            if number <= self.skip_lines.unwrap_or(0) {
                continue;
            }
            let payload = match format.get_or_insert_with(|| self.detect(path, &line)) {
                Format::Jsonl => json(&line).map(Some),
                Format::Csv => csv.payload(line, &mut lines),
            };
            let Some(payload) = payload.map_err(|fault| at(number, fault))? else { continue };
            if payload.len() > PAYLOAD_BYTES_MAX {
                return Err(at(number, lines::too_long()));
            }
            is_one_array = Some(is_one_array.is_none() && payload.starts_with('['));
            take(number, &payload).map_err(|fault| at(number, fault))?;
        }
        if csv.ends_with_totals && self.format.is_none() {
            return Err("its last row looks like totals; remove it, or submit it too with --format csv".to_owned());
        }
        if is_one_array == Some(true) && self.format.is_none() {
            return Err(format!("it is one array; {ARRAY}, and --format jsonl submits it as one payload"));
        }
        Ok(())
    }

    fn detect(&self, path: &Path, first: &str) -> Format {
        match path.extension().unwrap_or_default().to_ascii_lowercase().to_str() {
            Some("jsonl" | "ndjson" | "json") => Format::Jsonl,
            Some("csv" | "tsv") => Format::Csv,
            _ if self.columns.is_empty() && first.trim_start().starts_with(['{', '[']) => Format::Jsonl,
            _ => Format::Csv,
        }
    }
}

/// Checks a line of JSON. Its digits and the order of its members stay.
fn json(line: &str) -> Result<String, String> {
    serde_json::from_str::<&RawValue>(line).map(|json| json.get().to_owned()).map_err(|error| {
        let cause = error.to_string().replace(" line 1 ", " ");
        let remedy = if line.trim_start().starts_with('[') { ARRAY } else { "each line must hold one whole value" };
        format!("it is not JSON ({cause}); {remedy}")
    })
}
