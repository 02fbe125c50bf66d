//! `POST /v1/flows/{flow_id}/edges/apply`: make a member wait for a staged
//! dependency.

use super::dependency_kind;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::ids;
use crate::path::FlowTarget;
use axum::Json;
use axum::extract::State;
use leasehold_contract::ApplyDependencyToChild;
use leasehold_wire::{ApplyDependencyToChildAnswer, ApplyDependencyToChildRequest};

impl Requested for ApplyDependencyToChildRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: FlowTarget,
    Body(request): Body<ApplyDependencyToChildRequest>,
) -> Result<Json<ApplyDependencyToChildAnswer>, Refusal> {
    let apply = ApplyDependencyToChild {
        flow_id: target.agreeing(request.flow_id.as_deref())?,
        edge_id: ids::parse("edge_id", &request.edge_id)?,
        downstream_execution_id: ids::parse("downstream_execution_id", &request.downstream_execution_id)?,
        upstream_execution_id: ids::parse("upstream_execution_id", &request.upstream_execution_id)?,
        graph_revision: request.graph_revision,
        dependency_kind: dependency_kind(request.dependency_kind),
        data_passing_ref: request.data_passing_ref,
    };
    Ok(Json(api.engine.apply_dependency_to_child(apply).await?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_member_waits_for_what_is_applied() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        let mut edge = json!({
            "upstream_execution_id": first, "downstream_execution_id": second, "expected_graph_revision": 2,
            "graph_revision": 3,
        });
        let staged = api.post_flow(&flow, "edges", edge.clone()).await;
        edge["edge_id"] = staged.body["Staged"]["edge_id"].clone();
        let answer = api.post_flow(&flow, "edges/apply", edge.clone()).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"Applied": {"unsatisfied_count": 1}})));
        assert_eq!(api.state(&second).await, "waiting_children");
        assert_eq!(api.post_flow(&flow, "edges/apply", edge).await.body, json!("AlreadyApplied"));
    }
}
