//! Restricts an import of actors' states to the caller's namespace and its own actors, named `NAMESPACE:NAME`.
//!
//! Each item names its own actor and namespace, so the check of the call's arguments as a whole cannot cover them.

use super::Checked;
use leasehold_contract::{ActorsImported, EngineResult, ImportActors};

impl Checked {
    /// Refuses the whole call if any item names another namespace, or an actor that is not the caller's.
    pub(super) async fn import_actors(&self, mut args: ImportActors) -> EngineResult<ActorsImported> {
        for item in &mut args.items {
            self.force_namespace(&mut item.namespace)?;
            self.check_actor(&item.name)?;
            if item.is_live {
                self.caller.require_all_namespaces("importing the state of a live actor")?;
            }
        }
        self.engine().import_actors(args).await
    }
}
