//! Notices numbers such as 1.250 in a table whose point may separate thousands.

use super::at;
use leasehold_input::shown;

/// The meaning of the point, as far as the numbers have shown it.
pub(super) enum Point {
    Unknown,
    /// The refusal of the first number that has two meanings. It holds unless another number settles the doubt.
    Doubtful(String),
    Decimal,
}

impl Point {
    /// Takes note of a cell that holds JSON.
    pub fn see(&mut self, line: u64, column: &str, cell: &str) {
        let number = cell.trim();
        let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let parts = number.trim_start_matches('-').split_once('.');
        let Some((whole, rest)) = parts.filter(|(whole, rest)| is_digits(whole) && is_digits(rest)) else { return };
        if whole == "0" || whole.len() > 3 || rest.len() != 3 {
            *self = Self::Decimal;
        } else if matches!(self, Self::Unknown) {
            let (column, other) = (shown(column), number.replace('.', ""));
            let remedy = "remove the thousands separators, or pass --decimal-point if the dot is a decimal point";
            *self =
                Self::Doubtful(at(line, &format!("`{number}` in the column `{column}` may mean {other}; {remedy}")));
        }
    }
}
