//! Notices a table whose first row is no header, or whose second row is no data.
//!
//! These tests only lead to refusals. They never change which rows are read.

use super::records::Record;

/// The rows that are read before the first is judged.
pub(super) const SAMPLE_ROWS: usize = 10;

/// Returns true if an empty row follows the first row, or a few rows with one phrase each.
pub(super) fn may_have_title(rows: &[Record]) -> bool {
    let Some(gap) = (1..rows.len()).find(|place| rows[*place].follows_gap) else { return false };
    // Some programs write an empty row after each row.
    let is_repeated = rows.get(gap + 1).is_some_and(|row| row.follows_gap);
    let is_phrase = |row: &Record| row.filled().count() == 1 && row.filled().all(|cell| cell.contains(' '));
    !is_repeated && (gap == 1 || rows[..gap].iter().all(is_phrase))
}

/// Returns true if the first of some rows has only words, also in a column where the others have values.
pub(super) fn begins_with_words(rows: &[Record]) -> bool {
    let [first, others @ ..] = rows else { return false };
    let is_missing = |cell: &str| ["", "na", "n/a", "null", "none"].iter().any(|word| word.eq_ignore_ascii_case(cell));
    !first.filled().any(|cell| is_value(cell) || cell.parse::<f64>().is_ok())
        && first.cells.iter().enumerate().any(|(place, cell)| !is_missing(cell) && has_values(others, place))
}

/// Returns true if a column has filled cells, and at least half of them are values.
fn has_values(rows: &[Record], place: usize) -> bool {
    let cells = rows.iter().filter_map(|row| row.cells.get(place)).filter(|cell| !cell.is_empty());
    let values = cells.clone().filter(|cell| is_value(cell)).count();
    values > 0 && values * 2 >= cells.count()
}

/// Recognises numbers, dates and addresses.
pub(super) fn is_value(cell: &str) -> bool {
    let is_number = cell.contains(|c: char| c.is_ascii_digit()) && !cell.contains(char::is_alphabetic);
    is_number || cell.contains("://") || cell.split_once('@').is_some_and(|(_, host)| host.contains('.'))
}
