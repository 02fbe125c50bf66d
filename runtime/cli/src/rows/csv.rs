//! Turns each row of a CSV file into a JSON object, with the column names as its field names.
//!
//! Spreadsheet exports often contain a title, a row of units or a row of totals, which must not be submitted as tasks.
//! So a suspicious row is an error, and its message names the option that settles the doubt. `header.rs` has the
//! heuristics for the first rows.

use super::lines::Lines;
use super::records::{DELIMITERS, Record, Records};
use super::{Layout, Row, Take, at, header};
use leasehold_input::{shown, unknown};
use serde_json::json;
use serde_json::value::RawValue;
use std::collections::BTreeSet;

/// The labels that spreadsheets give to a row of totals.
const TOTALS: [&str; 4] = ["total", "totals", "grand total", "sum"];

const TITLE: &str = "use --skip-lines N to skip a title above the header";

/// A table that is being read.
pub(super) struct Csv<'a> {
    layout: &'a Layout,
    records: Records<'a>,
    /// The column names. Empty until `head` has examined the first rows.
    names: Vec<String>,
    /// The cells of the header. A data row that equals them is rejected as a repeated header.
    header: Vec<String>,
}

impl<'a> Csv<'a> {
    /// `first_line` is the line that `lines` has read last.
    pub fn new(layout: &'a Layout, first_line: String, lines: Lines<'a>) -> Result<Self, String> {
        // Excel can name the delimiter in a first line such as `sep=;`. That line is not a row.
        let named = first_line.trim_end_matches(['\r', '\n']).trim_matches('"').strip_prefix("sep=");
        let named = named.and_then(|name| super::delimiter(name).ok());
        let delimiter = match layout.delimiter.or(named) {
            None => delimiter_in(&first_line).map_err(|fault| at(lines.number, &fault))?,
            given => given,
        };

        let records = Records::new(if named.is_some() { String::new() } else { first_line }, lines, delimiter);
        Ok(Self { layout, records, names: Vec::new(), header: Vec::new() })
    }

    /// Passes each row below the header to `take`. Returns the names of the columns.
    pub fn read(mut self, take: &mut Take<'_>) -> Result<Vec<String>, String> {
        let mut head = self.head()?.into_iter();
        let columns: Vec<_> = self.names.iter().filter(|name| !name.is_empty()).cloned().collect();

        // An error in the first `near_title` rows may be caused by a title, so it gets a hint about `--skip-lines`. A
        // title looks like a table with one column, which fails only at the real header, so more rows get the hint
        // then.
        let mut near_title = if columns.len() == 1 { header::SAMPLE_ROWS } else { 1 };
        let mut ends_with_totals = false;
        while let Some(row) = head.next().map_or_else(|| self.records.read(), |row| Ok(Some(row)))? {
            let label = row.filled().next().unwrap_or_default().trim_end_matches(':');
            ends_with_totals = TOTALS.iter().any(|word| word.eq_ignore_ascii_case(label));
            let checked = self
                .check(&row.cells)
                .map_err(|fault| if near_title > 0 { format!("{fault}; {TITLE}") } else { fault });
            checked.and_then(|()| self.pass(&row, take)).map_err(|fault| at(row.line, &fault))?;
            near_title = near_title.saturating_sub(1);
        }

        if ends_with_totals && self.layout.format.is_none() {
            return Err("the last row looks like totals; remove it, or pass --format csv to submit it too".to_owned());
        }
        Ok(columns)
    }

    /// Reads the first rows, takes the names from them, and returns those that are data.
    fn head(&mut self) -> Result<Vec<Record>, String> {
        let mut rows = Vec::new();
        while rows.len() < header::SAMPLE_ROWS {
            match self.records.read() {
                Ok(Some(row)) => rows.push(row),
                Ok(None) => break,
                Err(fault) if self.records.delimiter.is_none() => return Err(format!("{fault}; {TITLE}")),
                Err(fault) => return Err(fault),
            }
        }
        let Some(first) = rows.first() else { return Ok(rows) };

        // Reject a likely title, unless the user has said where the table begins.
        let Layout { columns, skip_lines, header: given, .. } = self.layout;
        if skip_lines.is_none() && given.is_none() && columns.is_empty() && header::may_have_title(&rows) {
            let remedy = format!("pass --header if it is the header, or {TITLE}");
            return Err(at(first.line, &format!("this row may be a title; {remedy}")));
        }

        // Take the column names from `--columns`, or else from the first row.
        let has_header = self.has_header(first, &rows[1..]).map_err(|fault| at(first.line, &fault))?;
        self.name(if columns.is_empty() { &first.cells } else { columns }).map_err(|fault| at(first.line, &fault))?;
        if has_header {
            self.header = rows.remove(0).cells;
        } else if given.is_none() {
            self.header.clone_from(&self.names);
        }

        // Reject a first data row that looks like a second header, unless `--format` was given.
        if header::begins_with_words(&rows) && self.layout.format.is_none() {
            let remedy = format!("remove it, pass --format csv to submit it too, or {TITLE}");
            return Err(at(rows[0].line, &format!("this row looks like units or column names; {remedy}")));
        }
        Ok(rows)
    }

