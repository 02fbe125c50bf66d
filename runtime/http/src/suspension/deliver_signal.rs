//! `POST /v1/executions/{execution_id}/signal`: sends a signal to a waitpoint.
//!
//! The request must include the waitpoint's signed token in `waitpoint_token`. The engine verifies that token first, so
//! a sender without it learns nothing about the waitpoint.
//!
//! If the request has no `signal_id`, the server generates a new one each time. A retry is then recognised as a
//! duplicate only if it has an idempotency key.
//!
//! A string in `payload` is base64, and any other JSON value there is the payload itself. `payload_json` takes every
//! JSON value as it is, including strings.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::options::BodyLimits;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::{DeliverSignal, SignalOutcome};
use leasehold_core::command::{
    DEFAULT_MAX_SIGNALS_PER_EXECUTION, DEFAULT_SIGNAL_DEDUP_TTL_MS, DEFAULT_SIGNAL_ENCODING,
};
use leasehold_core::token::WaitpointToken;
use leasehold_wire::{Base64, DeliverSignalRequest, fields};
use serde::Deserialize;
use serde_json::value::RawValue;

/// The default of `target_scope`, a label that the engine stores with the signal but does not interpret.
const SCOPE_DEFAULT: &str = "waitpoint";

impl Requested for DeliverSignalRequest {
    fn limit(limits: &BodyLimits) -> usize {
        limits.signal
    }
}

/// Reads `payload`: a string as base64, other JSON as its text.
fn bytes_of(payload: &RawValue) -> Result<Base64, Refusal> {
    if !payload.get().starts_with('"') {
        return Ok(payload.get().as_bytes().to_vec().into());
    }
    Base64::deserialize(payload).map_err(|error| Refusal::invalid_input(format!("payload: not base64: {error}")))
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<DeliverSignalRequest>,
) -> Result<Json<SignalOutcome>, Refusal> {
    let bytes = request.payload.as_deref().map(bytes_of).transpose()?;
    let payload = request.payload_json.or_base64(bytes, request.payload_encoding, ["payload_json", "payload"])?;
    let signal = DeliverSignal {
        // The body may repeat the path's id, but must not name another.
        execution_id: target.agreeing(request.execution_id.as_deref())?,
        waitpoint_id: fields::parse("waitpoint_id", &request.waitpoint_id)?,
        signal_id: api.signal_id(request.signal_id.as_deref())?,
        signal_name: request.signal_name,
        signal_category: request.signal_category,
        source_type: request.source_type,
        source_identity: request.source_identity,
        payload: payload.bytes,
        payload_encoding: payload.encoding.unwrap_or_else(|| DEFAULT_SIGNAL_ENCODING.to_owned()),
        correlation_id: request.correlation_id,
        idempotency_key: request.idempotency_key,
        target_scope: request.target_scope.unwrap_or_else(|| SCOPE_DEFAULT.to_owned()),
        created_at: request.created_at.map(Into::into),
        dedup_ttl_ms: request.dedup_ttl_ms.unwrap_or(DEFAULT_SIGNAL_DEDUP_TTL_MS),
        resume_delay_ms: request.resume_delay_ms,
        max_signals_per_execution: request.max_signals_per_execution.unwrap_or(DEFAULT_MAX_SIGNALS_PER_EXECUTION),
        // The engine rejects an empty token with `missing_token`, so a missing one needs no check here.
        waitpoint_token: request.waitpoint_token.unwrap_or_else(|| WaitpointToken::new("")),
    };
    Ok(Json(api.engine.deliver_signal(signal).await?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, base64, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_signal_resumes_and_a_repeat_is_a_duplicate() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let mut signal = waiting.signal("approved");
        signal["idempotency_key"] = json!("once");
        let answer = api.post(&waiting.id, "signal", signal.clone()).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["Accepted"]["effect"], "resume_condition_satisfied");
        assert_eq!(api.state(&waiting.id).await, "resumable");
        let again = api.post(&waiting.id, "signal", signal).await;
        let first = &answer.body["Accepted"]["signal_id"];
        assert_eq!(again.body, json!({"Duplicate": {"existing_signal_id": first}}));
    }

    #[tokio::test]
    async fn a_signal_may_hold_what_it_resumes_back() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let mut signal = waiting.signal("approved");
        signal["resume_delay_ms"] = json!(5000);
        assert_eq!(api.post(&waiting.id, "signal", signal).await.status, StatusCode::OK);
        assert_eq!(api.state(&waiting.id).await, "delayed");
    }

    #[tokio::test]
    async fn who_was_not_told_of_the_waitpoint_learns_nothing() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let other = api.suspended("mail").await;
        let unknown = "00000000-0000-4000-8000-000000000001";
        for (field, value, error) in [
            ("waitpoint_token", json!(""), "missing_token: "),
            ("waitpoint_token", json!("k1"), "invalid_token: "),
            ("waitpoint_token", other.signal("x")["waitpoint_token"].clone(), "invalid_token: "),
            ("waitpoint_id", json!(unknown), "invalid_token: "),
            ("waitpoint_id", json!("x"), "invalid_input: waitpoint_id"),
            ("signal_name", json!("__timeout__"), "invalid_input: reserved_signal_name: __timeout__"),
            ("payload", json!(base64(&vec![0; 65_537])), "payload_too_large: "),
        ] {
            let mut signal = waiting.signal("approved");
            signal[field] = value;
            let answer = api.post(&waiting.id, "signal", signal).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{error}: {}", answer.body);
            assert!(answer.error().starts_with(error), "{error}: {}", answer.body);
        }
        assert_eq!(api.state(&waiting.id).await, "suspended");
    }

    #[tokio::test]
    async fn its_body_has_a_limit_of_its_own() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let mut signal = waiting.signal("approved");
        signal["payload"] = json!("A".repeat(256 << 10));
        let answer = api.post(&waiting.id, "signal", signal).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::PAYLOAD_TOO_LARGE, "payload_too_large"));
        assert_eq!(answer.body["limit_bytes"], 256 << 10);
    }

    #[tokio::test]
    async fn fields_of_the_wire_protocol_without_effect_are_accepted() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let mut signal = waiting.signal("paid");
        (signal["now"], signal["signal_maxlen"]) = (json!(5), json!(1000));
        assert_eq!(api.post(&waiting.id, "signal", signal).await.status, StatusCode::OK);
    }
}
