//! Holds a node's identity, secret, network and clock, which both ends of a [`Link`](crate::Link) need.
//!
//! An endpoint lasts for as long as the node keeps one id. At the start of each connection, both nodes prove that they
//! know the secret.

use crate::Network;
use leasehold_core::ids::NodeId;
use leasehold_platform::{Clock, Entropy};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The local end of a node's links. It belongs to one *incarnation*: the period in which the node has one id.
#[derive(Clone)]
pub struct Endpoint {
    /// Opens and accepts connections.
    pub network: Arc<dyn Network>,
    /// Measures every time limit.
    pub clock: Arc<dyn Clock>,
    /// Generates the random challenges with which each node checks that the other knows the secret.
    pub entropy: Arc<dyn Entropy>,
    /// The id of the cluster's store.
    pub store: Uuid,
    /// The id of this incarnation of the node.
    pub node: NodeId,
    /// The secret that all nodes of the cluster share.
    pub secret: Arc<[u8]>,
}

impl Endpoint {
    /// Runs `work` for at most `limit`, and returns `None` if the time runs out.
    pub(crate) async fn within<T>(&self, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        let until = self.clock.monotonic().saturating_add(limit);
        tokio::select! {
            biased;
            outcome = work => Some(outcome),
            () = self.clock.sleep_until(until) => None,
        }
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint").field("store", &self.store).field("node", &self.node).finish_non_exhaustive()
    }
}
