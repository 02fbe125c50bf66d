//! Implements the reads of the PostgreSQL store.
//!
//! Each read is one statement, so it sees one snapshot. It returns at most one short page.

mod inbox;
mod joint;
mod lists;
mod load;
mod ready;
mod scans;

pub(crate) use ready::group_text;
