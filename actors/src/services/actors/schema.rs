//! Stores an actor's state. Warns if its first state gets the default schema, 1, although its workers use a later one.

use crate::engine::EngineHandle;
use leasehold_contract::{ActorStored, EngineResult, MailboxAddress, PutActor};
use leasehold_core::catalogue::DeclaredTask;
use leasehold_core::command::EditActor;
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;

/// The most task declarations that are read. The scan starts at the actor's methods.
const METHODS_MAX: usize = 64;

pub(crate) async fn put_actor(engine: &EngineHandle, args: PutActor) -> EngineResult<ActorStored> {
    let is_default = args.schema.is_none() && args.if_version.is_none();
    let address = args.address()?;
    let warning = if is_default { warning(engine, &address).await? } else { None };

    let PutActor { state, schema, if_version, force, .. } = args;
    let edit = EditActor { address, state, schema, if_version, version: engine.env.entropy.uuid(), force };
    let mut stored = ActorStored::from(engine.router.submit(edit).await?);
    stored.warnings.extend(warning);
    Ok(stored)
}

/// Returns the warning for a first state without a schema. The workers of `default` often serve all namespaces.
async fn warning(engine: &EngineHandle, address: &MailboxAddress) -> EngineResult<Option<String>> {
    let name = &address.name;
    let mut declared = declared_in(engine, address.namespace.as_str(), name).await?;
    if declared.is_none() && address.namespace.as_str() != "default" {
        declared = declared_in(engine, "default", name).await?;
    }
    Ok(declared.filter(|schema| *schema > 1).map(|schema| {
        format!(
            "{address} is stored as schema 1, and the workers of {name} will migrate it to {schema}; \
             if it already has that layout, store it again with `schema`"
        )
    }))
}

/// Returns the highest schema that is declared for an actor.
async fn declared_in(engine: &EngineHandle, namespace: &str, name: &str) -> EngineResult<Option<u32>> {
    let before = DeclaredTask::key_of(namespace, &format!("{name}."), "");
    let range = RecordKind::DeclaredTask.into();
    let tasks =
        engine.scan_named::<DeclaredTask>("put_actor", Partition::SYSTEM, range, Some(&before), METHODS_MAX).await?;
    let actors = tasks.iter().filter(|task| task.namespace.as_str() == namespace).filter_map(|task| task.actor());
    Ok(actors.filter(|actor| actor.name == name).map(|actor| actor.schema).max())
}
