//! Keeps the store's format as this node knows it.
//! See `docs/design/compatibility.md#store-formats`.
//!
//! A node that serves beside older programs must write only what they know. It reads the store's format after each
//! heartbeat and after each takeover, until that is the newest.
//!
//! The code calls the upgrade of a store's format a *switch*. A *member* is a node in a cluster.
//!
//! An *incarnation* is the period in which a node runs under one node id. The node registers under a new id after it
//! has lost its own lease in the store, or after an essential component has failed.

use super::Env;
use leasehold_backend::upgrade::{self, FORMAT, OLDEST_SERVED_FORMAT};
use leasehold_backend::{StoreError, StoreResult};
use leasehold_core::format::Format;
use std::sync::atomic::{AtomicU32, Ordering};

/// The format that a node may write. It only rises.
#[derive(Debug)]
pub struct NodeFormat(AtomicU32);

impl Default for NodeFormat {
    fn default() -> Self {
        Self(AtomicU32::new(OLDEST_SERVED_FORMAT))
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
    /// Reads the store's format before an incarnation begins. Returns true if the store had to be switched.
    ///
    /// A node outside a cluster always switches. A member does so only if the format is too old to serve, or if the
    /// store has lost an earlier switch.
    pub(crate) async fn open_format(&self) -> StoreResult<bool> {
        let mut stored = self.backend.format().await?;
        let least = if self.cluster.is_none() { FORMAT } else { self.format.get() };
        let must_switch = stored < least;
        if must_switch {
            upgrade::switch_if_below(least, &*self.backend, &*self.clock).await?;
            stored = self.backend.format().await?;
        }

        if stored < OLDEST_SERVED_FORMAT {
            return Err(StoreError::refused(format!(
                "The store still has format {stored} after its upgrade, but a node needs format \
                 {OLDEST_SERVED_FORMAT} or later. A backend that implements `format` must also implement \
                 `switch_format`."
            )));
        }
        self.format.raise(stored);
        Ok(must_switch)
    }

    /// Gives running members two heartbeats to notice a switch. Until then, they would reject this node's commands.
    pub(crate) async fn let_peers_follow_format(&self) -> StoreResult<()> {
        if self.cluster.is_some() && self.backend.nodes().await?.iter().any(|row| !row.dead) {
            self.clock.sleep(2 * self.options.heartbeat_every).await;
        }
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
