//! Formats text tables.

use std::fmt;
use unicode_width::UnicodeWidthStr;

/// Rows under headings, each column as wide as it must be.
#[derive(Clone, Debug, Default)]
pub struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    /// Returns true if it has a row below its headings.
    pub(crate) const fn has_rows(&self) -> bool {
        self.rows.len() > 1
    }

    /// A table with headings.
    pub fn new<'a>(headings: impl IntoIterator<Item = &'a str>) -> Self {
        Self { rows: vec![headings.into_iter().map(str::to_owned).collect()] }
    }

    /// A table of names and values, without headings.
    pub fn of_pairs() -> Self {
        Self::default()
    }

    /// Appends a row. Control characters are shown, not sent.
    pub fn row<'a>(&mut self, cells: impl IntoIterator<Item = &'a str>) {
        self.rows.push(cells.into_iter().map(printable).collect());
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = self.rows.iter().map(Vec::len).max().unwrap_or(0);
        let cell = |row: &Vec<String>, column: usize| row.get(column).map_or(0, |cell| cell.width());
        let widths: Vec<usize> =
            (0..columns).map(|column| self.rows.iter().map(|row| cell(row, column)).max().unwrap_or(0)).collect();
        for (number, row) in self.rows.iter().enumerate() {
            let padded = |(text, width): (&String, &usize)| format!("{text}{}", " ".repeat(width - text.width()));
            let cells: Vec<String> = row.iter().zip(&widths).map(padded).collect();
            if number > 0 {
                writeln!(f)?;
            }
            f.write_str(cells.join("  ").trim_end())?;
        }
        Ok(())
    }
}

/// Returns true for a character that a terminal would obey. The ranges break a line or reverse the text after them.
pub(crate) fn is_terminal_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// A text from outside with nothing in it that a terminal would obey.
pub fn printable(text: &str) -> String {
    text.chars().fold(String::with_capacity(text.len()), |mut shown, c| {
        if is_terminal_control(c) {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
        shown
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_and_lines_end_where_their_text_does() {
        let mut table = Table::new(["ID", "STATE"]);
        table.row(["long id", "waiting"]);
        table.row(["ü", ""]);
        assert_eq!(table.to_string(), "ID       STATE\nlong id  waiting\nü");
    }

    #[test]
    fn a_wide_character_takes_two_columns_and_an_accent_none() {
        let mut table = Table::new(["LANE", "N"]);
        table.row(["注文票", "1"]);
        table.row(["e\u{301}", "2"]);
        assert_eq!(table.to_string(), "LANE    N\n注文票  1\ne\u{301}       2");
    }
}
