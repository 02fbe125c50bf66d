//! Reads of executions, attempts and lanes.

pub(crate) mod get_execution_result;
pub(crate) mod list_executions;

// An operation that shares the route of another.
pub(crate) use read_execution_status as read_execution_info;

use crate::handlers::handlers;
use crate::ids;
use crate::path::Target;
use crate::query::Query;
use axum::Json;
use leasehold_core::error::EngineError;
use leasehold_core::ids::AttemptIndex;
use leasehold_core::partition::Partition;
use leasehold_core::state::PublicState;
use leasehold_core::time::Rfc3339;
use leasehold_wire::{
    DescribeExecutionAnswer, GetExecutionNamespaceAnswer, ListAttemptsAnswer, ListLanesAnswer, PageQuery,
    ReadCurrentAttemptIndexAnswer, ReadExecCoreFieldsAnswer, ReadExecCoreFieldsQuery, ReadExecutionContextAnswer,
    ReadExecutionInfoAnswer, ReadTotalAttemptCountAnswer, Times, as_json,
};

/// Entries of a page unless the caller says otherwise.
pub(crate) const PAGE_DEFAULT: usize = 50;

// Each row defines the handler of one operation: `name(extractors) calls(arguments) -> Response = |outcome| response;`.
// The extractors read the request, and `calls` has the arguments of the engine's method `name`. Without the closure,
// the response is the outcome as JSON. `Target` is the execution's id in the path.
handlers! {
    api;

    // Show an execution with its current attempt, lease and tags.
    describe_execution(Target(id)) calls(id) -> Json<DescribeExecutionAnswer> = |snapshot| {
        let snapshot = found(snapshot)?;
        let times = Times {
            created_at: Some(Rfc3339(snapshot.created_at)),
            last_mutation_at: Some(Rfc3339(snapshot.last_mutation_at)),
            ..Times::default()
        };
        Json(DescribeExecutionAnswer { snapshot, id: id.plain(), times })
    };

    // Show the namespace of an execution.
    get_execution_namespace(Target(id)) calls(id)
        -> Json<GetExecutionNamespaceAnswer> = |name| Json(GetExecutionNamespaceAnswer { namespace: found(name)? });

    // List the attempts of an execution.
    list_attempts(Target(id), Query<PageQuery>(query))
        calls(
            id,
            ids::parse_optional("cursor", query.cursor.as_deref())?.map(AttemptIndex),
            query.limit.unwrap_or(PAGE_DEFAULT),
        )
        -> Json<ListAttemptsAnswer>;

    // List the lanes.
    list_lanes(Query<PageQuery>(query))
        calls(ids::parse_optional("cursor", query.cursor.as_deref())?, query.limit.unwrap_or(PAGE_DEFAULT))
        -> Json<ListLanesAnswer>;

    // Show the index of the running or the last attempt.
    read_current_attempt_index(Target(id)) calls(id) -> Json<ReadCurrentAttemptIndexAnswer>
        = |current_attempt_index| Json(ReadCurrentAttemptIndexAnswer { current_attempt_index });

    // Show named fields of an execution as text.
    read_exec_core_fields(Target(id), Query<ReadExecCoreFieldsQuery>(query))
        calls(query.partition.map_or(id.home(), Partition::flow), id, &names(&query.names))
        -> Json<ReadExecCoreFieldsAnswer> = |fields| Json(ReadExecCoreFieldsAnswer(fields));

    // Show the payload, kind and tags of an execution.
    read_execution_context(Target(id)) calls(id)
        -> Json<ReadExecutionContextAnswer> = |context| Json(ReadExecutionContextAnswer {
            payload_json: as_json(&context.input_payload),
            input_payload: context.input_payload.into(),
            execution_kind: context.execution_kind,
            tags: context.tags,
        });

    // Show only the state of an execution.
    read_execution_state(Target(id)) calls(id) -> Json<PublicState> = |state| Json(found(state)?);

    // Show an execution with its state, reason and progress.
    read_execution_status(Target(id)) calls(id) -> Json<ReadExecutionInfoAnswer> = |status| {
        let status = found(status)?;
        let times = Times {
            created_at: Some(Rfc3339(status.created_at_ms)),
            due_at: status.delay_until.map(Rfc3339),
            started_at: status.started_at_ms.map(Rfc3339),
            completed_at: status.completed_at_ms.map(Rfc3339),
            ..Times::default()
        };
        Json(ReadExecutionInfoAnswer { status, times })
    };

    // Count the attempts of an execution.
    read_total_attempt_count(Target(id)) calls(id) -> Json<ReadTotalAttemptCountAnswer>
        = |total_attempt_count| Json(ReadTotalAttemptCountAnswer { total_attempt_count });
}

fn found<T>(read: Option<T>) -> Result<T, EngineError> {
    read.ok_or_else(EngineError::execution_not_found)
}

fn names(list: &str) -> Vec<String> {
    list.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests;
