//! Implements `put_actor`, which replaces an actor's stored state, and finds the schema version that workers declare.
//!
//! A new state without a `schema` is stored as version 1. If the actor's workers use a later version, they will migrate
//! that state, so the response has a warning.

use super::declared::declared_schema;
use super::live;
use crate::engine::EngineHandle;
use leasehold_contract::{ActorStored, EngineResult, MailboxAddress, PutActor};
use leasehold_core::command::{EditActor, ReadMailbox};

pub(crate) async fn put_actor(engine: &EngineHandle, args: PutActor) -> EngineResult<ActorStored> {
    // Without `if_version`, the call creates the actor's first state.
    let is_default = args.schema.is_none() && args.if_version.is_none();
    let address = args.address()?;
    let warning = if is_default { warning(engine, &address).await? } else { None };
    let records = engine.router.submit(ReadMailbox { address: address.clone(), with_state: true }).await?;
    let is_live = live::is_live(engine, &records.mailbox).await?;

    let PutActor { state, schema, if_version, force, .. } = args;
    let reencrypts = args.reencrypts && if_version.is_some();
    let version = engine.env.entropy.uuid();
    let edit = EditActor { address, state, schema, if_version, version, force, is_live, reencrypts };
    // A running live actor must stop before its state is replaced. That is unnecessary if only the encryption changes,
    // or if the version does not match, because the rule then refuses the edit anyway.
    let must_stop = is_live && !reencrypts && records.stored.version == if_version;
    let stored = if must_stop { live::edit(engine, edit, force).await } else { engine.router.submit(edit).await };

    let mut stored = ActorStored::from(stored?);
    stored.warnings.extend(warning);
    Ok(stored)
}

/// Returns the warning for a first state without a schema.
async fn warning(engine: &EngineHandle, address: &MailboxAddress) -> EngineResult<Option<String>> {
    let name = &address.name;
    let declared = declared_schema(engine, address).await?;
    Ok(declared.filter(|schema| *schema > 1).map(|schema| {
        format!(
            "{address} is stored as schema 1, and the workers of {name} will migrate it to {schema}; \
             if it already has that layout, store it again with `schema`"
        )
    }))
}
