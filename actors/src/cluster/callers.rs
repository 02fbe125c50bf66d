//! Accepts requests only from nodes in the roster, which is the list of registered nodes in this node's own store.
//!
//! A copy of a store has the same id, secret and node info, so a node that runs on the copy can authenticate here. But
//! that node is registered only in the copy. A node registers before it sends a request, and the id of a dead node is
//! never reused. So one read of the roster that starts after a caller's first request gives a final result.
//!
//! `rebalancer.rs` does those reads, and caches the result in the [`Directory`](super::directory::Directory).

use super::Cluster;
use leasehold_core::ids::NodeId;
use std::sync::atomic::Ordering;

/// The error text for a rejected caller. Other nodes compare it, so it is part of the protocol and must not change.
pub(super) const NOT_A_MEMBER: &str =
    "its store does not list the calling node; that node runs on a copy of the store, or its lease has lapsed";

/// The maximum number of rejected callers to remember.
const REFUSED_MAX: usize = 1024;

impl Cluster {
    /// Returns the sequence number for a roster read that is about to start.
    pub(super) fn begin_roster(&self) -> u64 {
        self.rosters_begun.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Wakes the callers that wait for the given roster read. Call this after updating the directory.
    pub(super) fn finish_roster(&self, number: u64) {
        self.rosters_done.store(number, Ordering::SeqCst);
        self.roster_read.notify_waiters();
    }

    /// Returns true if the last roster lists the node.
    pub(crate) fn lists(&self, node: NodeId) -> bool {
        self.directory().members.contains_key(&node)
    }

    /// Returns true for a member. An unknown caller waits for a new roster, because it may just have joined.
    pub(super) async fn admits(&self, caller: NodeId) -> bool {
        if self.directory().refused.contains(&caller) {
            return false;
        }
        let begun = self.rosters_begun.load(Ordering::SeqCst);

        // Request a new read. One that is already in flight may have started before the caller registered.
        self.refresh_roster();
        loop {
            let read = self.roster_read.notified();
            if self.lists(caller) {
                return true;
            }
            if self.rosters_done.load(Ordering::SeqCst) > begun {
                break;
            }
            read.await;
        }

        // The read may have finished between the two checks above, so check again under the lock.
        let mut directory = self.directory();
        if directory.members.contains_key(&caller) {
            return true;
        }

        let refused = &mut directory.refused;
        if refused.len() == REFUSED_MAX {
            refused.pop_first();
        }
        if refused.insert(caller) {
            tracing::warn!(
                node = %caller,
                "rejected a call from a node that this store does not list; that node uses a copy of the store, or \
                 its lease has expired"
            );
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::ClusterOptions;
    use crate::cluster::directory::Directory;
    use futures::FutureExt;
    use leasehold_backend::ManualClock;
    use leasehold_core::time::TimestampMs;
    use leasehold_link::Pipes;
    use std::pin::pin;
    use std::sync::Arc;
    use uuid::Uuid;

    #[test]
    fn a_caller_that_waits_while_the_node_registers_again_is_answered_after_the_next_roster() {
        let network = Pipes::new(Arc::new(ManualClock::new(TimestampMs(0)))).at("here");
        let cluster = Cluster::new(ClusterOptions::new(network, "here"), Uuid::nil());
        cluster.finish_roster(cluster.begin_roster());
        let mut admits = pin!(cluster.admits(NodeId::from_uuid(Uuid::nil())));
        assert_eq!(admits.as_mut().now_or_never(), None);

        *cluster.directory() = Directory::default();
        cluster.finish_roster(cluster.begin_roster());
        assert_eq!(admits.now_or_never(), Some(false));
    }
}
