//! Tracks the current dispatcher, which is replaced whenever the node registers under a new id.
//!
//! That new incarnation begins after the node has lost its own lease in the store, or after an essential component has
//! failed. Local workers outlive that restart, so they find the dispatcher through this type.

use super::DispatcherHandle;
use tokio::sync::watch;

/// The dispatcher of the node's current incarnation.
///
/// When a dispatcher stops, it closes the task channels of its workers. They wait here for the next dispatcher, and
/// register again.
pub struct CurrentDispatcher {
    handle: watch::Sender<DispatcherHandle>,
}

impl Default for CurrentDispatcher {
    fn default() -> Self {
        Self { handle: watch::Sender::new(DispatcherHandle::default()) }
    }
}

impl CurrentDispatcher {
    /// Returns the current dispatcher.
    pub fn get(&self) -> DispatcherHandle {
        self.handle.borrow().clone()
    }

    /// Subscribes to the current dispatcher and its replacements.
    pub fn watch(&self) -> watch::Receiver<DispatcherHandle> {
        self.handle.subscribe()
    }

    /// Publishes the dispatcher of a new incarnation.
    pub fn set(&self, handle: DispatcherHandle) {
        self.handle.send_replace(handle);
    }
}
