//! Postpones a task that this worker cannot run, or whose journal or values it cannot read.
//!
//! Another worker, or this one after a deployment, may be able to run the task, so it must not fail. A codec cannot
//! decode a value if, for example, it lacks the key.

use super::plan::Write;
use super::reads::engine_time;
use crate::codec::undecoded;
use crate::worker::Coded;
use leasehold_contract::{EngineError, EngineResult, EntryKind, Task};
use leasehold_core::time::TimestampMs;
use leasehold_fleet::{HandlerContext, HandlerOutcome};

/// The number of doublings after which a pause of one second has reached its maximum of an hour.
const DOUBLINGS_MAX: u64 = 12;

/// The time for which a task is given back if this worker cannot run its steps.
const GIVE_BACK_MS: u64 = 5_000;

/// The longest time for which a task is given back that waits for its codec.
const CODEC_WAIT_MS_MAX: u64 = 300_000;

/// Says whether the handler of a task takes steps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HandlerKind {
    WithSteps,
    Plain,
}

/// Gives a task back for 5 s. That uses no retry.
pub(crate) fn give_back(context: &Coded, task: &Task, reason: &str) -> HandlerOutcome {
    HandlerOutcome::Delay(give_back_until(context, task, reason))
}

/// Logs that a task is given back, and returns the end of that delay.
pub(super) fn give_back_until(context: &Coded, task: &Task, reason: &str) -> TimestampMs {
    tracing::warn!(execution = %context.execution_id(), reason, "requeuing a task to run in 5 s");
    engine_time(context, task).plus(GIVE_BACK_MS)
}

/// Postpones a task whose data cannot be read.
///
/// If the handler takes steps, a value that cannot be decoded parks the execution as a misuse does. Any other task is
/// only given back, because a park would create a journal, and then no handler without steps would run the task.
pub(crate) async fn unreadable(
    context: &Coded,
    task: &Task,
    error: &EngineError,
    handler: HandlerKind,
) -> HandlerOutcome {
    if let Some(reason) = undecoded(error) {
        // Make the reason visible to operators.
        context.show(reason).await;
    }
    let reason = match (undecoded(error), context.steps()) {
        (Some(reason), Some(steps)) if handler == HandlerKind::WithSteps => {
            match park(context, steps.length, reason).await {
                Ok(()) => match context.leave().await {},
                Err(refusal) => format!("could not park the execution: {refusal}"),
            }
        }
        (Some(_), _) => "this worker's codec cannot decode the execution's data".to_owned(),
        (None, _) => format!("could not read the journal: {error}"),
    };
    if undecoded(error).is_none() {
        return give_back(context, task, &reason);
    }

    // The delay doubles, because every new claim counts toward a quota's rate. Each claim raises the lease epoch, so
    // the epoch minus the number of attempts says how often the task was given back.
    let returns = task.claimed.lease_epoch.0.saturating_sub(u64::from(task.claimed.attempt_index.0) + 1);
    let wait_ms = (GIVE_BACK_MS << returns.min(DOUBLINGS_MAX)).min(CODEC_WAIT_MS_MAX);
    tracing::warn!(execution = %context.execution_id(), reason, "requeuing a task to run in {} s", wait_ms / 1000);
    HandlerOutcome::Delay(engine_time(context, task).plus(wait_ms))
}

/// Parks the execution as a misuse does. The pause doubles for each such park since the last stored step. Those parks
/// are counted from the end of the journal, where they are `error` entries without a name.
async fn park(context: &HandlerContext, length: u64, reason: &str) -> EngineResult<()> {
    let last = context.list_steps(length.saturating_sub(DOUBLINGS_MAX)).await?.items;
    let newest = last.rsplit(|entry| entry.name.is_some()).next().unwrap_or_default();
    let write = Write::misuse(reason, newest.iter().filter(|entry| entry.kind == EntryKind::Error).count());
    context.write_steps(length, write.entries, write.park).await.map(drop)
}
