//! Replays with warnings. These are read first, because a replay changes the journal that they describe.

use crate::engine::EngineHandle;
use crate::services::search::replay_warnings;
use leasehold_contract::{EngineResult, Executions, ReplayAnswer, ReplayExecution, ReplaySteps, Streams};

pub(super) async fn replay_with_warnings(engine: &EngineHandle, args: ReplayExecution) -> EngineResult<ReplayAnswer> {
    let warnings = replay_warnings(engine, args.execution_id, None).await?;
    Ok(ReplayAnswer::new(engine.replay_execution(args).await?, warnings))
}

pub(crate) async fn replay_steps_with_warnings(engine: &EngineHandle, args: ReplaySteps) -> EngineResult<ReplayAnswer> {
    let warnings = replay_warnings(engine, args.execution_id, Some(args.from)).await?;
    Ok(ReplayAnswer::new(engine.replay_steps(args).await?, warnings))
}
