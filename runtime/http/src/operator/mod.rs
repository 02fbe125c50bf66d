//! Routes that explain, move and repeat work.

pub(crate) mod replay_flow;
pub(crate) mod reschedule_execution;

// Operations that share the route of another.
pub(crate) use crate::flows::{list_flows as list_recent_flows, list_member_statuses};
pub(crate) use crate::reads::read_execution_status;

use crate::body::Body;
use crate::executions::create_execution;
use crate::executions::policies::Policies;
use crate::handlers::handlers;
use crate::path::Target;
use axum::Json;
use leasehold_wire::{CompareExecutionAnswer, CreateExecutionRequest};

// Each row defines the handler of one operation: `name(extractors) calls(arguments) -> Response = |outcome| response;`.
// The extractors read the request, and `calls` has the arguments of the engine's method `name`. Without the closure,
// the response is the outcome as JSON. `Target` is the execution's id in the path.
handlers! {
    api;

    // Show how a create request differs from the existing execution.
    compare_execution(Target(existing), Body<CreateExecutionRequest>(body))
        calls(existing, &create_execution::command(body, &api, &mut Policies::default()).await?.0)
        -> Json<CompareExecutionAnswer>
        = |differs| Json(CompareExecutionAnswer { differs: differs.into_iter().map(str::to_owned).collect() });
}

#[cfg(test)]
mod tests;
