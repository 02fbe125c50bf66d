//! Writes and reads the journals of executions.

pub(crate) mod check;
mod page;
pub(crate) mod stranded;

pub(crate) use super::executions::replays::replay_steps;
pub(crate) use page::list_steps;

use crate::engine::EngineHandle;
use leasehold_contract::{EngineResult, MessageSent, SendMessage, StepsWritten, WriteSteps};
use leasehold_core::command::{AppendSteps, Minted};
use leasehold_core::steps::WRITE_SPAWNS_MAX;

pub(crate) async fn write_steps(engine: &EngineHandle, args: WriteSteps) -> EngineResult<StepsWritten> {
    let entropy = &engine.env.entropy;
    let now = engine.env.time.now();
    // Rules have no randomness, so the children's ids are generated here. The rule rejects a write with too many
    // children.
    let child_ids = (0..args.spawns().min(WRITE_SPAWNS_MAX)).map(|_| entropy.ordered_uuid(now.0)).collect();
    engine.submit(args.execution_id, Minted(AppendSteps::new(args, child_ids))).await
}

pub(crate) async fn send_message(engine: &EngineHandle, args: SendMessage) -> EngineResult<MessageSent> {
    engine.submit(args.execution_id, args).await
}
