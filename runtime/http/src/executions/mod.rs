//! Creating executions and changing them from outside.

pub(crate) mod cancel_execution;
pub(crate) mod create_execution;
pub(crate) mod create_executions;
pub(crate) mod policies;
pub(crate) mod promote_delayed;

// Operations that share the route of another.
pub(crate) use cancel_execution as cancel;

use crate::body::Body;
use crate::error::Refusal;
use crate::handlers::{handlers, requests};
use crate::ids;
use crate::path::{Segments, Target};
use axum::Json;
use leasehold_contract::{ChangePriority, ExpireExecution, ExpirePhase, ReplayExecution, SetExecutionTag};
use leasehold_core::command::{REASON_BYTES_MAX, fitted};
use leasehold_core::envelope::WAITS;
use leasehold_wire::{
    ChangePriorityAnswer, ChangePriorityRequest, ExpireExecutionAnswer, ExpireExecutionRequest, ProgressAnswer,
    ProgressRequest, ReplayExecutionAnswer, ReplayExecutionRequest, SetExecutionTagAnswer, SetExecutionTagRequest,
    TagAnswer,
};

requests!(ChangePriorityRequest, ExpireExecutionRequest, ProgressRequest, SetExecutionTagRequest);
requests!(optional: ReplayExecutionRequest);

// Each row defines the handler of one operation: `name(extractors) calls(arguments) -> Response = |outcome| response;`.
// The extractors read the request, and `calls` has the arguments of the engine's method `name`. Without the closure,
// the response is the outcome as JSON. `Target` is the execution's id in the path. With `= body.field`, a body that
// names another id is refused.
handlers! {
    api;

    // Change the priority of a waiting or delayed execution.
    change_priority(Target(execution_id = body.execution_id), Body<ChangePriorityRequest>(body))
        calls(ChangePriority { execution_id, new_priority: ids::priority("new_priority", body.new_priority)? })
        -> Json<ChangePriorityAnswer>;

    // Expire an execution whose attempt timeout or deadline has passed.
    expire_execution(Target(execution_id = body.execution_id), Body<ExpireExecutionRequest>(body))
        calls(ExpireExecution { execution_id, phase: phase(&body.phase)?, attempt_index: body.attempt_index })
        -> Json<ExpireExecutionAnswer>;

    // Show one tag of an execution.
    get_execution_tag(Target(id), Segments<(String, String)>((_, key))) calls(id, &key)
        -> Json<TagAnswer> = |value| Json(TagAnswer { key, value: value.ok_or_else(no_tag)? });

    // Report the progress of a running attempt.
    progress(Target(id = body.execution_id), Body<ProgressRequest>(body))
        calls(
            &api.handle_of(id, api.proof(id, body.handle, body.fence.as_ref())?)?,
            body.percent.map(percent).transpose()?,
            message(body.cause.as_deref(), body.message)?,
        )
        -> Json<ProgressAnswer>;

    // Run a finished execution again.
    replay_execution(Target(execution_id = body.execution_id), Body<ReplayExecutionRequest>(body))
        calls(ReplayExecution {
            execution_id,
            requested_by: body.requested_by,
            reason: body.reason,
            force: body.force,
            if_replays: body.if_replays,
        })
        -> Json<ReplayExecutionAnswer>;

    // Set one tag of an execution.
    set_execution_tag(
        Target(execution_id = body.execution_id),
        Segments<(String, String)>((_, key)),
        Body<SetExecutionTagRequest>(body),
    ) calls(SetExecutionTag { execution_id, key, value: body.value }) -> Json<SetExecutionTagAnswer>;
}

fn percent(given: i64) -> Result<u8, Refusal> {
    u8::try_from(given).map_err(|_| Refusal::invalid_input(format!("percent: must be from 0 to 100, but is {given}")))
}

/// Puts the cause of a progress into its message, as the engine takes it.
fn message(cause: Option<&str>, text: Option<String>) -> Result<Option<String>, Refusal> {
    match cause {
        None => Ok(text),
        Some(ProgressRequest::CODEC_FAILING) => {
            Ok(Some(fitted(&format!("{WAITS}{}", text.unwrap_or_default()), REASON_BYTES_MAX)))
        }
        Some(_) => Err(Refusal::invalid_input("cause: must be codec_failing, or left out")),
    }
}

fn phase(text: &str) -> Result<ExpirePhase, Refusal> {
    ExpirePhase::parse(text)
        .ok_or_else(|| Refusal::invalid_input("phase: must be attempt_timeout or execution_deadline"))
}

fn no_tag() -> Refusal {
    Refusal::not_found("tag_not_found", "no such execution, or it has no tag with this key")
}

#[cfg(test)]
mod tests;
