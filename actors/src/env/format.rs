//! Decides whether a starting node upgrades its store or refuses it. See `docs/design/compatibility.md`.

use super::Env;
use leasehold_backend::upgrade::{self, FORMAT};
use leasehold_backend::{StoreError, StoreIdentity, StoreResult};

impl Env {
    /// Prepares the store, which then has the one format that this node serves.
    ///
    /// An upgrade cannot be taken back, so in a cluster it happens only if [`Env::upgrades_store`] asks for it.
    pub(crate) async fn prepare_store(&self) -> StoreResult<StoreIdentity> {
        if self.cluster.is_none() || self.upgrades_store {
            let store = self.backend.prepare(&self.options.partitions).await?;
            upgrade::switch(&*self.backend, &*self.clock).await?;
            return Ok(store);
        }

        // In a cluster, refuse an older store. Check before `prepare`, because that call already converts the oldest
        // formats. An error is ignored here: a store that does not exist yet has no format to read, and the calls below
        // report any other error.
        if let Ok(format) = self.backend.format().await {
            refuse_older(format)?;
        }
        let store = self.backend.prepare(&self.options.partitions).await?;
        refuse_older(self.backend.format().await?)?;
        Ok(store)
    }
}

fn refuse_older(format: u32) -> StoreResult<()> {
    if format >= FORMAT {
        return Ok(());
    }
    Err(StoreError::refused(format!(
        "The store has format {format}, but this version needs format {FORMAT}, and a node in a cluster does not \
         upgrade its store. Check with `leasehold migrate --dry-run`, back up the store, stop all nodes, run \
         `leasehold migrate`, and start the new nodes. A program that embeds the engine can call \
         `NodeBuilder::upgrade_store` instead of that command."
    )))
}
