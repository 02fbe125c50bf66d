//! Builds and caches the SQL of multi-row statements.
//!
//! Each multi-row statement exists in only a few sizes, so that prepared statements are reused. The row count
//! is rounded up to the next size. Surplus rows are bound to `NULL`, and the statement skips them.

use std::collections::HashMap;
use std::sync::Arc;

/// The most rows one statement takes. Seventeen columns of them stay well
/// below SQLite's limit of 32,766 values.
pub(crate) const ROWS_MAX: usize = 128;

/// A statement for a set of rows: `head`, the rows, `tail`.
#[derive(Debug)]
pub(crate) struct Shape {
    /// Its name, unique in this crate.
    pub(crate) name: &'static str,
    /// The SQL before the rows.
    pub(crate) head: &'static str,
    /// Number of values per row.
    pub(crate) columns: usize,
    /// The SQL after the rows.
    pub(crate) tail: &'static str,
}

/// Rounds a row count up to the next standard size. Counts up to 16 are exact.
pub(crate) fn size_for(rows: usize) -> usize {
    match rows {
        0..=16 => rows.max(1),
        17..=64 => rows.next_multiple_of(8),
        _ => rows.next_multiple_of(16).min(ROWS_MAX),
    }
}

impl Shape {
    /// Builds the SQL for exactly this many rows, followed by `suffix`.
    pub(crate) fn text(&self, rows: usize, suffix: &str) -> Arc<str> {
        let row = format!("({})", vec!["?"; self.columns].join(","));
        let mut text = String::with_capacity(self.head.len() + self.tail.len() + rows * (row.len() + 1) + suffix.len());
        text.push_str(self.head);
        for index in 0..rows {
            if index > 0 {
                text.push(',');
            }
            text.push_str(&row);
        }
        text.push_str(self.tail);
        text.push_str(suffix);
        text.into()
    }
}

/// The cached texts, by shape, size and suffix.
#[derive(Debug, Default)]
pub(crate) struct Texts(HashMap<(&'static str, usize, &'static str), Arc<str>>);

impl Texts {
    /// Returns the cached SQL of a shape for this many rows, followed by `suffix`.
    pub(crate) fn get(&mut self, shape: &Shape, rows: usize, suffix: &'static str) -> Arc<str> {
        let text = self.0.entry((shape.name, rows, suffix)).or_insert_with(|| shape.text(rows, suffix));
        Arc::clone(text)
    }
}
