//! Counts a SQL store's statements, round trips and rows, so that benchmarks and tests can check what an operation costs.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Counters of the store's activity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// SQL statements, with `BEGIN` and `COMMIT`. SQLite counts only those of its writing connection.
    pub statements: u64,
    /// Reading calls.
    pub reads: u64,
    /// Trips to the server or to SQLite's thread, with those that prepare a statement.
    pub round_trips: u64,
    /// Batches committed.
    pub commits: u64,
    /// Rows that those batches inserted, updated or deleted, including claims that were first stored together in one
    /// row and later written to their own rows. The rows that count each committer's commits are left out.
    pub rows_written: u64,
    /// Bytes of the values bound. SQLite counts a number as eight.
    pub bytes_bound: u64,
    /// Connections made to a server.
    pub connects: u64,
}

/// The live counters behind [`Stats`], whose fields have the same meanings.
#[derive(Debug, Default)]
#[expect(missing_docs, reason = "`Stats` describes the fields")]
pub struct Counters {
    pub statements: AtomicU64,
    pub reads: AtomicU64,
    pub round_trips: AtomicU64,
    pub commits: AtomicU64,
    pub rows_written: AtomicU64,
    pub bytes_bound: AtomicU64,
    pub connects: AtomicU64,
    /// SQLite's writes that waited in vain for another program's lock.
    pub lock_timeouts: AtomicU64,
}

impl Counters {
    /// Adds to one of the counters.
    pub fn add(counter: &AtomicU64, count: u64) {
        counter.fetch_add(count, Relaxed);
    }

    /// Returns their current values.
    pub fn read(&self) -> Stats {
        Stats {
            statements: self.statements.load(Relaxed),
            reads: self.reads.load(Relaxed),
            round_trips: self.round_trips.load(Relaxed),
            commits: self.commits.load(Relaxed),
            rows_written: self.rows_written.load(Relaxed),
            bytes_bound: self.bytes_bound.load(Relaxed),
            connects: self.connects.load(Relaxed),
        }
    }
}
