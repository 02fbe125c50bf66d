//! Creates, shows, changes and revokes API keys. A secret stays in this node; commands carry only its digest.

use super::random_secret;
use crate::engine::EngineHandle;
use crate::services::limits::{budgets, quota_record};
use leasehold_contract::{
    ApiKeyIssued, ApiKeyView, BudgetStatus, CreateApiKey, EngineError, EngineResult, GetApiKey, KEY_GRACE_MS,
    KEY_GRACE_MS_MAX, QuotaStatus, RevokeApiKey, RotateApiKey, UpdateApiKey,
};
use leasehold_core::access::{ApiKey, ApiKeyId, ApiKeyName, ApiKeySecret, Scope, lane_owner};
use leasehold_core::command::{ApiKeyChange, ChangeApiKey, StoreApiKey};
use leasehold_core::ids::{LANE_BYTES_MAX, LaneId, Namespace};
use leasehold_core::partition::Partition;
use std::sync::Arc;

/// The most private lanes that the answer of a create names.
const LANES_SHOWN: usize = 100;

/// A rotation warns if it keeps an expiry that is nearer than this.
const SOON_MS: u64 = 7 * 86_400_000;

pub(crate) async fn create_api_key(engine: &EngineHandle, args: CreateApiKey) -> EngineResult<ApiKeyIssued> {
    let id = ApiKeyId(engine.env.entropy.next_u64());
    let now = engine.env.time.now();
    let secret = ApiKeySecret::new(id, random_secret(engine));
    let key = args.record(id, secret.digest(), now)?;
    let mut issued = ApiKeyIssued::new(secret, ApiKeyView::of(&key, now)?);
    // All reads come first. A failure after the commit would lose the secret.
    if let Some(namespace) = &key.namespace {
        issued.private_lanes = private_lanes(engine, namespace).await?;
        issued.warnings = warnings(engine, &key).await?;
    }
    engine.router.submit(StoreApiKey { key }).await?;
    Ok(issued)
}

/// Returns the first lanes that belong to a namespace, whose names start with `NAMESPACE:`.
async fn private_lanes(engine: &EngineHandle, namespace: &Namespace) -> EngineResult<Vec<LaneId>> {
    // The list starts after its cursor, so build the last possible name before the prefix: `NAMESPACE9~~~...`. In
    // ASCII, `9` precedes `:`, and `~` is the last printable character.
    let before = LaneId::try_new(format!("{:~<LANE_BYTES_MAX$}", format!("{namespace}9")))?;
    let lanes = engine.env.backend.list_lanes(Some(&before), LANES_SHOWN).await;
    let mut lanes = lanes.map_err(engine.store_failed("create_api_key"))?;
    lanes.retain(|lane| lane_owner(lane) == Some(namespace.as_str()));
    Ok(lanes)
}

/// Returns the warnings for a key that is restricted to a namespace.
async fn warnings(engine: &EngineHandle, key: &ApiKey) -> EngineResult<Vec<String>> {
    let mut warnings = Vec::new();
    if key.scopes.contains(Scope::Admin) {
        warnings.push("the admin scope has no effect on an API key that is restricted to a namespace".to_owned());
    }
    let absent = |limit: String| format!("the {limit} does not exist, so it has no effect until you create it");
    for &id in &key.budget_ids {
        if BudgetStatus::of(&*budgets::load(engine, id).await?).is_none() {
            warnings.push(absent(format!("budget {id}")));
        }
    }
    if let Some(id) = key.quota_policy_id
        && QuotaStatus::of(&*quota_record::load(engine, id).await?, key.created_at).is_none()
    {
        warnings.push(absent(format!("quota policy {id}")));
    }
    Ok(warnings)
}

pub(crate) async fn get_api_key(engine: &EngineHandle, args: GetApiKey) -> EngineResult<ApiKeyView> {
    const OP: &str = "get_api_key";
    let id = id_of(engine, OP, &args.key).await?;
    view(engine, engine.load_named(OP, Partition::SYSTEM, ApiKey::key_of(id)).await?)
}

pub(crate) async fn revoke_api_key(engine: &EngineHandle, args: RevokeApiKey) -> EngineResult<ApiKeyView> {
    let id = id_of(engine, "revoke_api_key", &args.key).await?;
    view(engine, engine.router.submit(ChangeApiKey { id, change: ApiKeyChange::Revoke }).await?)
}

pub(crate) async fn rotate_api_key(engine: &EngineHandle, args: RotateApiKey) -> EngineResult<ApiKeyIssued> {
    let grace_ms = args.grace_ms.unwrap_or(KEY_GRACE_MS);
    if grace_ms > KEY_GRACE_MS_MAX {
        return Err(EngineError::invalid_input(format!(
            "grace_ms: must be at most {KEY_GRACE_MS_MAX} (30 days), but is {grace_ms}"
        )));
    }

    let expires_at = ApiKey::expiry(args.expires_in_ms, engine.env.time.now())?;
    let id = id_of(engine, "rotate_api_key", &args.key).await?;
    let secret = ApiKeySecret::new(id, random_secret(engine));
    let change = ApiKeyChange::Rotate { digest: secret.digest(), grace_ms, expires_at };
    let mut issued = ApiKeyIssued::new(secret, view(engine, engine.router.submit(ChangeApiKey { id, change }).await?)?);

    // Without a new expiry the key keeps its old one, which may be about to pass.
    let kept = issued.key.expires_at.filter(|end| expires_at.is_none() && end.0.since(engine.env.time.now()) < SOON_MS);
    let warning =
        |end| format!("the API key still expires at {end}; extend it with `leasehold api-key update --expires`");
    issued.warnings.extend(kept.map(warning));
    Ok(issued)
}

pub(crate) async fn update_api_key(engine: &EngineHandle, args: UpdateApiKey) -> EngineResult<ApiKeyView> {
    const OP: &str = "update_api_key";
    let id = id_of(engine, OP, &args.key).await?;
    view(engine, engine.router.submit(ChangeApiKey { id, change: ApiKeyChange::Update(Box::new(args)) }).await?)
}

/// Resolves a key's id or name to its id.
async fn id_of(engine: &EngineHandle, op: &'static str, key: &str) -> EngineResult<ApiKeyId> {
    if let Ok(id) = key.parse() {
        return Ok(id);
    }
    if let Some((id, _)) = ApiKeySecret::parse(key) {
        return Err(EngineError::invalid_input(format!(
            "key: this is the secret of an API key; pass its id, {id}, instead"
        )));
    }
    ApiKeyName::check("key", key).map_err(|_| unknown())?;
    let name = engine.load_named::<ApiKeyName>(op, Partition::SYSTEM, ApiKeyName::key_of(key)).await?;
    name.map(|name| name.id).ok_or_else(unknown)
}

fn view(engine: &EngineHandle, key: Option<Arc<ApiKey>>) -> EngineResult<ApiKeyView> {
    ApiKeyView::of(&*key.ok_or_else(unknown)?, engine.env.time.now())
}

fn unknown() -> EngineError {
    EngineError::invalid_input("key: no API key has this name or id; `leasehold api-key list` shows them")
}
