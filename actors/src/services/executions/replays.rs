//! Implements the replays that return warnings.
//!
//! The warnings are computed before the replay, because the replay changes the journal that they describe.

use crate::engine::EngineHandle;
use crate::services::search::replay_warnings;
use leasehold_contract::{
    EngineResult, Executions, ReplayAnswer, ReplayExecution, ReplayKeepingSteps, ReplaySteps, Replayed, Streams,
};
use leasehold_core::state::PublicState;

pub(super) async fn replay_with_warnings(engine: &EngineHandle, args: ReplayExecution) -> EngineResult<ReplayAnswer> {
    let warnings = replay_warnings(engine, args.execution_id, None).await?;
    Ok(answer(engine, engine.replay_execution(args).await?, warnings).await)
}

pub(crate) async fn replay_steps_with_warnings(engine: &EngineHandle, args: ReplaySteps) -> EngineResult<ReplayAnswer> {
    let warnings = replay_warnings(engine, args.execution_id, Some(args.from)).await?;
    Ok(answer(engine, engine.replay_steps(args).await?, warnings).await)
}

pub(crate) async fn replay_keeping_steps(
    engine: &EngineHandle,
    args: ReplayKeepingSteps,
) -> EngineResult<ReplayAnswer> {
    crate::services::steps::check_replay(engine, args.execution_id).await?;
    let warnings = replay_warnings(engine, args.execution_id, None).await?;
    Ok(answer(engine, engine.submit(args.execution_id, args).await?, warnings).await)
}

/// Builds the response. Adds a warning if the execution is a message that now waits at the end of its mailbox.
async fn answer(engine: &EngineHandle, replayed: Replayed, mut warnings: Vec<String>) -> ReplayAnswer {
    if replayed.public_state == PublicState::WaitingChildren {
        match engine.get("replay_execution", replayed.execution_id).await.and_then(|execution| execution.message()) {
            Ok(None) => {}
            Ok(Some(message)) => warnings.push(format!(
                "the replayed message was added to the end of the mailbox {}, and waits for its turn",
                message.address
            )),
            // The replay is stored, so the call must not fail.
            Err(error) => tracing::debug!(%error, "the replay was stored, but its mailbox could not be read"),
        }
    }
    ReplayAnswer::new(replayed, warnings)
}
