//! `POST /v1/admin/rotate-waitpoint-secret`: replaces the key that signs waitpoint tokens, in every partition.
//!
//! The previous key still verifies tokens for a grace period, which the request or else the server's configuration
//! sets.
//!
//! Only one rotation runs at a time, and others get 429. After 120 s the response is 504, and a retry is safe. The
//! response lists the partitions that failed. It is an error only if all of them failed. A request with
//! `per_partition` gets each partition's own result, and no error even then.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use leasehold_contract::{PartitionRotation, RotateHmacSecret};
use leasehold_core::error::{EngineError, ValidationKind};
use leasehold_wire::{RotateWaitpointHmacSecretAllAnswer, RotateWaitpointHmacSecretAllRequest, RotationView};
use std::time::Duration;

/// The time limit of a rotation.
const LONGEST: Duration = Duration::from_secs(120);

impl Requested for RotateWaitpointHmacSecretAllRequest {}

fn view(PartitionRotation { partition, result }: PartitionRotation) -> RotationView {
    match result {
        Ok(result) => RotationView::Accepted { partition, result },
        Err(error) => RotationView::Refused { partition, error: Box::new(Refusal::from(error).into()) },
    }
}

/// Returns true if a partition has rejected the key itself: it is malformed, or its id belongs to another secret.
fn is_callers_mistake(error: &EngineError) -> bool {
    match error.root() {
        EngineError::Validation { kind, .. } => *kind != ValidationKind::Corruption,
        other => matches!(other, EngineError::Conflict { .. }),
    }
}

/// Returns the response for a rotation that has failed in every partition.
fn refusal(error: EngineError) -> Refusal {
    let status = match error.root() {
        _ if is_callers_mistake(&error) => StatusCode::BAD_REQUEST,
        // The stored key ring cannot be read.
        EngineError::Validation { .. } => StatusCode::INTERNAL_SERVER_ERROR,
        _ => return error.into(),
    };
    Refusal::from(error).with_status(status)
}

