//! `POST /v1/flows`: a new flow (201), or the one that exists (200). Its id is
//! minted where it is left out; then a repeat makes another flow. With
//! `members` or `edges` it is a whole one, see [`super::submit_flow`].

use super::submit_flow::{self, Edge, Member};
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::ids;
use crate::options::BodyLimits;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use leasehold_contract::{CreateFlowOutcome, SubmitFlowOutcome};
use leasehold_core::ids::{ExecutionId, FlowId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Request {
    #[serde(default)]
    flow_id: Option<String>,
    #[serde(alias = "kind")]
    flow_kind: String,
    #[serde(default)]
    namespace: Option<String>,
    #[serde(default)]
    members: Option<Vec<Member>>,
    #[serde(default)]
    edges: Option<Vec<Edge>>,
}

impl Requested for Request {
    fn limit(limits: &BodyLimits) -> usize {
        limits.flow
    }
}

/// The counts and members of a flow submitted as a whole.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Whole {
    node_count: u32,
    edge_count: u32,
    /// The execution of each member.
    members: BTreeMap<String, ExecutionId>,
    /// The same in the spelling without braces.
    ids: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Told {
    flow_id: FlowId,
    #[serde(flatten)]
    whole: Option<Whole>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) enum Answer {
    Created(Told),
    Submitted(Told),
    AlreadySatisfied(Told),
}

pub(crate) async fn handle(
    State(api): State<Api>,
    Body(request): Body<Request>,
) -> Result<(StatusCode, Json<Answer>), Refusal> {
    let given = ids::parse_optional("flow_id", request.flow_id.as_deref())?;
    let flow_id = match given {
        Some(id) => id,
        None => api.new_flows.place(api.entropy.ordered_uuid(api.engine.server_time_ms().await?.0)).into(),
    };
    let namespace = ids::or_default("namespace", request.namespace.as_deref())?;
    if request.members.is_some() || request.edges.is_some() {
        let (members, edges) = (request.members.unwrap_or_default(), request.edges.unwrap_or_default());
        let done = submit_flow::submit(&api, flow_id, request.flow_kind, namespace, members, edges).await?;
        let ids = done.members.iter().map(|(name, id)| (name.clone(), id.plain())).collect();
        let told = |node_count, edge_count| Told {
            flow_id,
            whole: Some(Whole { node_count, edge_count, members: done.members, ids }),
        };
        return Ok(match done.outcome {
            SubmitFlowOutcome::Submitted { node_count, edge_count } => {
                (StatusCode::CREATED, Json(Answer::Submitted(told(node_count, edge_count))))
            }
            SubmitFlowOutcome::AlreadySatisfied { node_count, edge_count } => {
                (StatusCode::OK, Json(Answer::AlreadySatisfied(told(node_count, edge_count))))
            }
        });
    }
    Ok(match api.engine.create_flow(flow_id, request.flow_kind, namespace).await? {
        CreateFlowOutcome::Created { flow_id } => {
            (StatusCode::CREATED, Json(Answer::Created(Told { flow_id, whole: None })))
        }
        CreateFlowOutcome::AlreadySatisfied { flow_id } => {
            (StatusCode::OK, Json(Answer::AlreadySatisfied(Told { flow_id, whole: None })))
        }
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
