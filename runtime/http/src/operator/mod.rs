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

handlers! {
    api;

    compare_execution(Target(existing), Body<CreateExecutionRequest>(body))
        calls(existing, &create_execution::command(body, &api, &mut Policies::default()).await?.0)
        -> Json<CompareExecutionAnswer>
        = |differs| Json(CompareExecutionAnswer { differs: differs.into_iter().map(str::to_owned).collect() });
}

#[cfg(test)]
mod tests;
