//! Detects that a server was restarted or replaced.
//!
//! A restarted or replaced server may have lost commits: its file was incomplete, a backup was restored, or a replica
//! had not received everything. The node must then discard what it has cached. A *run* is one lifetime of a server's
//! process. Each new connection reads the run's id, and compares it with the last one at that address.
//!
//! Connections belong to a *generation*. A new one begins when a server may have changed, so that no read goes to a
//! former primary over an old connection.

use crate::values::field;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// One lifetime of a server's process.
#[derive(Clone, Debug)]
pub(crate) struct Run {
    id: String,
    /// The replication id of a server that was promoted.
    ///
    /// Any other server's replication id says nothing about a failover, because it also changes when the first replica
    /// attaches.
    promotion: Option<String>,
}

impl Run {
    /// Reads the sections `server` and `replication` of `INFO`.
    pub(crate) fn read(server: &str, replication: &str) -> Option<Self> {
        // `master_replid2` is all zeros until a server is promoted.
        let was_promoted = field(replication, "master_replid2").is_some_and(|id| id.bytes().any(|digit| digit != b'0'));
        let promotion = field(replication, "master_replid").filter(|_| was_promoted).map(str::to_owned);
        Some(Self { id: field(server, "run_id")?.to_owned(), promotion })
    }

    /// Returns true if this is the same process as `before`, and it has not been promoted since.
    fn continues(&self, before: &Self) -> bool {
        self.id == before.id && (self.promotion.is_none() || self.promotion == before.promotion)
    }
}

/// The latest run at each address, and whether any has changed.
#[derive(Debug, Default)]
pub(crate) struct Runs {
    /// The latest run that was seen at each address.
    met: Mutex<HashMap<String, Run>>,
    changed: AtomicBool,
    generation: AtomicU64,
}

impl Runs {
    /// Notes which run answers at an address.
    pub(crate) fn meet(&self, address: &str, run: Run) {
        let mut met = self.met.lock();
        if met.get(address).is_some_and(|before| !run.continues(before)) {
            tracing::warn!(
                address,
                "the store's server has restarted or failed over; the node will reconnect, but recent commits may be \
                 lost"
            );
            self.changed.store(true, Relaxed);
            self.retire_connections();
        }
        met.insert(address.to_owned(), run);
    }

    /// Returns true once a connection has succeeded.
    pub(crate) fn any_met(&self) -> bool {
        !self.met.lock().is_empty()
    }

    /// Records that another server has taken over a primary's slots.
    pub(crate) fn replaced(&self) {
        tracing::warn!("the store has failed over to another server; commits that had not been replicated may be lost");
        self.changed.store(true, Relaxed);
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Relaxed)
    }

    /// Makes every link connect again before its next call.
    pub(crate) fn retire_connections(&self) {
        self.generation.fetch_add(1, Relaxed);
    }

    /// Returns true if a server was restarted or replaced since [`Self::begin`].
    pub(crate) fn have_changed(&self) -> bool {
        self.changed.load(Relaxed)
    }

    /// Forgets earlier changes, for a new node that has read nothing yet.
    pub(crate) fn begin(&self) {
        self.changed.store(false, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(id: &str) -> Run {
        Run { id: id.to_owned(), promotion: None }
    }

    #[test]
    fn a_promotion_is_a_change_and_a_first_replica_is_none() {
        let runs = Runs::default();
        for (id, former, changed) in [("a", "00", false), ("b", "00", false), ("c", "b", true), ("c", "b", false)] {
            runs.begin();
            runs.meet("a:1", Run::read("run_id:x", &format!("master_replid:{id}\nmaster_replid2:{former}")).unwrap());
            assert_eq!(runs.have_changed(), changed, "{id}");
        }
    }

    #[test]
    fn a_new_run_at_a_known_address_is_a_change_until_everything_is_read_afresh() {
        let runs = Runs::default();
        runs.meet("a:1", run("x"));
        runs.meet("b:1", run("y"));
        runs.meet("a:1", run("x"));
        assert!(!runs.have_changed());
        runs.meet("a:1", run("z"));
        assert!(runs.have_changed());
        runs.begin();
        runs.meet("a:1", run("z"));
        assert!(!runs.have_changed());
        runs.replaced();
        assert!(runs.have_changed());
    }
}
