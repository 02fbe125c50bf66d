//! Flows: executions that depend on one another.

pub(crate) mod cancel_flow;
pub(crate) mod cascade_completion;
pub(crate) mod create_flow;
mod edges;
pub(crate) mod list_flows;
pub(crate) mod list_recent_flows;
pub(crate) mod stage_dependency_edge;

pub(crate) use edges::*;

// Operations that share the route of another.
pub(crate) use {create_flow as submit_flow, list_member_statuses as list_flow_members};

use crate::body::{Body, NoBody};
use crate::error::Refusal;
use crate::handlers::{handlers, requests};
use crate::ids;
use crate::path::{FlowTarget, Segments, Target};
use crate::query::Query;
use crate::reads::PAGE_DEFAULT;
use axum::Json;
use axum::http::StatusCode;
use axum::response::NoContent;
use leasehold_contract::{AddOutcome, CancelFlowHeader, SetFlowTag};
use leasehold_core::command::flow::CANCEL_GRACE_MS;
use leasehold_core::error::{EngineError, Entity};
use leasehold_core::flow::SUCCESS_ONLY;
use leasehold_wire::{
    AddExecutionToFlowAnswer, AddExecutionToFlowRequest, CancelFlowHeaderAnswer, CancelFlowHeaderRequest,
    DescribeFlowAnswer, ListFlowMembersAnswer, ListFlowMembersQuery, ProjectFlowSummaryAnswer,
    ResolveExecutionFlowIdAnswer, SetFlowTagAnswer, SetFlowTagRequest, TagAnswer,
};

requests!(AddExecutionToFlowRequest, CancelFlowHeaderRequest, SetFlowTagRequest);

// Each row defines the handler of one operation: `name(extractors) calls(arguments) -> Response = |outcome| response;`.
// The extractors read the request, and `calls` has the arguments of the engine's method `name`. Without the closure,
// the response is the outcome as JSON. `Target` is the execution's id in the path. `FlowTarget` is the flow's id in the
// path. With `= body.field`, a body that names another id is refused.
handlers! {
    api;

    // Record that a member of a cancelled flow has been ended.
    ack_cancel_member(FlowTarget(flow), Target(member), NoBody) calls(flow, member) -> NoContent = |()| NoContent;

    // Add an execution to a flow.
    add_execution_to_flow(FlowTarget(flow = body.flow_id), Body<AddExecutionToFlowRequest>(body))
        calls(flow, ids::parse("execution_id", &body.execution_id)?)
        -> (StatusCode, Json<AddExecutionToFlowAnswer>) = |outcome| {
            let is_new = matches!(outcome, AddOutcome::Added { .. });
            (if is_new { StatusCode::CREATED } else { StatusCode::OK }, Json(outcome))
        };

    // Mark a flow as cancelled, and list the members to end.
    cancel_flow_header(FlowTarget(flow_id = body.flow_id), Body<CancelFlowHeaderRequest>(body))
        calls(CancelFlowHeader {
            flow_id,
            reason: body.reason,
            cancellation_policy: cancel_flow::policy(body.cancellation_policy.as_deref())?,
            grace_ms: body.grace_ms.unwrap_or(CANCEL_GRACE_MS),
        })
        -> Json<CancelFlowHeaderAnswer>;

    // Show a flow with its state, counts and joins.
    describe_flow(FlowTarget(flow)) calls(flow)
        -> Json<DescribeFlowAnswer> = |flow| Json(flow.ok_or_else(|| EngineError::not_found(Entity::Flow))?.into());

    // Show one tag of a flow.
    get_flow_tag(FlowTarget(flow), Segments<(String, String)>((_, key))) calls(flow, &key)
        -> Json<TagAnswer> = |value| Json(TagAnswer { key, value: value.ok_or_else(no_tag)? });

    // List the members of a flow with their states and reasons.
    list_member_statuses(FlowTarget(flow), Query<ListFlowMembersQuery>(query))
        calls(flow, query.cursor, query.limit.unwrap_or(PAGE_DEFAULT))
        -> Json<ListFlowMembersAnswer> = |page| Json(ListFlowMembersAnswer {
            members: page.members.into_iter().map(Into::into).collect(),
            next_cursor: page.next_cursor,
        });

    // Check whether a flow has members to count.
    project_flow_summary(FlowTarget(flow), NoBody) calls(flow)
        -> Json<ProjectFlowSummaryAnswer> = |projected| Json(ProjectFlowSummaryAnswer { projected });

    // Show the flow of an execution.
    resolve_execution_flow_id(Target(id)) calls(id)
        -> Json<ResolveExecutionFlowIdAnswer> = |flow_id| Json(ResolveExecutionFlowIdAnswer { flow_id });

    // Set one tag of a flow.
    set_flow_tag(
        FlowTarget(flow_id = body.flow_id),
        Segments<(String, String)>((_, key)),
        Body<SetFlowTagRequest>(body),
    ) calls(SetFlowTag { flow_id, key, value: body.value }) -> Json<SetFlowTagAnswer>;
}

/// The kind of a dependency, unless a request says.
fn dependency_kind(given: Option<String>) -> String {
    given.unwrap_or_else(|| SUCCESS_ONLY.to_owned())
}

fn no_tag() -> Refusal {
    Refusal::not_found("tag_not_found", "no such flow, or it has no tag with this key")
}

#[cfg(test)]
mod tests;
