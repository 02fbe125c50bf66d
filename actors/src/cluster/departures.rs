//! Tracks lost and unresponsive nodes, for `leasehold cluster why` and to flag incomplete cluster statistics.
//!
//! A node counts as lost if it disappears from the store's list of registered nodes without having announced its
//! shutdown. The store forgets such a node, so its peers remember it for a few minutes to explain what happened.
//! They forget it as soon as its process registers again, as every process does after a restart of the store.

use super::node_info::NodeInfo;
use super::peer::Peer;
use super::report::LostNode;
use super::{Cluster, Departure};
use crate::env::Env;
use leasehold_core::ids::NodeId;
use std::time::Duration;

/// The time for which a lost node is reported.
const REPORTED_FOR: Duration = Duration::from_mins(10);
/// The maximum number of lost nodes to remember.
const REPORTED_MAX: usize = 32;

impl Cluster {
    /// Records that the roster no longer lists a peer. The peer counts as lost unless it announced its shutdown.
    pub(super) fn note_gone(&self, env: &Env, peer: &Peer, info: &NodeInfo) {
        // A node of weight 0 owns no partitions, so it adds nothing to the throughput.
        if info.weight > 0.0 {
            // The peer's counters are gone, so cluster-wide throughput is only accurate from now on.
            env.meters.restart_window(env.clock.monotonic());
        }

        if !info.leaving && !peer.has_left() {
            let mut lost = self.lost.lock();
            if lost.len() == REPORTED_MAX {
                lost.pop_front();
            }
            let node =
                LostNode { node: peer.node, label: info.label.clone(), address: info.address.clone(), ago_ms: 0 };
            lost.push_back(Departure { node, process: info.process, at: env.clock.monotonic() });
        }
    }

    /// Forgets the lost nodes whose process is a member again.
    pub(super) fn forget_returned(&self) {
        let processes: Vec<_> = self.directory().members.values().flatten().map(|info| info.process).collect();
        self.lost.lock().retain(|departure| !processes.contains(&departure.process));
    }

    /// Lists the nodes that were lost in the last minutes.
    pub(super) fn lost_nodes(&self, now: Duration) -> Vec<LostNode> {
        let aged = |Departure { node, at, .. }: &Departure| {
            let age = now.saturating_sub(*at);
            (age < REPORTED_FOR).then(|| LostNode { ago_ms: age.as_millis() as u64, ..node.clone() })
        };
        self.lost.lock().iter().filter_map(aged).collect()
    }

    /// Names the peers whose statistics are missing: they own partitions or are leaving, but have not `answered`.
    pub(crate) fn missing_nodes(&self, answered: &[NodeId]) -> Vec<String> {
        let directory = self.directory();
        let is_missing = |node: &NodeId| {
            // True once the peer has announced that it is leaving, even if it is still running.
            let has_left = directory.peers.get(node).is_some_and(|peer| peer.has_left());
            Some(*node) != directory.node
                && !answered.contains(node)
                && (has_left || directory.owned(*node).next().is_some())
        };
        let name = |(node, info): (&NodeId, &Option<NodeInfo>)| match info {
            Some(info) => format!("{} at {}", info.label, info.address),
            None => node.to_string(),
        };
        directory.members.iter().filter(|(node, _)| is_missing(node)).map(name).collect()
    }
}
