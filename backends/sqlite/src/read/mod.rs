//! Implements the reads, on the pool of reading connections.
//!
//! Each read is one statement, so it sees one snapshot. A long read would keep the log from restarting, so each returns
//! at most a page.

mod inbox;
mod lists;
mod load;
#[cfg(test)]
mod plans;
mod ready;
mod scans;
