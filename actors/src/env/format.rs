//! Keeps the store's format as this node knows it.
//! See `docs/design/compatibility.md#store-formats`.
//!
//! A node that serves beside older programs must write only what they know. It reads the store's format after each
//! heartbeat and after each takeover, until that is the newest.

use super::Env;
use leasehold_backend::StoreResult;
use leasehold_backend::upgrade::{self, FORMAT, FORMAT_BEFORE_SWITCH};
use leasehold_core::format::Format;
use std::sync::atomic::{AtomicU32, Ordering};

/// The format that a node may write. It only rises.
#[derive(Debug)]
pub struct NodeFormat(AtomicU32);

impl Default for NodeFormat {
    fn default() -> Self {
        Self(AtomicU32::new(FORMAT_BEFORE_SWITCH))
    }
}

impl NodeFormat {
    /// Returns the format.
    pub fn get(&self) -> u32 {
        self.0.load(Ordering::Acquire)
    }

    /// Returns the format under which commands are decided.
    pub fn in_force(&self) -> Format {
        Format::new(self.get())
    }

    /// Raises the format. Returns true if it was lower.
    pub fn raise(&self, format: u32) -> bool {
        self.0.fetch_max(format, Ordering::AcqRel) < format
    }
}

impl Env {
    /// Reads the store's format before an incarnation begins, and switches the store where this node must.
    ///
    /// A node outside a cluster always switches. A member does so only if the store has lost an earlier switch.
    pub(crate) async fn open_format(&self) -> StoreResult<()> {
        let mut stored = self.backend.format().await?;
        let least = if self.cluster.is_none() { FORMAT } else { self.format.get() };
        if stored < least {
            upgrade::switch_if_below(least, &*self.backend, &*self.clock).await?;
            stored = self.backend.format().await?;
        }
        self.format.raise(stored);
        Ok(())
    }

    /// Notices a switch by another process. It reads nothing once the node has the newest format.
    pub(crate) async fn follow_format(&self) -> StoreResult<()> {
        if self.format.get() < FORMAT && self.format.raise(self.backend.format().await?) {
            tracing::info!("the store has format {}", self.format.get());
        }
        Ok(())
    }
}
