//! The types of the operations on API keys.

pub use leasehold_core::access::{ApiKeyId, ApiKeySecret, CreateApiKey, KeyTerm, Role, Scopes, UpdateApiKey};

use crate::EngineResult;
use leasehold_core::access::{ApiKey, KeyTerms};
use leasehold_core::ids::{BudgetId, LaneId, Namespace, QuotaPolicyId};
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The default time for which a secret still works after its rotation: a day.
pub const KEY_GRACE_MS: u64 = 86_400_000;

/// The longest time for which a secret may still work after its rotation: 30 days.
pub const KEY_GRACE_MS_MAX: u64 = 30 * KEY_GRACE_MS;

/// An API key, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ApiKeyView {
    /// The id of the API key. It also appears in the secret, after `lh_`.
    pub key_id: ApiKeyId,
    /// Its name.
    pub name: String,
    /// The role that has exactly its scopes, if any.
    pub role: Option<Role>,
    /// Its scopes.
    pub scopes: Scopes,
    /// The namespace to which the API key is restricted, or null for all namespaces.
    pub namespace: Option<Namespace>,
    /// The shared lanes to which a namespace-scoped API key may submit.
    pub lanes: Vec<LaneId>,
    /// The budgets that apply to all work submitted with a namespace-scoped API key.
    pub budget_ids: Vec<BudgetId>,
    /// The quota policy that admits all work of a namespace-scoped API key.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// The time of its creation.
    pub created_at: Rfc3339,
    /// The time from which it is refused.
    pub expires_at: Option<Rfc3339>,
    /// True once that time has come.
    pub is_expired: bool,
    /// The time of its last rotation.
    pub rotated_at: Option<Rfc3339>,
    /// When the previous secret expires, if it still works after a rotation.
    pub old_secret_expires_at: Option<Rfc3339>,
    /// The start of the last hour in which it was used.
    pub last_used_at: Option<Rfc3339>,
    /// The highest priority that it may give its work.
    pub max_priority: Option<i32>,
    /// The longest `retention_ms` that it may give its work.
    pub max_retention_ms: Option<u64>,
    /// True if the API key belongs to one person. It can then vote only under its own name.
    #[serde(default)]
    pub personal: bool,
    /// The groups for which that person may vote.
    #[serde(default)]
    pub groups: Vec<String>,
}

impl ApiKeyView {
    /// Describes a key, or returns `corruption`.
    pub fn of(key: &ApiKey, now: TimestampMs) -> EngineResult<Self> {
        let KeyTerms { is_personal: personal, groups, ceilings, .. } = key.terms()?;
        Ok(Self {
            key_id: key.id,
            name: key.name.clone(),
            role: Role::of(key.scopes),
            scopes: key.scopes,
            namespace: key.namespace.clone(),
            lanes: key.lanes.clone(),
            budget_ids: key.budget_ids.clone(),
            quota_policy_id: key.quota_policy_id,
            created_at: Rfc3339(key.created_at),
            expires_at: key.expires_at.map(Rfc3339),
            is_expired: key.has_expired(now),
            rotated_at: key.rotated_at.map(Rfc3339),
            old_secret_expires_at: key.former.map(|former| former.until).filter(|until| now < *until).map(Rfc3339),
            last_used_at: key.used_at.map(Rfc3339),
            max_priority: ceilings.priority,
            max_retention_ms: ceilings.retention_ms,
            personal,
            groups,
        })
    }
}

/// An API key with its new secret. The secret is never shown again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ApiKeyIssued {
    /// The bearer token.
    pub secret: ApiKeySecret,
    /// The key.
    pub key: ApiKeyView,
    /// The first 100 lanes that were private to its namespace at its creation. It reaches all work in them.
    pub private_lanes: Vec<LaneId>,
    /// Facts that its creator should check.
    pub warnings: Vec<String>,
}

impl ApiKeyIssued {
    /// Returns an answer without lanes and warnings.
    pub const fn new(secret: ApiKeySecret, key: ApiKeyView) -> Self {
        Self { secret, key, private_lanes: Vec::new(), warnings: Vec::new() }
    }
}

/// Arguments of `get_api_key`. Refused with `invalid_input` for an unknown key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct GetApiKey {
    /// The name or the id of the key.
    pub key: String,
}

impl GetApiKey {
    /// Returns the arguments for a name or an id.
    pub fn new(key: impl Into<String>) -> Self {
        Self { key: key.into() }
    }
}

/// Arguments of `revoke_api_key`. Refused with `invalid_input` for an unknown key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RevokeApiKey {
    /// The name or the id of the key.
    pub key: String,
}

impl RevokeApiKey {
    /// Returns the arguments for a name or an id.
    pub fn new(key: impl Into<String>) -> Self {
        Self { key: key.into() }
    }
}

/// Arguments of `rotate_api_key`. Refused with `invalid_input`, also for an unknown key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RotateApiKey {
    /// The name or the id of the key.
    pub key: String,
    /// The time for which the replaced secret still works: a day by default, 30 days at most. Give 0 after a leak.
    pub grace_ms: Option<u64>,
    /// A new lifetime, counted from now. By default the expiry is unchanged. It is required if the API key has expired.
    pub expires_in_ms: Option<u64>,
}

impl RotateApiKey {
    /// Returns the arguments for a name or an id, with the defaults.
    pub fn new(key: impl Into<String>) -> Self {
        Self { key: key.into(), grace_ms: None, expires_in_ms: None }
    }
}

/// Arguments of `list_api_keys`. Refused with `invalid_input` for a malformed cursor or a limit out of range.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListApiKeys {
    /// Lists only the API keys that are restricted to this namespace.
    pub namespace: Option<Namespace>,
    /// The `next` of the previous page.
    pub cursor: Option<String>,
    /// The most keys in the page, from 1 to 1,000; by default 100.
    pub limit: Option<u32>,
}

/// API keys in the order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ApiKeyPage {
    /// The keys.
    pub items: Vec<ApiKeyView>,
    /// The cursor of the next page. A short page may have one too.
    pub next: Option<String>,
}
