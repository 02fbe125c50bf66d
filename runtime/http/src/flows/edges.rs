//! Dependencies (edges) between the members of a flow, and their joins.

use crate::body::{Body, NoBody};
use crate::error::Refusal;
use crate::handlers::{handlers, requests};
use crate::ids;
use crate::path::{EdgeTarget, FlowTarget, Target};
use crate::query::Query;
use axum::Json;
use leasehold_contract::{ApplyDependencyToChild, EdgeDirection, ResolveDependency, SetEdgeGroupPolicy};
use leasehold_core::error::{EngineError, Entity};
use leasehold_core::state::TerminalOutcome;
use leasehold_wire::{
    ApplyDependencyToChildAnswer, ApplyDependencyToChildRequest, DrainSiblingCancelGroupAnswer, EdgeView,
    EvaluateFlowEligibilityAnswer, ListEdgesAnswer, ListEdgesQuery, ReconcileSiblingCancelGroupAnswer,
    ResolveDependencyAnswer, ResolveDependencyRequest, SetEdgeGroupPolicyAnswer, SetEdgeGroupPolicyRequest,
};

requests!(ApplyDependencyToChildRequest, ResolveDependencyRequest, SetEdgeGroupPolicyRequest);

// Each row defines the handler of one operation: `name(extractors) calls(arguments) -> Response = |outcome| response;`.
// The extractors read the request, and `calls` has the arguments of the engine's method `name`. Without the closure,
// the response is the outcome as JSON. `Target` is the execution's id in the path. `FlowTarget` is the flow's id in the
// path. With `= body.field`, a body that names another id is refused.
handlers! {
    api;

    // Make a member wait for a staged dependency.
    apply_dependency_to_child(FlowTarget(flow_id = body.flow_id), Body<ApplyDependencyToChildRequest>(body))
        calls(ApplyDependencyToChild {
            flow_id,
            edge_id: ids::parse("edge_id", &body.edge_id)?,
            downstream_execution_id: ids::parse("downstream_execution_id", &body.downstream_execution_id)?,
            upstream_execution_id: ids::parse("upstream_execution_id", &body.upstream_execution_id)?,
            graph_revision: body.graph_revision,
            dependency_kind: super::dependency_kind(body.dependency_kind),
            data_passing_ref: body.data_passing_ref,
        })
        -> Json<ApplyDependencyToChildAnswer>;

    // Show one dependency of a flow.
    describe_edge(FlowTarget(flow), EdgeTarget(edge)) calls(flow, edge)
        -> Json<EdgeView> = |edge| Json(edge.ok_or_else(|| EngineError::not_found(Entity::Edge))?.into());

    // Drop the list of members that a satisfied join cancels.
    drain_sibling_cancel_group(FlowTarget(flow), Target(downstream), NoBody) calls(flow, downstream)
        -> Json<DrainSiblingCancelGroupAnswer> = |outcome| Json(DrainSiblingCancelGroupAnswer { outcome });

    // Check whether a member's dependencies allow it to run.
    evaluate_flow_eligibility(Target(id)) calls(id)
        -> Json<EvaluateFlowEligibilityAnswer> = |status| Json(EvaluateFlowEligibilityAnswer { status });

    // List the dependencies that enter or leave a member.
    list_edges(FlowTarget(flow), Query<ListEdgesQuery>(query)) calls(flow, direction(&query)?)
        -> Json<ListEdgesAnswer> = |edges| Json(ListEdgesAnswer { edges: edges.into_iter().map(Into::into).collect() });

    // Drop a join's list of members to cancel if it is finished or stale.
    reconcile_sibling_cancel_group(FlowTarget(flow), Target(downstream), NoBody) calls(flow, downstream)
        -> Json<ReconcileSiblingCancelGroupAnswer> = |outcome| Json(ReconcileSiblingCancelGroupAnswer { outcome });

    // Resolve one dependency with the outcome of its upstream member.
    resolve_dependency(FlowTarget(flow_id = body.flow_id), EdgeTarget(edge_id), Body<ResolveDependencyRequest>(body))
        calls(ResolveDependency {
            flow_id,
            edge_id,
            downstream_execution_id: ids::parse("downstream_execution_id", &body.downstream_execution_id)?,
            upstream_execution_id: ids::parse("upstream_execution_id", &body.upstream_execution_id)?,
            upstream_outcome: outcome(&body.upstream_outcome)?,
        })
        -> Json<ResolveDependencyAnswer>;

    // Set how many of a member's dependencies must succeed.
    set_edge_group_policy(FlowTarget(flow_id), Target(downstream_execution_id), Body<SetEdgeGroupPolicyRequest>(policy))
        calls(SetEdgeGroupPolicy { flow_id, downstream_execution_id, policy }) -> Json<SetEdgeGroupPolicyAnswer>;
}

/// Parses the outcome of an upstream. `failure` is an older word for `failed`.
fn outcome(text: &str) -> Result<TerminalOutcome, Refusal> {
    let text = if text == "failure" { "failed" } else { text };
    let unknown = || {
        Refusal::invalid_input(format!(
            "upstream_outcome: {} is not a known outcome; use success, failed, cancelled, expired or skipped",
            text.escape_debug()
        ))
    };
    TerminalOutcome::parse(text).ok_or_else(unknown)
}

fn direction(query: &ListEdgesQuery) -> Result<EdgeDirection, Refusal> {
    match (&query.outgoing, &query.incoming) {
        (Some(id), None) => ids::parse("outgoing", id).map(EdgeDirection::Outgoing),
        (None, Some(id)) => ids::parse("incoming", id).map(EdgeDirection::Incoming),
        _ => Err(Refusal::invalid_input("outgoing and incoming: give exactly one of them")),
    }
}

#[cfg(test)]
mod tests;
