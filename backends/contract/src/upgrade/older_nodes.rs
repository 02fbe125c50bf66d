//! Waits for nodes of older versions to stop, because they block an upgrade of the store.
//!
//! An older node would not understand the data of the new format. A node counts as stopped once its own lease, which
//! its heartbeats renew, has expired.

use crate::{Backend, Clock, NodeRow, StoreResult, StretchedLeases};
use leasehold_core::ids::NodeId;
use std::time::Duration;

/// The pause between two checks for older nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The default node lease of older programs.
const OLDER_LEASE: Duration = Duration::from_secs(15);

/// The older nodes as of the last check.
#[derive(Default)]
pub(super) struct OlderNodes {
    /// The nodes that have stopped, but are not yet marked as dead in the store.
    pub gone: Vec<NodeRow>,
    /// The live nodes for which a warning has been logged.
    warned: Vec<NodeId>,
    /// Detects stopped nodes whose lease seems to last only because the store's clock has jumped back.
    stretched_leases: StretchedLeases,
}

impl OlderNodes {
    /// Records which nodes are gone, and sleeps for one interval if any is still alive.
    pub async fn wait(&mut self, nodes: Vec<NodeRow>, store: &dyn Backend, clock: &dyn Clock) -> StoreResult<()> {
        let now = store.now().await?;
        let silent = self.stretched_leases.dead(&nodes, now, clock.monotonic(), OLDER_LEASE);
        // Having an exclusive store open, such as a SQLite file, proves that no other node runs.
        let is_gone = |row: &NodeRow| store.exclusive() || row.expires_at <= now || silent.contains(&row.node);
        let living: Vec<NodeRow>;
        (self.gone, living) = nodes.into_iter().partition(is_gone);

        for row in living.iter().filter(|row| !self.warned.contains(&row.node)) {
            tracing::warn!(
                node = %row.node,
                "the store upgrade is waiting for a node that runs an older version; stop that node"
            );
        }
        self.warned = living.iter().map(|row| row.node).collect();

        if !living.is_empty() {
            clock.sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
