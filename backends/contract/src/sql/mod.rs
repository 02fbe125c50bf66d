//! The parts that the SQL stores share. Statements and their parameters belong to each store.

mod column;
pub mod parse;
mod recorder;
pub mod rows;
mod stats;

pub use column::{Cells, Column, corrupt};
pub use recorder::Recorder;
pub use stats::{Counters, Stats};

/// Returns the `LIMIT` of a page.
pub fn page(limit: usize) -> i64 {
    limit.min(crate::PAGE_MAX) as i64
}
