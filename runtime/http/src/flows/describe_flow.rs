//! `GET /v1/flows/{flow_id}`: the state of a flow, its counts of members by state, and its joins.

use crate::api::Api;
use crate::error::Refusal;
use crate::path::FlowTarget;
use axum::Json;
use axum::extract::State;
use leasehold_core::error::{EngineError, Entity};
use leasehold_wire::DescribeFlowAnswer;

pub(crate) async fn handle(
    State(api): State<Api>,
    FlowTarget(flow_id): FlowTarget,
) -> Result<Json<DescribeFlowAnswer>, Refusal> {
    let flow = api.engine.describe_flow(flow_id).await?;
    let flow = flow.ok_or_else(|| EngineError::not_found(Entity::Flow))?;
    Ok(Json(flow.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_flow_shows_its_members_its_joins_and_what_it_is_doing() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let shown = api.describe_flow(&flow).await;
        assert_eq!((&shown["public_flow_state"], &shown["graph_revision"]), (&json!("open"), &json!(0)));
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        api.depend(&flow, &first, &second).await;
        let shown = api.describe_flow(&flow).await;
        assert_eq!(shown["public_flow_state"], "blocked");
        assert_eq!((&shown["node_count"], &shown["edge_count"]), (&json!(2), &json!(1)));
        assert_eq!(shown["graph_revision"], 3);
        assert_eq!(shown["summary"]["members_waiting_children"], 1);
        assert_eq!(shown["summary"]["total_members"], 2);
        let group = json!({
            "downstream_execution_id": second, "policy": {"kind": "all_of"}, "total_deps": 1, "satisfied_count": 0,
            "failed_count": 0, "skipped_count": 0, "running_count": 1, "group_state": "pending",
        });
        assert_eq!(shown["edge_groups"], json!([group]));
        api.complete(&first).await;
        let shown = api.describe_flow(&flow).await;
        assert_eq!(shown["edge_groups"][0]["group_state"], "satisfied");
        assert_eq!(api.state(&second).await, "waiting");
        api.complete(&second).await;
        assert_eq!(api.describe_flow(&flow).await["public_flow_state"], "completed");
    }

    #[tokio::test]
    async fn an_unknown_flow_is_not_found_and_a_malformed_id_is_refused() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, "/v1/flows/00000000-0000-4000-8000-000000000001", None).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "flow_not_found"));
        let answer = api.send(Method::GET, "/v1/flows/x", None).await;
        assert!(answer.error().starts_with("invalid_input: flow_id"), "{}", answer.body);
    }
}
