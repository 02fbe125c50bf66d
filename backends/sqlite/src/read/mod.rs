//! Implements the reads, on the pool of reading connections.
//!
//! Each read is one statement, so it sees one snapshot. A long read would keep the write-ahead log from restarting, so
//! that it would keep growing. Each read therefore returns at most a page.

mod inbox;
mod lists;
mod load;
#[cfg(test)]
mod plans;
mod ready;
mod scans;
