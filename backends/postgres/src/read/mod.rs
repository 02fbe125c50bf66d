//! Reads: short pages, one statement each and therefore one snapshot.

mod inbox;
mod joint;
mod lists;
mod load;
mod ready;
mod scans;

pub(crate) use ready::group_text;
