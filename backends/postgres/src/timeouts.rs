//! Bounds the waits for the server.

use std::time::Duration;

/// The bounds of every wait. The defaults stay below a node's lease, so that a commit that hangs is over before
/// another node takes its partitions. A takeover gets four times `lock` and `statement`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// For a connection to be made. 3 s.
    pub connect: Duration,
    /// For a connection of the pool to be free. 5 s.
    pub acquire: Duration,
    /// For a row or table that somebody else has locked; the server ends the
    /// statement then. 2 s.
    pub lock: Duration,
    /// For a statement; the server ends it then. 5 s.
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
    /// For one trip to the server and back.
    pub(crate) fn trip(&self) -> Duration {
        self.statement + self.answer
    }
}
