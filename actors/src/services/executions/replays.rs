//! Implements the replays, and refuses those that could build on reversed work.
//!
//! Work is *reversed* once an undo has run for it. For example, a failed workflow has refunded its payment step. A
//! replay that kept that step's stored result would continue as if the payment still stood.
//!
//! A rule cannot read a whole journal, so the journal is reviewed here first. The command then carries the replay count
//! that was reviewed, and the rule refuses it if the execution has run again in between.

use crate::engine::EngineHandle;
use crate::services::search::review_replay;
use leasehold_contract::{
    EngineResult, ReplayAnswer, ReplayExecution, ReplayFlow, ReplayKeepingSteps, ReplaySteps, Replayed,
};
use leasehold_core::bulk::Target;
use leasehold_core::error::StateKind;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Execution;
use leasehold_core::state::PublicState;
use std::collections::BTreeMap;

const OP: &str = "replay_execution";

pub(super) async fn replay_execution(engine: &EngineHandle, mut args: ReplayExecution) -> EngineResult<ReplayAnswer> {
    let warnings = check_replay(engine, args.execution_id, None, args.force, &mut args.if_replays).await?;
    Ok(answer(engine, engine.submit(args.execution_id, args).await?, warnings).await)
}

pub(crate) async fn replay_steps(engine: &EngineHandle, mut args: ReplaySteps) -> EngineResult<ReplayAnswer> {
    let warnings = check_replay(engine, args.execution_id, Some(args.from), args.force, &mut args.if_replays).await?;
    Ok(answer(engine, engine.submit(args.execution_id, args).await?, warnings).await)
}

pub(crate) async fn replay_keeping_steps(
    engine: &EngineHandle,
    mut args: ReplayKeepingSteps,
) -> EngineResult<ReplayAnswer> {
    let warnings = check_replay(engine, args.execution_id, None, args.force, &mut args.if_replays).await?;
    Ok(answer(engine, engine.submit(args.execution_id, args).await?, warnings).await)
}

/// Checks a replay by id, and returns its warnings. Sets `if_replays` to the replay count that it has checked.
///
/// `from` is the journal entry from which the caller wants to repeat, if it has chosen one.
pub(crate) async fn check_replay(
    engine: &EngineHandle,
    id: ExecutionId,
    from: Option<u64>,
    force: bool,
    if_replays: &mut Option<u32>,
) -> EngineResult<Vec<String>> {
    let execution = engine.get(OP, id).await?;
    if !execution.vector().is_terminal() {
        return Err(StateKind::ExecutionNotTerminal.into());
    }
    execution.check_replays(if_replays.replace(execution.replay_count))?;

    // A child that was created through a post may be in another partition than its parent. The rule cannot read that
    // parent, so check it here.
    if let Some(link) = execution.parent()?.filter(|_| execution.is_posted())
        && let Some(parent) = engine.find(OP, link.id).await?
    {
        parent.check_replay_of(&execution)?;
    }
    review(engine, &execution, from, force).await
}

/// Checks the replay of a bulk job's target. The rule deals with a target that has changed since the job found it.
pub(crate) async fn check_target(engine: &EngineHandle, target: Target) -> EngineResult<()> {
    let is_unchanged = |found: &Execution| found.replay_count == target.replay_count && found.vector().is_terminal();
    match engine.find(OP, target.execution_id).await? {
        // Skip a child of a workflow. The rule refuses to replay it anyway, and gives a better reason.
        Some(found) if is_unchanged(&found) && !found.is_attached()? => {
            review(engine, &found, None, false).await.map(drop)
        }
        _ => Ok(()),
    }
}

/// Checks the members that the replay of a flow would run again, and returns them.
pub(super) async fn check_members(engine: &EngineHandle, args: &ReplayFlow) -> EngineResult<Vec<Target>> {
    let graph = engine.graph("replay_flow", args.flow_id).await?;
    // If there is no valid plan, the rule finds that too, and returns the error.
    let Ok(plan) = graph.plan_replay(args.from.as_deref()) else { return Ok(Vec::new()) };
    let members: BTreeMap<_, _> = graph.distances(true).map(|(member, _)| (member.id, member)).collect();

    let mut reviewed = Vec::new();
    for step in plan {
        let Some(replay_count) = step.replay_count else { continue };
        // A member that waits for its dependencies again (`resets_join`) repeats its journal from entry 1.
        review(engine, members[&step.execution_id], step.resets_join.then_some(1), args.force).await?;
        reviewed.push(Target { execution_id: step.execution_id, replay_count });
    }
    Ok(reviewed)
}

/// Refuses the replay of a finished execution if it could build on reversed work. Otherwise returns its warnings.
async fn review(
    engine: &EngineHandle,
    execution: &Execution,
    from: Option<u64>,
    force: bool,
) -> EngineResult<Vec<String>> {
    // The journal is final only once the undos have finished.
    execution.check_unwound()?;
    execution.check_not_erased()?;
    review_replay(engine, execution, from).await?.check_replay(execution.id, from, force)
}

/// Builds the response. Adds a warning if the execution is a message that now waits at the end of its mailbox.
async fn answer(engine: &EngineHandle, replayed: Replayed, mut warnings: Vec<String>) -> ReplayAnswer {
    if replayed.public_state == PublicState::WaitingChildren {
        match engine.get(OP, replayed.execution_id).await.and_then(|execution| execution.message()) {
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
