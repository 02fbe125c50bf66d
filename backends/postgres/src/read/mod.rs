//! Implements the reads. Each is one statement, so it sees one snapshot, and returns a short page.

mod inbox;
mod joint;
mod lists;
mod load;
mod ready;
mod scans;

pub(crate) use ready::group_text;
