//! The handwritten routes that list executions, and read an execution's status, fields or result.

mod get_execution_result;
mod list_executions;

// The handlers of the operations that are marked `by_hand` in the table of operations. `table.rs` finds each under
// its operation's name, so a handler that serves several operations has several names.
pub(crate) use get_execution_result::handle as get_execution_result;
pub(crate) use list_executions::handle as list_executions;

use crate::api::Api;
use crate::error::Refusal;
use crate::path::Target;
use crate::query::Query;
use axum::Json;
use axum::extract::State;
use leasehold_core::error::EngineError;
use leasehold_core::partition::Partition;
use leasehold_core::time::Rfc3339;
use leasehold_wire::{ReadExecCoreFieldsAnswer, ReadExecCoreFieldsQuery, ReadExecutionInfoAnswer, Times};

/// Reads single fields of an execution by name, such as `public_state` or `retry_count`.
pub(crate) async fn read_exec_core_fields(
    State(api): State<Api>,
    Target(id): Target,
    Query(query): Query<ReadExecCoreFieldsQuery>,
) -> Result<Json<ReadExecCoreFieldsAnswer>, Refusal> {
    let partition = query.partition.map_or(id.home(), Partition::flow);
    let names: Vec<_> = query.names.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect();
    Ok(Json(ReadExecCoreFieldsAnswer(api.engine.read_exec_core_fields(partition, id, &names).await?)))
}

/// Returns an execution's status. The operation `read_execution_status` shares this route, so the response also has the
/// reason and the progress.
pub(crate) async fn read_execution_info(
    State(api): State<Api>,
    Target(id): Target,
) -> Result<Json<ReadExecutionInfoAnswer>, Refusal> {
    let status = api.engine.read_execution_status(id).await?.ok_or_else(EngineError::execution_not_found)?;
    let times = Times {
        created_at: Some(Rfc3339(status.created_at_ms)),
        due_at: status.delay_until.map(Rfc3339),
        started_at: status.started_at_ms.map(Rfc3339),
        completed_at: status.completed_at_ms.map(Rfc3339),
        ..Times::default()
    };
    Ok(Json(ReadExecutionInfoAnswer { status, times }))
}

#[cfg(test)]
mod tests;
