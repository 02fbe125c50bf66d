//! Holds the node's current id, for claims made in its name.
//!
//! The id changes with each [incarnation](crate::node): the node registers again after it has lost its lease in the
//! store, or after an essential component has failed. The leases of local workers record the id, so that other nodes
//! can tell when those workers have died.

use leasehold_core::ids::NodeId;
use parking_lot::RwLock;

/// The identity of the present incarnation.
#[derive(Debug, Default)]
pub struct Identity {
    node: RwLock<Option<NodeId>>,
}

impl Identity {
    /// Returns the id of the latest incarnation, or `None` before the first.
    pub fn get(&self) -> Option<NodeId> {
        *self.node.read()
    }

    /// Sets the id of a new incarnation.
    pub fn set(&self, node: NodeId) {
        *self.node.write() = Some(node);
    }
}
