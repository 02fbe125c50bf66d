//! Detects that the server was restarted or restored, after which cached records must not be trusted.
//!
//! After a restart, the server may be a restored backup, or a standby that had not received every commit. Commits can
//! also vanish without a restart, as when tables are restored from a dump. A committer notices that when its row in
//! `heads` has an unexpected commit count. In both cases the next heartbeat ends the node's own lease, so that the node
//! reloads everything.
//!
//! The start time stays the same when the server recovers from the crash of one of its processes. That recovery
//! replays the server's own log, so it keeps every commit that waited for the disk.

use leasehold_core::ids::NodeId;
use parking_lot::Mutex;

/// Observations of the server since the node registered.
#[derive(Debug, Default)]
pub(crate) struct RestartDetector(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// When the server was started.
    started: Option<i64>,
    /// The node whose commit found an unexpected commit count in `heads`.
    lost_by: Option<NodeId>,
}

impl RestartDetector {
    /// Starts over for a new node, which has read nothing yet. `started` is the server's start time.
    pub(crate) fn begin(&self, started: Option<i64>) {
        *self.0.lock() = Known { started, lost_by: None };
    }

    /// Records that a commit of this node found an unexpected commit count in `heads`.
    pub(crate) fn lost_by(&self, node: NodeId) {
        self.0.lock().lost_by = Some(node);
    }

    /// Returns true if the server may have lost data that the node has read.
    pub(crate) fn is_lost(&self, node: NodeId, started: i64) -> bool {
        let known = self.0.lock();
        known.started.is_some_and(|before| before != started) || known.lost_by == Some(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    #[test]
    fn another_start_or_another_head_is_a_loss_until_everything_is_read_afresh() {
        let one = NodeId::from_uuid(Uuid::from_u128(1));
        let other = NodeId::from_uuid(Uuid::from_u128(2));
        let detector = RestartDetector::default();
        assert!(!detector.is_lost(one, 5));
        detector.begin(Some(5));
        assert!(!detector.is_lost(one, 5));
        assert!(detector.is_lost(one, 6));
        detector.lost_by(one);
        assert!(detector.is_lost(one, 5) && !detector.is_lost(other, 5));
        detector.begin(Some(6));
        assert!(!detector.is_lost(one, 6));
    }
}
