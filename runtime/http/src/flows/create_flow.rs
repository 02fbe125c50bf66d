//! `POST /v1/flows`: creates a flow (201), or returns the existing one (200).
//!
//! Without an id, the server generates one, so a retry creates a second flow. A request with `members` or `edges`
//! submits a whole flow; see [`submit_flow`].

mod submit_flow;

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::options::BodyLimits;
use crate::trace::Traced;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use leasehold_contract::{CreateFlowOutcome, SubmitFlowOutcome};
use leasehold_wire::{CreateFlowAnswer, CreateFlowRequest, CreatedFlow, fields};

impl Requested for CreateFlowRequest {
    const ADDS_WORK: bool = true;

    fn limit(limits: &BodyLimits) -> usize {
        limits.flow
    }
}

pub(crate) async fn handle(
    State(api): State<Api>,
    trace: Traced,
    Body(request): Body<CreateFlowRequest>,
) -> Result<(StatusCode, Json<CreateFlowAnswer>), Refusal> {
    let given = fields::parse_optional("flow_id", request.flow_id.as_deref())?;
    let flow_id = match given {
        Some(id) => id,
        None => api.new_flows.place(api.options.entropy.ordered_uuid(api.engine.server_time_ms().await?.0)).into(),
    };
    let namespace = api.namespace(request.namespace.as_deref())?;

    if request.members.is_some() || request.edges.is_some() {
        let members = request.members.unwrap_or_default();
        let edges = request.edges.unwrap_or_default();
        let done = submit_flow::submit(&api, &trace, flow_id, request.flow_kind, namespace, members, edges).await?;
        let ids = done.members.iter().map(|(name, id)| (name.clone(), id.plain())).collect();
        let created = |node_count, edge_count| CreatedFlow {
            flow_id,
            node_count: Some(node_count),
            edge_count: Some(edge_count),
            members: Some(done.members),
            ids: Some(ids),
        };
        return Ok(match done.outcome {
            SubmitFlowOutcome::Submitted { node_count, edge_count } => {
                (StatusCode::CREATED, Json(CreateFlowAnswer::Submitted(created(node_count, edge_count))))
            }
            SubmitFlowOutcome::AlreadySatisfied { node_count, edge_count } => {
                (StatusCode::OK, Json(CreateFlowAnswer::AlreadySatisfied(created(node_count, edge_count))))
            }
        });
    }

    let flow = CreatedFlow { flow_id, node_count: None, edge_count: None, members: None, ids: None };
    Ok(match api.engine.create_flow(flow_id, request.flow_kind, namespace).await? {
        CreateFlowOutcome::Created { .. } => (StatusCode::CREATED, Json(CreateFlowAnswer::Created(flow))),
        CreateFlowOutcome::AlreadySatisfied { .. } => (StatusCode::OK, Json(CreateFlowAnswer::AlreadySatisfied(flow))),
    })
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_flow_is_created_once() {
        let api = Harness::new().await;
        let flow = "11111111-2222-4333-8444-555555555555";
        let body = json!({"flow_id": flow, "flow_kind": "deploy", "namespace": "tenant", "now": 1});
        let answer = api.send(Method::POST, "/v1/flows", Some(body.clone())).await;
        assert_eq!((answer.status, answer.body), (StatusCode::CREATED, json!({"Created": {"flow_id": flow}})));
        let answer = api.send(Method::POST, "/v1/flows", Some(body)).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"AlreadySatisfied": {"flow_id": flow}})));
        assert_ne!(api.flow().await, api.flow().await, "without an id");
    }

    #[tokio::test]
    async fn bad_arguments_create_nothing() {
        let api = Harness::new().await;
        for (field, value, status) in [
            ("flow_id", json!("x"), 400),
            ("namespace", json!(""), 400),
            ("flow_kind", json!("x".repeat(257)), 400),
            ("member", json!([]), 422),
        ] {
            let mut body = json!({"flow_kind": "deploy", "namespace": "tenant"});
            body[field] = value;
            let answer = api.send(Method::POST, "/v1/flows", Some(body)).await;
            assert_eq!(answer.status.as_u16(), status, "{field}: {}", answer.body);
        }
        for partition in 0..crate::testing::PARTITIONS {
            let answer = api.send(Method::GET, &format!("/v1/flows?partition={partition}"), None).await;
            assert_eq!(answer.body, json!({"flows": []}));
        }
    }
}
