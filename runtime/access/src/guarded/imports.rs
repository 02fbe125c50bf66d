//! Confines an import of states, whose items each name an actor and a namespace.

use super::Checked;
use leasehold_contract::{ActorsImported, EngineResult, ImportActors};

impl Checked {
    /// One foreign item refuses the whole call.
    pub(super) async fn import_actors(&self, mut args: ImportActors) -> EngineResult<ActorsImported> {
        for item in &mut args.items {
            self.force_namespace(&mut item.namespace)?;
            self.check_actor(&item.name)?;
        }
        self.engine().import_actors(args).await
    }
}