    /// Returns true if the first row is the header. Without `--header`, it is the header unless `--columns` is given,
    /// and a row that looks like the opposite is an error.
    fn has_header(&self, first: &Record, others: &[Record]) -> Result<bool, String> {
        let columns = &self.layout.columns;
        match self.layout.header {
            Some(false) if columns.is_empty() => Err("--header=false needs --columns".to_owned()),
            Some(given) => Ok(given),
            None if columns.is_empty() => header::value_in(first, others).map_or(Ok(true), |cell| {
                let remedy = "pass --header if this line is the header, or name the columns with --columns";
                Err(format!("`{}` looks like a value, not a column name; {remedy}; {TITLE}", shown(cell)))
            }),
            None => {
                let is_own =
                    |(cell, name): &(&String, &String)| !cell.is_empty() && cell.eq_ignore_ascii_case(name.trim());
                first.cells.iter().zip(columns).find(is_own).map_or(Ok(false), |(cell, _)| {
                    let remedy = "pass --header to skip this line, or --header=false to submit it";
                    Err(format!("`{}` is the name of its column; {remedy}", shown(cell)))
                })
            }
        }
    }

    /// Takes the names of the columns.
    fn name(&mut self, names: &[String]) -> Result<(), String> {
        let names: Vec<_> = names.iter().map(|name| name.trim()).collect();
        let mut seen = BTreeSet::new();
        if let Some(name) = names.iter().find(|name| !(name.is_empty() || seen.insert(**name))) {
            return Err(format!("two columns have the name `{}`; rename one", shown(name)));
        }
        if let Some(absent) = self.layout.json_columns.iter().find(|name| !names.contains(&name.trim())) {
            return Err(format!("--json-columns: {}", unknown("column", absent, &names)));
        }
        // A name may contain a line break. Use LF, so that the handler sees the same name whatever the file's line
        // ends.
        self.names = names.into_iter().map(with_lf).collect();
        Ok(())
    }

    /// Converts a row to JSON and passes it to `take`, together with a version in which all line ends are LF.
    fn pass(&self, row: &Record, take: &mut Take<'_>) -> Result<(), String> {
        let payload = self.object(&row.cells)?;
        let has_cr = row.cells.iter().any(|cell| cell.contains('\r'));
        let unified =
            has_cr.then(|| self.object(&row.cells.iter().map(|cell| with_lf(cell)).collect::<Vec<_>>())).transpose()?;
        take(&Row { line: row.line, payload: &payload, identity: unified.as_ref().unwrap_or(&payload) })
    }

    fn object(&self, cells: &[String]) -> Result<String, String> {
        let named = self.names.iter().zip(cells).filter(|(name, _)| !name.is_empty());
        let members: Result<Vec<_>, String> =
            named.map(|(name, cell)| Ok(format!("{}:{}", json!(name), self.value(name, cell)?))).collect();
        Ok(format!("{{{}}}", members?.join(",")))
    }

    /// Refuses a row that does not fit the header. Spreadsheets add empty columns without a name, which do no harm.
    fn check(&self, cells: &[String]) -> Result<(), String> {
        if cells == self.header {
            return Err("this row repeats the header; remove it".to_owned());
        }
        if let Some(name) = self.names.iter().skip(cells.len()).find(|name| !name.is_empty()) {
            return Err(format!(
                "this row ends before the column `{}`; add a delimiter for each empty cell",
                shown(name)
            ));
        }
        let is_named = |place: usize| self.names.get(place).is_some_and(|name| !name.is_empty());
        match cells.iter().enumerate().find(|(place, cell)| !(cell.is_empty() || is_named(*place))) {
            Some((place, cell)) => Err(format!(
                "the header has no name for cell {}, `{}`; put double quotes around a cell that contains the delimiter",
                place + 1,
                shown(cell)
            )),
            None => Ok(()),
        }
    }

    /// Returns a cell as JSON. No type is guessed, because that would turn the postcode 01234 into a number.
    fn value(&self, name: &str, cell: &str) -> Result<String, String> {
        if !self.layout.is_json(name) {
            return Ok(json!(cell).to_string());
        }

        // A semicolon suggests a locale with a decimal comma, in which 1.250 means 1250.
        if self.records.delimiter == Some(';') && !self.layout.decimal_point && may_be_thousands(cell) {
            let remedy = "remove the thousands separators, or pass --decimal-point if the dot is a decimal point";
            return Err(format!(
                "`{cell}` in the column `{}` may mean {}; {remedy}",
                shown(name),
                cell.replace('.', "")
            ));
        }

        match cell.trim().to_ascii_lowercase().as_str() {
            "" => Ok("null".to_owned()),
            word @ ("true" | "false" | "null") => Ok(word.to_owned()),
            _ => serde_json::from_str::<&RawValue>(cell).map(|json| with_lf(json.get()).replace('\n', " ")).map_err(
                |_| {
                    format!(
                        "`{}` in the column `{}` is not JSON; expected a value such as 1234.5 or true",
                        shown(cell),
                        shown(name)
                    )
                },
            ),
        }
    }
}

/// Returns the usual delimiter that stands outside the quotes of a line, if there is one.
fn delimiter_in(line: &str) -> Result<Option<char>, String> {
    let mut found = DELIMITERS.into_iter().filter(|c| line.split('"').step_by(2).any(|part| part.contains(*c)));
    match (found.next(), found.next()) {
        (Some(one), Some(other)) => {
            Err(format!("both {one:?} and {other:?} could be the delimiter; choose with --delimiter, or {TITLE}"))
        }
        (only, _) => Ok(only),
    }
}

/// Returns true for a number such as 1.250.
fn may_be_thousands(cell: &str) -> bool {
    let Some((whole, rest)) = cell.trim().trim_start_matches('-').split_once('.') else { return false };
    whole.parse().is_ok_and(|whole: u16| (1..1000).contains(&whole)) && rest.len() == 3 && rest.parse::<u16>().is_ok()
}

fn with_lf(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}