pub(crate) async fn handle(
    State(api): State<Api>,
    Body(request): Body<RotateWaitpointHmacSecretAllRequest>,
) -> Result<Json<RotateWaitpointHmacSecretAllAnswer>, Refusal> {
    // This lock keeps out other changes of the signing keys until the handler returns.
    let _alone = api.keys_alone()?;
    let new_kid = request.new_kid;
    let rotate = RotateHmacSecret {
        new_kid: new_kid.clone(),
        new_secret_hex: request.new_secret_hex,
        grace_ms: request.grace_ms.unwrap_or(api.options.hmac_grace_ms),
    };
    let late = |_| Refusal::late("the rotation took longer than 120 s; it is safe to retry");
    let rotated = tokio::time::timeout(LONGEST, api.engine.rotate_waitpoint_hmac_secret_all(rotate));
    let outcomes = rotated.await.map_err(late)??;

    // Count the partitions that accepted the key, and list those that failed.
    let partitions = if request.per_partition { outcomes.iter().cloned().map(view).collect() } else { Vec::new() };
    let mut answer = RotateWaitpointHmacSecretAllAnswer { rotated: 0, failed: Vec::new(), new_kid, partitions };
    let mut first_error = None;
    for outcome in outcomes {
        match outcome.result {
            Ok(_) => answer.rotated += 1,
            Err(error) => {
                answer.failed.push(outcome.partition);
                first_error = first_error.or(Some(error));
            }
        }
    }

    // If every partition rejects the key itself, that is the caller's mistake and needs no log line.
    if let Some(error) = first_error.as_ref().filter(|error| answer.rotated > 0 || !is_callers_mistake(error)) {
        tracing::warn!(
            partitions = ?answer.failed,
            %error,
            "some partitions failed to rotate the signing key; they may still use the old key, so send the same \
             request again"
        );
    }

    match first_error.filter(|_| !request.per_partition) {
        Some(error) if answer.rotated == 0 => Err(refusal(error)),
        _ => Ok(Json(answer)),
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Answer, Harness, PARTITIONS, json};
    use axum::http::{Method, StatusCode};
    use serde_json::Value;
    use std::sync::Arc;

    async fn rotate(api: &Harness, body: Value) -> Answer {
        api.send(Method::POST, "/v1/admin/rotate-waitpoint-secret", Some(body)).await
    }

    #[tokio::test]
    async fn a_token_of_the_key_before_verifies_until_its_grace_is_over() {
        let api = Harness::new().await;
        let (waiting, late) = (api.suspended("mail").await, api.suspended("mail").await);
        let body = json!({"new_kid": "k2", "new_secret_hex": "cd".repeat(32), "grace_ms": 500});
        let answer = rotate(&api, body.clone()).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"rotated": PARTITIONS, "failed": [], "new_kid": "k2"}));
        assert_eq!(rotate(&api, body).await.body, answer.body, "a repeat");
        api.advance(500);
        assert_eq!(api.post(&waiting.id, "signal", waiting.signal("go")).await.status, StatusCode::OK);
        api.advance(1);
        let answer = api.post(&late.id, "signal", late.signal("go")).await;
        assert_eq!(answer.body["code"], "token_expired");
        assert_eq!(
            api.suspended("mail").await.signal("x")["waitpoint_token"].as_str().unwrap().split(':').next(),
            Some("k2")
        );
    }

    #[tokio::test]
    async fn only_one_rotation_runs_at_a_time() {
        let api = Harness::new().await;
        let body = json!({"new_kid": "k2", "new_secret_hex": "cd".repeat(32)});
        let (first, second) = tokio::join!(rotate(&api, body.clone()), rotate(&api, body.clone()));
        assert_eq!(first.status, StatusCode::OK, "{}", first.body);
        assert_eq!((second.status, second.body["retryable"].as_bool()), (StatusCode::TOO_MANY_REQUESTS, Some(true)));
        assert_eq!(rotate(&api, body).await.status, StatusCode::OK, "afterwards there is room");
    }

    #[tokio::test]
    async fn a_partition_that_does_not_take_the_key_is_named() {
        let api = Harness::new().await;
        // A partition without a key generates its own `k1` to sign its first token, so it rejects another `k1`.
        let waiting = api.suspended("mail").await;
        let home: u16 = waiting.id.trim_start_matches("{fp:").split('}').next().unwrap().parse().unwrap();
        let answer = rotate(&api, json!({"new_kid": "k1", "new_secret_hex": "cd".repeat(32)})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body, json!({"rotated": PARTITIONS - 1, "failed": [home], "new_kid": "k1"}));
    }

    #[test]
    fn a_fault_of_the_server_is_not_blamed_on_the_request() {
        use axum::response::IntoResponse;
        use leasehold_core::error::EngineError;
        for (error, status) in [
            (EngineError::corruption("keyring", "kid", "?"), StatusCode::INTERNAL_SERVER_ERROR),
            (EngineError::OutcomeUnknown { op: "rotate" }, StatusCode::SERVICE_UNAVAILABLE),
            (EngineError::PartitionUnavailable { partition: 1, retry_after_ms: 5 }, StatusCode::SERVICE_UNAVAILABLE),
        ] {
            assert_eq!(super::refusal(error).into_response().status(), status);
        }
    }

    #[tokio::test]
    async fn a_key_that_no_partition_takes_is_refused() {
        let api = Harness::new().await;
        api.seed().await;
        let log = Arc::new(tempfile::tempfile().unwrap());
        let warnings = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(log.clone());
        let _logging = tracing::subscriber::set_default(warnings.finish());
        for (kid, secret, grace, code) in [
            ("a:b", "ab", 1, "invalid_kid"),
            ("k2", "abc", 1, "invalid_secret_hex"),
            ("k2", "", 1, "invalid_secret_hex"),
            ("k2", "ab", 1_u64 << 53, "invalid_grace_ms"),
            ("k1", "ab", 1, "rotation_conflict"),
        ] {
            let answer = rotate(&api, json!({"new_kid": kid, "new_secret_hex": secret, "grace_ms": grace})).await;
            assert_eq!((answer.status, answer.body["code"].as_str()), (StatusCode::BAD_REQUEST, Some(code)));
        }
        assert_eq!(log.metadata().unwrap().len(), 0, "the caller's mistake is no warning");
    }
}
