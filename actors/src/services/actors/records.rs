//! Reads the state of an actor at its owner, which mostly has it in memory.

use crate::engine::EngineHandle;
use leasehold_contract::{ActorSnapshot, ActorTask, EngineResult, MailboxAddress};
use leasehold_core::command::ReadMailbox;
use leasehold_core::record::Execution;

/// Returns the durable state, with every change that was answered.
pub(super) async fn state_of(engine: &EngineHandle, address: MailboxAddress) -> EngineResult<ActorSnapshot> {
    Ok(engine.router.submit(ReadMailbox { address, with_state: true }).await?.stored)
}

/// Returns the mailbox's part of a task that is handed out again. It has no followers.
pub(crate) async fn task_of(engine: &EngineHandle, execution: &Execution) -> EngineResult<Option<ActorTask>> {
    let stored = match execution.message()?.filter(|message| message.is_actor) {
        Some(message) => Box::pin(state_of(engine, message.address)).await?,
        None => ActorSnapshot::default(),
    };
    ActorTask::alone(execution, stored)
}
