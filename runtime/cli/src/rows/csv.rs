//! Turns the rows of a table into JSON objects, with the names of its header.

use super::cells::{Record, split};
use super::lines::Lines;
use super::numbers::Point;
use super::{Layout, Remarks, Row, Take, at, header, pass};
use leasehold_input::{shown, unknown};
use serde_json::json;
use serde_json::value::RawValue;
use std::collections::BTreeSet;

const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];

/// The labels that spreadsheets give to a row of totals.
const TOTALS: [&str; 4] = ["total", "totals", "grand total", "sum"];

const TITLE: &str = "use --skip-lines N to skip a title above the header";

/// A table that is being read.
pub(super) struct Csv<'a> {
    layout: &'a Layout,
    lines: Lines<'a>,
    /// The line that has shown the format, until it is split.
    first_line: Option<String>,
    /// All candidates until a row has chosen one. A single column keeps all, so a title cannot pass for it.
    delimiters: Vec<char>,
    /// Empty until the first rows are judged.
    names: Vec<String>,
    /// The cells that no row of data may repeat.
    header: Vec<String>,
    point: Point,
}

impl<'a> Csv<'a> {
    pub fn new(layout: &'a Layout, first_line: String, lines: Lines<'a>) -> Self {
        // Excel's way to name the delimiter.
        let named = first_line.trim_matches('"').strip_prefix("sep=").and_then(|rest| rest.parse::<char>().ok());
        let delimiters = layout.delimiter.or(named).map_or(DELIMITERS.to_vec(), |given| vec![given]);
        let first_line = named.is_none().then_some(first_line);
        Self { layout, lines, first_line, delimiters, names: Vec::new(), header: Vec::new(), point: Point::Unknown }
    }

    /// Passes each row below the header to `take`.
    pub fn read(mut self, take: &mut Take<'_>) -> Result<Remarks, String> {
        let mut warnings = Vec::new();
        let mut head = self.head(&mut warnings)?.into_iter();
        // Lines of a title pass for a single column until the real header comes.
        let mut near_title = if self.names.len() == 1 { header::SAMPLE_ROWS } else { 1 };
        let mut ends_with_totals = false;
        while let Some(row) = head.next().map_or_else(|| self.next(), |row| Ok(Some(row)))? {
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
        // Spreadsheets write semicolons where the comma is the decimal mark.
        if let Point::Doubtful(fault) = self.point
            && self.delimiters == [';']
            && !self.layout.decimal_point
        {
            return Err(fault);
        }
        self.names.retain(|name| !name.is_empty());
        Ok(Remarks { columns: self.names, warnings })
    }

    /// Returns the next row that is not empty.
    fn next(&mut self) -> Result<Option<Record>, String> {
        let above = self.lines.number;
        loop {
            let text = self.first_line.take().map_or_else(|| self.lines.read_filled(), |line| Ok(Some(line)));
            let line = self.lines.number;
            let Some(text) = text.map_err(|fault| at(line, &fault))? else { return Ok(None) };
            let (cells, delimiters) =
                split(text, &self.delimiters, &mut self.lines).map_err(|fault| at(line, &fault))?;
            if cells.iter().any(|cell| !cell.is_empty()) {
                return Ok(Some(Record { line, cells, delimiters, follows_gap: line > above + 1 }));
            }
        }
    }

    /// Reads the first rows, takes the delimiter and the names from them, and returns those that are data.
    fn head(&mut self, warnings: &mut Vec<String>) -> Result<Vec<Record>, String> {
        let mut rows = Vec::new();
        while rows.len() < header::SAMPLE_ROWS
            && let Some(row) = self.next()?
        {
            if row.delimiters.len() == 1 && (rows.is_empty() || row.filled().count() > 1) {
                self.delimiters.clone_from(&row.delimiters);
            }
            rows.push(row);
        }

        let Layout { columns, skip_lines, header: given, .. } = self.layout;
        let may_have_title = skip_lines.is_none() && given.unwrap_or(columns.is_empty());
        let title = if may_have_title { header::title(&rows) } else { 0 };
        for row in rows.drain(..title) {
            let text = shown(row.filled().next().unwrap_or_default());
            warnings.push(at(row.line, &format!("`{text}` was skipped as a title; pass --skip-lines 0 to keep it")));
        }

        let [first, others @ ..] = &rows[..] else { return Ok(rows) };
        let has_header = self.has_header(first, others).map_err(|fault| at(first.line, &fault))?;
        self.name(if columns.is_empty() { &first.cells } else { columns }).map_err(|fault| at(first.line, &fault))?;
        if has_header {
            self.header.clone_from(&first.cells);
        } else if given.is_none() {
            self.header.clone_from(&self.names);
        }

        if may_have_title && given.is_none() && header::stands_apart(&rows) {
            return Err(at(
                first.line,
                &format!("this row may be a title; pass --header if it is the header, or {TITLE}"),
            ));
        }
        rows.drain(..usize::from(has_header));
        if header::begins_with_words(&rows) && self.layout.format.is_none() {
            let remedy = format!("remove it, pass --format csv to submit it too, or {TITLE}");
            return Err(at(rows[0].line, &format!("this row looks like units or column names; {remedy}")));
        }
        Ok(rows)
    }

    /// Returns true if the first row is the header. Refuses one that contradicts the default.
    fn has_header(&self, first: &Record, others: &[Record]) -> Result<bool, String> {
        if let [one, other, ..] = first.delimiters[..] {
            return Err(format!(
                "both {one:?} and {other:?} could be the delimiter; choose with --delimiter, or {TITLE}"
            ));
        }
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
        // A handler looks a name up, so that must not depend on the file's line ends.
        self.names = names.into_iter().map(with_lf).collect();
        Ok(())
    }

    fn pass(&mut self, row: &Record, take: &mut Take<'_>) -> Result<(), String> {
        for (name, cell) in self.names.iter().zip(&row.cells).filter(|(name, _)| self.layout.is_json(name)) {
            self.point.see(row.line, name, cell);
        }
        let payload = self.object(&row.cells)?;
        let has_cr = row.cells.iter().any(|cell| cell.contains('\r'));
        let unified =
            has_cr.then(|| self.object(&row.cells.iter().map(|cell| with_lf(cell)).collect::<Vec<_>>())).transpose()?;
        pass(&Row { line: row.line, payload: &payload, identity: unified.as_ref().unwrap_or(&payload) }, take)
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

fn with_lf(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}
