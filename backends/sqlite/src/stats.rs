//! Counts the store's statements, round trips and rows, so that benchmarks and tests can check what an operation costs.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Counters of the writing connection, and the number of reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// SQL statements, with `BEGIN` and `COMMIT`.
    pub statements: u64,
    /// Statements of the reading connections.
    pub reads: u64,
    /// Trips to the connection's thread; one carries several statements.
    pub round_trips: u64,
    /// Batches committed.
    pub commits: u64,
    /// Rows those batches wrote or deleted.
    pub rows_written: u64,
    /// Bytes of the values bound, a number counting as eight.
    pub bytes_bound: u64,
}

/// The live counters behind [`Stats`], whose fields have the same meanings.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) statements: AtomicU64,
    pub(crate) reads: AtomicU64,
    /// Writes that waited in vain for another program's lock.
    pub(crate) lock_timeouts: AtomicU64,
    pub(crate) round_trips: AtomicU64,
    pub(crate) commits: AtomicU64,
    pub(crate) rows_written: AtomicU64,
    pub(crate) bytes_bound: AtomicU64,
}

impl Counters {
    pub(crate) fn add(counter: &AtomicU64, count: u64) {
        counter.fetch_add(count, Relaxed);
    }

    pub(crate) fn read(&self) -> Stats {
        Stats {
            statements: self.statements.load(Relaxed),
            reads: self.reads.load(Relaxed),
            round_trips: self.round_trips.load(Relaxed),
            commits: self.commits.load(Relaxed),
            rows_written: self.rows_written.load(Relaxed),
            bytes_bound: self.bytes_bound.load(Relaxed),
        }
    }
}
