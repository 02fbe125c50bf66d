//! Bounds the waits for the server.

use std::time::Duration;

/// The timeouts for all calls. The defaults are shorter than a node's lease, so a commit that hangs ends before another
/// node takes its partitions. A takeover gets four times `lock` and `statement`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// The time to open a connection. Defaults to 3 s.
    pub connect: Duration,
    /// The time to wait for a free connection of a pool. Defaults to 5 s.
    pub acquire: Duration,
    /// The server's `lock_timeout`. Defaults to 2 s.
    pub lock: Duration,
    /// The server's `statement_timeout`. Defaults to 5 s.
    pub statement: Duration,
    /// Extra time beyond `statement` to wait for an answer before dropping the connection. Defaults to 2 s.
    pub answer: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(3),
            acquire: Duration::from_secs(5),
            lock: Duration::from_secs(2),
            statement: Duration::from_secs(5),
            answer: Duration::from_secs(2),
        }
    }
}

impl Timeouts {
    /// Returns the timeout for one round trip.
    pub(crate) fn trip(&self) -> Duration {
        self.statement + self.answer
    }
}
