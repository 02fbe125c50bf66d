//! Looks up the schema that workers have declared for a durable actor.

use crate::engine::EngineHandle;
use leasehold_contract::{EngineResult, MailboxAddress};
use leasehold_core::catalogue::DeclaredTask;
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;

/// The most task declarations that are read. The scan starts at the actor's methods.
const METHODS_MAX: usize = 64;

/// Returns the highest schema that workers declare for an actor. The workers of `default` often serve all namespaces.
pub(super) async fn declared_schema(engine: &EngineHandle, address: &MailboxAddress) -> EngineResult<Option<u32>> {
    let declared = declared_under(engine, address.namespace.as_str(), &address.name).await?;
    if declared.is_none() && address.namespace.as_str() != "default" {
        return declared_under(engine, "default", &address.name).await;
    }
    Ok(declared)
}

/// Returns the highest schema that is declared for an actor in one namespace.
async fn declared_under(engine: &EngineHandle, namespace: &str, name: &str) -> EngineResult<Option<u32>> {
    // An actor's methods are declared as tasks of the kind `NAME.METHOD`, so they follow this key.
    let before = DeclaredTask::key_of(namespace, &format!("{name}."), "");
    let range = RecordKind::DeclaredTask.into();
    let tasks =
        engine.scan_named::<DeclaredTask>("put_actor", Partition::SYSTEM, range, Some(&before), METHODS_MAX).await?;
    let actors = tasks.iter().filter(|task| task.namespace.as_str() == namespace).filter_map(|task| task.actor());
    Ok(actors.filter(|actor| actor.name == name).map(|actor| actor.schema).max())
}
