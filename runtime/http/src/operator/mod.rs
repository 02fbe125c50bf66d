//! The routes with which an operator replays a flow, reschedules an execution, or compares a submit with an execution.

mod replay_flow;
mod reschedule_execution;

// The handlers of the operations that are marked `by_hand` in the table of operations. `table.rs` finds each under
// its operation's name, so a handler that serves several operations has several names.
pub(crate) use crate::flows::list_flows as list_recent_flows;
pub(crate) use crate::reads::read_execution_info as read_execution_status;
pub(crate) use replay_flow::handle as replay_flow;
pub(crate) use reschedule_execution::handle as reschedule_execution;

use crate::api::Api;
use crate::body::Body;
use crate::error::Refusal;
use crate::executions::create_execution::command;
use crate::executions::policies::Policies;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_wire::{CompareExecutionAnswer, CreateExecutionRequest};

/// Lists the parts in which a create request differs from an existing execution. It creates nothing.
pub(crate) async fn compare_execution(
    State(api): State<Api>,
    Target(existing): Target,
    Body(body): Body<CreateExecutionRequest>,
) -> Result<Json<CompareExecutionAnswer>, Refusal> {
    let (request, _) = command(body, &api, &mut Policies::default(), None).await?;
    let differs = api.engine.compare_execution(existing, &request).await?;
    Ok(Json(CompareExecutionAnswer { differs: differs.into_iter().map(str::to_owned).collect() }))
}

#[cfg(test)]
mod tests;
