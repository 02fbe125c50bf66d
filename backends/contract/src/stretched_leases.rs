//! Detects dead nodes whose lease was extended by a backward step of the store's clock.
//!
//! The step adds its own length to the lease. A live node corrects the expiry with its next heartbeat. An
//! expiry that stays far ahead therefore belongs to a dead node.
//!
//! A node's lease is the time for which it may keep its partitions without another heartbeat. If the clock goes back by
//! an hour, a dead node would otherwise count as alive for that hour.

use crate::NodeRow;
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// A lease counts as stretched if it is this much longer than ours. The margin allows for nodes with longer leases.
const MARGIN: Duration = Duration::from_mins(5);

/// Stretched leases, with the monotonic time at which each was first seen.
#[derive(Default)]
pub struct StretchedLeases(Mutex<BTreeMap<(NodeId, TimestampMs), Duration>>);

impl StretchedLeases {
    /// Returns the nodes whose stretched lease has not changed for a whole lease.
    ///
    /// Call it repeatedly with the current `rows`. `now` is the store's time, `monotonic` is this process's clock, and
    /// `lease` is the usual length of a node's lease.
    pub fn dead(&self, rows: &[NodeRow], now: TimestampMs, monotonic: Duration, lease: Duration) -> Vec<NodeId> {
        let mut seen = self.0.lock();
        *seen = rows
            .iter()
            .filter(|row| Duration::from_millis(row.expires_at.since(now)) > lease.saturating_add(MARGIN))
            .map(|row| (row.node, row.expires_at))
            .map(|key| (key, seen.get(&key).copied().unwrap_or(monotonic)))
            .collect();

        seen.iter()
            .filter(|(_, since)| monotonic.saturating_sub(**since) >= lease)
            .map(|((node, _), _)| *node)
            .collect()
    }
}
