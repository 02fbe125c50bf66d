//! Reads: short pages on connections of their own.
//!
//! Every read is one statement and therefore one snapshot. A long read would
//! keep the log from being emptied, so nothing returns more than a page.

mod inbox;
mod lists;
mod load;
#[cfg(test)]
mod plans;
mod ready;
mod scans;
