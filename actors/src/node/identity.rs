//! Holds the node's current id, for claims made in its name.

use leasehold_core::ids::NodeId;
use std::sync::{PoisonError, RwLock};

/// The identity of the present incarnation.
#[derive(Debug, Default)]
pub struct Identity {
    node: RwLock<Option<NodeId>>,
}

impl Identity {
    /// Returns the id of the latest incarnation, or `None` before the first.
    pub fn get(&self) -> Option<NodeId> {
        *self.node.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the id of a new incarnation.
    pub fn set(&self, node: NodeId) {
        *self.node.write().unwrap_or_else(PoisonError::into_inner) = Some(node);
    }
}
