//! Heuristics for `csv.rs` that detect a title above the header, a missing header, or a row of units below the header.
//!
//! A match only makes the command fail with a hint. It never changes which rows are read. Here a *value* is a cell that
//! looks like data, such as a number, a date, a URL or an email address. `place` is a row or column index.

use super::records::Record;

/// The number of rows at the start of a file that these heuristics examine.
pub(super) const SAMPLE_ROWS: usize = 10;

/// Returns true if the file seems to start with a title: an empty row comes after the first row, or after several rows
/// that each have just one cell of several words.
pub(super) fn may_have_title(rows: &[Record]) -> bool {
    let Some(gap) = (1..rows.len()).find(|place| rows[*place].follows_gap) else { return false };
    // Some programs write an empty row after every row, and then the gap does not indicate a title.
    let is_repeated = rows.get(gap + 1).is_some_and(|row| row.follows_gap);
    let is_phrase = |row: &Record| row.filled().count() == 1 && row.filled().all(|cell| cell.contains(' '));
    !is_repeated && (gap == 1 || rows[..gap].iter().all(is_phrase))
}

/// Returns a cell which suggests that the first row is data: a value, or a cell that resembles those below it.
pub(super) fn value_in<'a>(first: &'a Record, others: &[Record]) -> Option<&'a str> {
    first.filled().find(|cell| is_value(cell)).or_else(|| {
        // A plain word above a column of values shows that the row is a header after all.
        if names_values(first, others, &|cell| !has_digit(cell) && !is_path(cell)) {
            return None;
        }
        let mut cells = first.cells.iter().map(String::as_str).enumerate();
        cells.find(|(place, name)| mostly(others, *place, &|cell| is_alike(name, cell))).map(|(_, name)| name)
    })
}

/// Returns true if the first of some rows has only words, also in a column where the others have values.
pub(super) fn begins_with_words(rows: &[Record]) -> bool {
    let [first, others @ ..] = rows else { return false };
    let is_missing = |cell: &str| ["na", "n/a", "null", "none"].iter().any(|word| word.eq_ignore_ascii_case(cell));
    !first.filled().any(|cell| is_value(cell) || cell.parse::<f64>().is_ok())
        && names_values(first, others, &|cell| !is_missing(cell))
}

/// Returns true if a cell of the first row passes `is_name`, and has values below it.
fn names_values(first: &Record, others: &[Record], is_name: &dyn Fn(&str) -> bool) -> bool {
    let mut cells = first.cells.iter().enumerate();
    cells.any(|(place, cell)| !cell.is_empty() && is_name(cell) && mostly(others, place, &is_value))
}

/// Returns true if a column has filled cells, and at least half of them pass `test`.
fn mostly(rows: &[Record], place: usize, test: &dyn Fn(&str) -> bool) -> bool {
    let cells = rows.iter().filter_map(|row| row.cells.get(place)).filter(|cell| !cell.is_empty());
    let passing = cells.clone().filter(|cell| test(cell)).count();
    passing > 0 && passing * 2 >= cells.count()
}

fn has_digit(cell: &str) -> bool {
    cell.contains(|c: char| c.is_ascii_digit())
}

fn is_number(cell: &str) -> bool {
    has_digit(cell) && !cell.contains(char::is_alphabetic)
}

/// Recognises numbers, dates and addresses.
fn is_value(cell: &str) -> bool {
    is_number(cell) || cell.contains("://") || cell.split_once('@').is_some_and(|(_, host)| host.contains('.'))
}

/// Recognises a path, and leaves dates and names such as `km/h` or `City/State/Zip` alone.
fn is_path(cell: &str) -> bool {
    let Some((folder, file)) = cell.rsplit_once(['/', '\\']) else { return false };
    let is_nested = folder.contains(['/', '\\']) && !cell.contains(|c: char| c == ' ' || c.is_uppercase());
    let is_rooted = cell.starts_with(['/', '\\', '.', '~']) || cell.contains(":\\");
    !is_number(cell) && (is_rooted || is_nested || extension(file).is_some())
}

fn extension(cell: &str) -> Option<&str> {
    cell.rsplit_once('.').map(|(_, end)| end).filter(|end| !end.is_empty() && end.chars().all(char::is_alphanumeric))
}

/// Returns true for two paths, files, digests or serial numbers of one form.
fn is_alike(one: &str, other: &str) -> bool {
    let both = |test: &dyn Fn(&str) -> bool| test(one) && test(other);
    let same = |part: &dyn Fn(&str) -> Option<String>| part(one).is_some_and(|found| part(other) == Some(found));
    both(&is_path)
        || both(&|cell| cell.len() >= 7 && cell.chars().all(|c| c.is_ascii_hexdigit()))
        || same(&|cell| extension(cell).map(str::to_owned))
        || same(&|cell| cell.split_once(['/', '\\']).map(|(folder, _)| folder.to_owned()))
        || same(&|cell| has_digit(cell).then(|| cell.replace(|c: char| c.is_ascii_digit(), "")))
        || same(&form)
}

/// Returns the pattern of an id, such as `aa-000` for `AB-123`. An id needs three digits, which excludes column names
/// such as `line1`.
///
/// In a long id, such as a UUID, letters and digits are mixed at random, so both become `a`.
fn form(cell: &str) -> Option<String> {
    let is_id = cell.bytes().filter(u8::is_ascii_digit).count() >= 3 && !cell.contains(' ') && !is_number(cell);
    let class = |c: char| match c {
        '0'..='9' if cell.len() < 12 => '0',
        _ if c.is_alphanumeric() => 'a',
        other => other,
    };
    is_id.then(|| cell.chars().map(class).collect())
}
