//! `POST /v1/admin/seed-waitpoint-secret`: installs the first key that signs waitpoint tokens, in every partition.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use leasehold_contract::SeedHmacSecret;
use leasehold_core::token::Seeded;
use leasehold_wire::SeedWaitpointHmacSecretRequest;

impl Requested for SeedWaitpointHmacSecretRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    Body(request): Body<SeedWaitpointHmacSecretRequest>,
) -> Result<(StatusCode, Json<Seeded>), Refusal> {
    // This lock keeps out other changes of the signing keys until the handler returns.
    let _alone = api.keys_alone()?;
    let seed = SeedHmacSecret { kid: request.kid, secret_hex: request.secret_hex };
    let seeded = api.engine.seed_waitpoint_hmac_secret(seed).await?;
    Ok((if matches!(seeded, Seeded::Seeded { .. }) { StatusCode::CREATED } else { StatusCode::OK }, Json(seeded)))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};
    use serde_json::Value;

    async fn seed(api: &Harness, kid: &str, secret: &str) -> (StatusCode, Value) {
        let body = json!({"kid": kid, "secret_hex": secret});
        let answer = api.send(Method::POST, "/v1/admin/seed-waitpoint-secret", Some(body)).await;
        (answer.status, answer.body)
    }

    #[tokio::test]
    async fn the_first_key_is_installed_once() {
        let api = Harness::new().await;
        let secret = "ab".repeat(32);
        assert_eq!(seed(&api, "k1", &secret).await, (StatusCode::CREATED, json!({"Seeded": {"kid": "k1"}})));
        let again = json!({"AlreadySeeded": {"kid": "k1", "same_secret": true}});
        assert_eq!(seed(&api, "k1", &secret.to_uppercase()).await, (StatusCode::OK, again));
        let other = json!({"AlreadySeeded": {"kid": "k1", "same_secret": false}});
        assert_eq!(seed(&api, "k1", &"cd".repeat(32)).await, (StatusCode::OK, other));
        assert_eq!(seed(&api, "k2", &secret).await.0, StatusCode::BAD_REQUEST, "rotate is for that");
    }
}
