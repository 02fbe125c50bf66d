//! Distinguishes live actors from durable actors, and lets an operator edit or delete the stored state of a live actor.
//!
//! A live actor's [instance](crate::apps::live) keeps its state in memory. So an operator's change first calls `hold`,
//! which stops the instance, waits for its writes, and lets no other start until the change is stored.

use super::declared::declared_schema;
use super::records::state_of;
use crate::apps::live::hold;
use crate::engine::EngineHandle;
use leasehold_contract::{ActorSnapshot, EngineError, EngineResult, MailboxAddress};
use leasehold_core::command::{EditActor, RemoveActor};
use leasehold_core::mailbox::Mailbox;

/// Refuses a live actor's name that begins with `default:`. An API key that is restricted to the namespace `default`
/// may change the states under such names.
pub(super) fn check_name(name: &str) -> Result<(), String> {
    if name.starts_with("default:") {
        return Err(format!(
            "a live actor named {name:?} cannot store its state, because names that begin with `default:` belong to \
             the API keys of that namespace; choose another name"
        ));
    }
    Ok(())
}

/// Returns true if this node or a peer has live actors with this name, and no worker declares a durable actor with it.
async fn is_live_name(engine: &EngineHandle, address: &MailboxAddress) -> EngineResult<bool> {
    let name = &address.name;
    let is_registered = engine.node.kinds.contains(name)
        || engine.env.cluster.as_ref().is_some_and(|cluster| cluster.peer_has_kind(name));
    Ok(is_registered && Box::pin(declared_schema(engine, address)).await?.is_none())
}

/// Returns true if a mailbox is the record of a live actor, or if it has no record and only a live actor could use it.
pub(super) async fn is_live(engine: &EngineHandle, mailbox: &Mailbox) -> EngineResult<bool> {
    let address = &mailbox.address;
    // Live actors store their states in the namespace `default`.
    let is_unused = mailbox.is_empty() && address.namespace.as_str() == "default" && check_name(&address.name).is_ok();
    Ok(mailbox.is_live() || (is_unused && is_live_name(engine, address).await?))
}

/// Refuses durable messages to a name that only live actors have, because no worker would ever run them.
pub(super) async fn check_send(engine: &EngineHandle, address: &MailboxAddress) -> EngineResult<()> {
    if !is_live_name(engine, address).await? {
        return Ok(());
    }
    Err(EngineError::invalid_input(format!(
        "name: {:?} is a live actor, and no worker has a durable actor with this name; call it as a live actor",
        address.name
    )))
}

/// Replaces the state of a live actor. `overwrites` also replaces what the instance stores while it stops.
pub(super) async fn edit(engine: &EngineHandle, mut edit: EditActor, overwrites: bool) -> EngineResult<ActorSnapshot> {
    let _hold = hold(engine, &edit.address.name, &edit.address.key).await?;
    if overwrites {
        edit.if_version = state_of(engine, edit.address.clone()).await?.version;
    }
    engine.router.submit(edit).await
}

/// Deletes the state of a live actor, including what the instance stores while it stops.
pub(super) async fn remove(engine: &EngineHandle, address: MailboxAddress) -> EngineResult<()> {
    let _hold = hold(engine, &address.name, &address.key).await?;
    let if_version = state_of(engine, address.clone()).await?.version;
    engine.router.submit(RemoveActor { address, if_version }).await
}
