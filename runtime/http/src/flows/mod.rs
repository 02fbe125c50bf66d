//! The routes that create, cancel and read flows, which are graphs of executions that depend on each other.

mod cancel_flow;
mod cascade_completion;
mod create_flow;
mod list_flows;
mod stage_dependency_edge;

// The handlers of the operations that are marked `by_hand` in the table of operations. `table.rs` finds each under
// its operation's name, so a handler that serves several operations has several names.
pub(crate) use cancel_flow::handle as cancel_flow;
pub(crate) use cascade_completion::handle as cascade_completion;
pub(crate) use create_flow::{handle as create_flow, handle as submit_flow};
pub(crate) use list_flows::handle as list_flows;
pub(crate) use stage_dependency_edge::handle as stage_dependency_edge;

use crate::api::Api;
use crate::body::{Body, NoBody, Requested};
use crate::error::Refusal;
use crate::path::{FlowTarget, Segments, Target};
use crate::query::Query;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::NoContent;
use leasehold_contract::AddOutcome;
use leasehold_wire::{AddExecutionToFlowRequest, ListFlowMembersAnswer, ListFlowMembersQuery, TagAnswer, fields};

/// Records that a member of a cancelled flow has been ended.
pub(crate) async fn ack_cancel_member(
    State(api): State<Api>,
    FlowTarget(flow): FlowTarget,
    Target(member): Target,
    _: NoBody,
) -> Result<NoContent, Refusal> {
    api.engine.ack_cancel_member(flow, member).await?;
    Ok(NoContent)
}

impl Requested for AddExecutionToFlowRequest {}

pub(crate) async fn add_execution_to_flow(
    State(api): State<Api>,
    target: FlowTarget,
    Body(body): Body<AddExecutionToFlowRequest>,
) -> Result<(StatusCode, Json<AddOutcome>), Refusal> {
    let flow = target.agreeing(body.flow_id.as_deref())?;
    let outcome = api.engine.add_execution_to_flow(flow, fields::parse("execution_id", &body.execution_id)?).await?;
    let is_new = matches!(outcome, AddOutcome::Added { .. });
    Ok((if is_new { StatusCode::CREATED } else { StatusCode::OK }, Json(outcome)))
}

pub(crate) async fn get_flow_tag(
    State(api): State<Api>,
    FlowTarget(flow): FlowTarget,
    Segments((_, key)): Segments<(String, String)>,
) -> Result<Json<TagAnswer>, Refusal> {
    let missing = || Refusal::not_found("tag_not_found", "no such flow, or it has no tag with this key");
    let value = api.engine.get_flow_tag(flow, &key).await?.ok_or_else(missing)?;
    Ok(Json(TagAnswer { key, value }))
}

pub(crate) async fn list_flow_members(
    State(api): State<Api>,
    FlowTarget(flow): FlowTarget,
    Query(query): Query<ListFlowMembersQuery>,
) -> Result<Json<ListFlowMembersAnswer>, Refusal> {
    let page = api.engine.list_flow_members(flow, query.cursor, query.limit.unwrap_or(fields::PAGE_DEFAULT)).await?;
    let members = page.members.into_iter().map(Into::into).collect();
    Ok(Json(ListFlowMembersAnswer { members, next_cursor: page.next_cursor }))
}

#[cfg(test)]
mod edge_tests;
#[cfg(test)]
mod tests;
