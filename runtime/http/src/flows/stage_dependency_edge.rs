//! `POST /v1/flows/{flow_id}/edges`: adds a dependency between two members to a flow's graph.
//!
//! The dependency is only *staged*: the downstream member does not wait for it until it is applied with `POST
//! /v1/flows/{flow_id}/edges/apply`. If the request has no `edge_id`, the server generates one.

use crate::answer::Created;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::FlowTarget;
use axum::extract::State;
use leasehold_contract::StageDependencyEdge;
use leasehold_core::flow::SUCCESS_ONLY;
use leasehold_wire::{StageDependencyEdgeAnswer, StageDependencyEdgeRequest, fields};

impl Requested for StageDependencyEdgeRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: FlowTarget,
    Body(request): Body<StageDependencyEdgeRequest>,
) -> Result<Created<StageDependencyEdgeAnswer>, Refusal> {
    let given = fields::parse_optional("edge_id", request.edge_id.as_deref())?;
    let stage = StageDependencyEdge {
        flow_id: target.agreeing(request.flow_id.as_deref())?,
        edge_id: given.unwrap_or_else(|| api.options.entropy.uuid().into()),
        upstream_execution_id: fields::parse("upstream_execution_id", &request.upstream_execution_id)?,
        downstream_execution_id: fields::parse("downstream_execution_id", &request.downstream_execution_id)?,
        dependency_kind: request.dependency_kind.unwrap_or_else(|| SUCCESS_ONLY.to_owned()),
        data_passing_ref: request.data_passing_ref,
        expected_graph_revision: request.expected_graph_revision,
    };
    let upstream = stage.upstream_execution_id;
    let downstream = stage.downstream_execution_id;
    let staged = api.engine.stage_dependency_edge(stage).await.map_err(|error| match Refusal::from(error) {
        circle if circle.code() == "cycle_detected" => {
            circle.with_hint(&format!("{upstream} already waits for {downstream}"))
        }
        other => other,
    })?;
    Ok(Created(staged.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_graph_grows_by_one_dependency_at_a_known_revision() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        let edge = |upstream: &str, downstream: &str, revision: u64| {
            json!({
                "upstream_execution_id": upstream, "downstream_execution_id": downstream,
                "expected_graph_revision": revision,
            })
        };
        let answer = api.post_flow(&flow, "edges", edge(&first, &second, 2)).await;
        assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
        assert_eq!(answer.body["Staged"]["new_graph_revision"], 3);
        let mut again = edge(&first, &second, 3);
        let staged = answer.body["Staged"]["edge_id"].clone();
        again["edge_id"] = staged.clone();
        let mut odd = edge(&first, &second, 3);
        odd["dependency_kind"] = json!("whenever");
        for (body, status, code) in [
            (edge(&first, &second, 2), 409, "stale_graph_revision"),
            (edge(&first, &first, 3), 409, "self_referencing_edge"),
            (edge(&second, &first, 3), 409, "cycle_detected"),
            (edge(Harness::UNKNOWN, &first, 3), 409, "execution_not_in_flow"),
            (again.clone(), 409, "dependency_already_exists"),
            (odd, 400, "invalid_input"),
            (edge("x", &first, 3), 400, "invalid_input"),
        ] {
            let answer = api.post_flow(&flow, "edges", body).await;
            assert_eq!((answer.status.as_u16(), answer.body["code"].as_str()), (status, Some(code)), "{}", answer.body);
        }
        let answer = api.post_flow(&flow, "edges", again).await;
        assert_eq!(answer.body["details"]["edge_id"], staged);
        assert_eq!(answer.body["details"]["upstream_execution_id"], *first);
        assert_eq!(api.describe_flow(&flow).await["graph_revision"], 3);
        assert_eq!(api.state(&second).await, "waiting", "staging holds nothing back");
    }
}
