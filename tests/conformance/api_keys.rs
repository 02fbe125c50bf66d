//! Shares the steps of the cases about API keys.

use crate::case::Case;
use leasehold_contract::{ApiKeyIssued, ApiKeySecret, EngineResult, Keystore};
use serde_json::{Value, json};

/// Creates a key, by default a viewer.
pub async fn create(case: &Case, name: &str, more: Value) -> EngineResult<ApiKeyIssued> {
    let mut args = json!({"name": name, "role": "viewer"});
    args.as_object_mut().unwrap().extend(serde_json::from_value::<serde_json::Map<_, _>>(more).unwrap());
    case.engine.create_api_key(serde_json::from_value(args).unwrap()).await
}

/// Returns true if a gate would accept the secret now.
pub async fn works(case: &Case, secret: &ApiKeySecret) -> bool {
    let (id, digest) = ApiKeySecret::parse(secret.reveal()).unwrap();
    case.handle.load_api_key(id).await.unwrap().is_some_and(|key| key.verify(&digest, case.now()).is_some())
}
