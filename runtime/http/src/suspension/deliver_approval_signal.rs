//! `POST /v1/executions/{execution_id}/approval-signal`: sends an approval to a suspended execution.
//!
//! The caller acts on behalf of a person whom it has authenticated itself. So unlike the route `signal`, this one needs
//! no waitpoint token. The lane defaults to the execution's own.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use leasehold_contract::{DeliverApproval, SignalOutcome, WaitpointName};
use leasehold_core::error::EngineError;
use leasehold_wire::{DeliverApprovalSignalRequest, fields};

const ONE_NAME: &str = "waitpoint_id and waitpoint_key: give exactly one of them";

impl Requested for DeliverApprovalSignalRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<DeliverApprovalSignalRequest>,
) -> Result<Json<SignalOutcome>, Refusal> {
    let waitpoint = match (request.waitpoint_id, request.waitpoint_key) {
        (Some(id), None) => WaitpointName::Id(fields::parse("waitpoint_id", &id)?),
        (None, Some(key)) => WaitpointName::Key(key),
        (Some(_), Some(_)) => return Err(Refusal::invalid_input(ONE_NAME)),
        (None, None) => {
            let error = "invalid JSON: missing field `waitpoint_id`";
            return Err(Refusal::worded(StatusCode::UNPROCESSABLE_ENTITY, error, "invalid_input", ONE_NAME));
        }
    };
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let lane_id = match &request.lane_id {
        Some(text) => fields::parse("lane_id", text)?,
        None => {
            let info = api.engine.read_execution_info(execution_id).await?;
            info.ok_or_else(EngineError::execution_not_found)?.lane_id
        }
    };
    let signal_id = api.signal_id(request.signal_id.as_deref())?;
    let key = request.idempotency_suffix;
    let mut args = DeliverApproval::new(execution_id, lane_id, waitpoint, signal_id, request.signal_name, key);
    args.source_identity = request.source_identity;
    args.signal_dedup_ttl_ms = request.signal_dedup_ttl_ms.unwrap_or(args.signal_dedup_ttl_ms);
    args.max_signals_per_execution = request.max_signals_per_execution.unwrap_or(args.max_signals_per_execution);
    Ok(Json(api.engine.deliver_approval_signal(args).await?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};
    use serde_json::Value;

    #[tokio::test]
    async fn an_approval_needs_no_token_and_counts_once() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let body =
            json!({"waitpoint_id": waiting.waitpoint_id, "signal_name": "approved", "idempotency_suffix": "ann"});
        let answer = api.post(&waiting.id, "approval-signal", body.clone()).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["Accepted"]["effect"], "resume_condition_satisfied");
        let again = api.post(&waiting.id, "approval-signal", body).await;
        assert_eq!(again.body["Duplicate"]["existing_signal_id"], answer.body["Accepted"]["signal_id"]);
        assert_eq!(api.state(&waiting.id).await, "resumable");
    }

    #[tokio::test]
    async fn a_key_names_the_waitpoint_also_after_the_resume() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let listed = api.send(Method::GET, &format!("/v1/executions/{}/pending-waitpoints", waiting.id), None).await;
        let key = &listed.body["waitpoints"][0]["waitpoint_key"];
        let vote = |id: Option<&str>, key: &Value| {
            json!({
                "waitpoint_id": id, "waitpoint_key": key, "signal_name": "approved", "idempotency_key": "ann",
            })
        };
        for (body, expected) in [
            (vote(None, &json!("other")), "no such waitpoint"),
            (vote(None, &Value::Null), "waitpoint_id and waitpoint_key: give exactly one of them"),
            (vote(Some(&waiting.waitpoint_id), key), "waitpoint_id and waitpoint_key: give exactly one of them"),
        ] {
            assert_eq!(api.post(&waiting.id, "approval-signal", body).await.body["message"], expected);
        }
        let unnamed = api.post(Harness::UNKNOWN, "approval-signal", vote(None, &Value::Null)).await;
        assert_eq!((unnamed.status.as_u16(), unnamed.error()), (422, "invalid JSON: missing field `waitpoint_id`"));
        let answer = api.post(&waiting.id, "approval-signal", vote(None, key)).await.body;
        assert_eq!(answer["Accepted"]["effect"], "resume_condition_satisfied", "{answer}");
        let again = api.post(&waiting.id, "approval-signal", vote(None, key)).await.body;
        assert_eq!(again["Duplicate"]["existing_signal_id"], answer["Accepted"]["signal_id"]);
    }

    #[tokio::test]
    async fn another_lane_and_what_does_not_exist_are_refused() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let mut body = json!({
            "waitpoint_id": waiting.waitpoint_id, "signal_name": "approved", "idempotency_suffix": "", "lane_id": "post",
        });
        let answer = api.post(&waiting.id, "approval-signal", body.clone()).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert_eq!(answer.error(), "invalid_input: lane_mismatch: args.lane_id=post exec_core.lane_id=mail");
        body["waitpoint_id"] = json!("00000000-0000-4000-8000-000000000001");
        let answer = api.post(&waiting.id, "approval-signal", body.clone()).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "waitpoint_not_found"));
        body["lane_id"] = json!(null);
        let answer = api.post(Harness::UNKNOWN, "approval-signal", body).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
        assert_eq!(api.state(&waiting.id).await, "suspended");
    }
}
