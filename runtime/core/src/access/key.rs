//! Defines the records of an API key, and the arguments that describe a new one.
//!
//! A key may call the operations in its [scopes](crate::access). A key that is confined to one namespace can use only
//! that namespace's private lanes, whose names begin with `NAMESPACE:`, and the shared lanes that the key lists.
//!
//! Rotating a key replaces its secret and raises its generation number. The previous secret can stay valid for a while,
//! so that clients can switch without an outage.
//!
//! The settings that can change after a key's creation are in `KeyTerms`.

use super::secret::PREFIX;
use super::{ApiKeyId, Role, Scopes, SecretDigest};
use crate::error::EngineError;
use crate::ids::{BudgetId, LaneId, Namespace, QuotaPolicyId};
use crate::record::{Extensions, Named, RecordKey, RecordKind};
use crate::time::TimestampMs;
use serde::{Deserialize, Serialize};

/// The most shared lanes, and the most budgets, that a key names.
pub const KEY_LISTS_MAX: usize = 64;

/// The longest life of a key that expires: 100 years.
pub const KEY_LIFE_MS_MAX: u64 = 36_525 * 86_400_000;

/// The precision of `ApiKey::used_at`. Recording a use then costs at most one write an hour.
const HOUR_MS: i64 = 3_600_000;

/// An API key as the store keeps it. It holds digests, and no secret.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
#[non_exhaustive]
pub struct ApiKey {
    /// Its id.
    pub id: ApiKeyId,
    /// Its name, which no other key has.
    pub name: String,
    /// Its scopes.
    pub scopes: Scopes,
    /// The namespace to which it is confined, if any.
    pub namespace: Option<Namespace>,
    /// The shared lanes to which a namespace-scoped API key may submit.
    pub lanes: Vec<LaneId>,
    /// The budgets that apply to all work submitted with a namespace-scoped API key.
    pub budget_ids: Vec<BudgetId>,
    /// The quota policy that admits all work of a namespace-scoped API key.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// The digest of its present secret.
    pub digest: SecretDigest,
    /// The number of its rotations, which is also the number of its present secret.
    pub generation: u32,
    /// The secret before the last rotation.
    pub former: Option<FormerSecret>,
    /// The time of its creation.
    pub created_at: TimestampMs,
    /// The time of its last rotation.
    pub rotated_at: Option<TimestampMs>,
    /// The time from which it is refused.
    pub expires_at: Option<TimestampMs>,
    /// The start of the last hour in which it was used.
    pub used_at: Option<TimestampMs>,
    /// Optional fields, such as `KeyTerms`.
    pub extensions: Extensions,
}

/// A secret that a rotation has replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
#[non_exhaustive]
pub struct FormerSecret {
    /// Its digest.
    pub digest: SecretDigest,
    /// The time from which it is refused.
    pub until: TimestampMs,
}

impl ApiKey {
    /// Returns the key of its record.
    pub fn key_of(id: ApiKeyId) -> RecordKey {
        RecordKind::ApiKey.key(&[&id.0.to_be_bytes()])
    }

    /// Returns the generation of the secret with this digest, if that secret works now.
    pub fn verify(&self, digest: &SecretDigest, now: TimestampMs) -> Option<u32> {
        let former = self.former.filter(|former| former.digest == *digest).map(|_| self.generation.wrapping_sub(1));
        let generation = if self.digest == *digest { Some(self.generation) } else { former };
        generation.filter(|generation| self.accepts(*generation, now))
    }

    /// Returns true if the secret of this generation is still valid. Cookies and tokens name a generation, so they
    /// expire with it.
    pub fn accepts(&self, generation: u32, now: TimestampMs) -> bool {
        let is_former = generation == self.generation.wrapping_sub(1) && self.former.is_some_and(|old| now < old.until);
        !self.has_expired(now) && (generation == self.generation || is_former)
    }

    /// Returns true once its time has run out.
    pub fn has_expired(&self, now: TimestampMs) -> bool {
        self.expires_at.is_some_and(|end| end <= now)
    }

    /// Returns the value for `used_at` after a use now, or `None` if a use in this hour is already recorded.
    pub fn new_use(&self, now: TimestampMs) -> Option<TimestampMs> {
        Some(TimestampMs(now.0 - now.0.rem_euclid(HOUR_MS))).filter(|hour| self.used_at < Some(*hour))
    }

    /// Returns the expiry time of a key whose lifetime starts now.
    ///
    /// # Errors
    ///
    /// `invalid_input` below a second and above [`KEY_LIFE_MS_MAX`].
    pub fn expiry(expires_in_ms: Option<u64>, now: TimestampMs) -> Result<Option<TimestampMs>, EngineError> {
        match expires_in_ms {
            Some(ms) if !(1000..=KEY_LIFE_MS_MAX).contains(&ms) => refuse(
                "expires_in_ms: must be between 1 second and 100 years; \
                 leave it out for an API key that never expires",
            ),
            life => Ok(life.map(|ms| now.plus(ms))),
        }
    }
}

impl Named for ApiKey {
    fn key(&self) -> RecordKey {
        Self::key_of(self.id)
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        400 + 80 * (self.lanes.len() + self.budget_ids.len()) + self.extensions.weight()
    }
}

/// Maps the name of an API key to its id, which keeps names unique and lets keys be listed by name.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct ApiKeyName {
    /// The name.
    pub name: String,
    /// The key.
    pub id: ApiKeyId,
    /// The namespace of the key, so that a list loads only the keys that it shows.
    pub namespace: Option<Namespace>,
}

impl ApiKeyName {
    /// Returns the key of its record. Letter case makes no difference.
    pub fn key_of(name: &str) -> RecordKey {
        RecordKind::ApiKeyName.key(&[name.to_ascii_lowercase().as_bytes()])
    }

    /// Refuses a text that no key can have as its name. The message never repeats it, since it may be a secret.
    ///
    /// # Errors
    ///
    /// `invalid_input`.
    pub fn check(field: &str, name: &str) -> Result<(), EngineError> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._@-".contains(&byte);
        let fault = if name.starts_with(PREFIX) {
            "this looks like the secret of an API key; choose a name that does not begin with lh_"
        } else if name.len() > 64 || !name.starts_with(char::is_alphanumeric) || !name.bytes().all(is_allowed) {
            "a name must have 1 to 64 ASCII letters, digits or the characters . _ @ -, \
             and must begin with a letter or a digit"
        } else if name.parse::<ApiKeyId>().is_ok() {
            "a name of 16 hexadecimal digits would be mistaken for an API key id; choose another name"
        } else if ["root", "anonymous"].iter().any(|taken| taken.eq_ignore_ascii_case(name)) {
            "root and anonymous are reserved for callers without an API key; choose another name"
        } else {
            return Ok(());
        };
        refuse(format!("{field}: {fault}"))
    }
}

impl Named for ApiKeyName {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.name)
    }
}

/// Returns the namespace to which a lane is private: the text before the first colon in its name, if that is a valid
/// namespace for an API key.
pub fn lane_owner(lane: &LaneId) -> Option<&str> {
    lane.as_str().split_once(':').map(|(prefix, _)| prefix).filter(|prefix| can_confine(prefix))
}

/// Returns true if an API key can be restricted to a namespace with this name.
pub(super) fn can_confine(namespace: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
    (1..=32).contains(&namespace.len()) && namespace.bytes().all(is_allowed)
}

/// Fails with `invalid_input` and this message.
pub(super) fn refuse<T>(detail: impl Into<String>) -> Result<T, EngineError> {
    Err(EngineError::invalid_input(detail.into()))
}

/// Arguments of `create_api_key`. Refused with `invalid_input`, also for a name that another key has.
#[derive(Clone, Debug, Default, Serialize, Deserialize, utoipa::ToSchema)]
#[non_exhaustive]
pub struct CreateApiKey {
    /// Its name: up to 64 letters, digits and `._@-`. The audit and votes show it.
    pub name: String,
    /// A fixed set of scopes.
    pub role: Option<Role>,
    /// Scopes in place of a role, or besides it.
    #[serde(default)]
    pub scopes: Scopes,
    /// Confines it to this namespace: up to 32 of `a-z`, `0-9`, `_` and `-`.
    pub namespace: Option<Namespace>,
    /// The shared lanes to which a namespace-scoped API key may submit, at most 64.
    #[serde(default)]
    pub lanes: Vec<LaneId>,
    /// The budgets that all work of a namespace-scoped API key draws on, at most 64.
    #[serde(default)]
    pub budget_ids: Vec<BudgetId>,
    /// The quota policy that admits all work of a namespace-scoped API key.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// The lifetime of the API key, from 1 second to 100 years. By default it never expires.
    pub expires_in_ms: Option<u64>,
    /// The highest priority that a namespace-scoped API key may give its work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_priority: Option<i32>,
    /// The longest `retention_ms` that a namespace-scoped API key may give its work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_retention_ms: Option<u64>,
    /// True if the API key belongs to one person. It then votes only under its own name, and counts once in a quorum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub personal: bool,
    /// The groups for which that person may vote, at most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
}

impl CreateApiKey {
    /// Returns the arguments for a key of all namespaces that does not expire.
    pub fn new(name: impl Into<String>, role: Role) -> Self {
        Self { name: name.into(), role: Some(role), ..Self::default() }
    }

    /// Checks the arguments, and returns the record of a key that is created now.
    ///
    /// # Errors
    ///
    /// `invalid_input`.
    pub fn record(self, id: ApiKeyId, digest: SecretDigest, now: TimestampMs) -> Result<ApiKey, EngineError> {
        ApiKeyName::check("name", &self.name)?;
        let scopes: Scopes = self.scopes.iter().chain(self.role.map_or_default(Role::scopes).iter()).collect();
        if scopes.is_empty() {
            return refuse(
                "role: an API key needs a role (viewer, producer, worker, approver, \
                 operator or admin) or a list of scopes",
            );
        }

        let mut key = ApiKey {
            id,
            name: self.name.clone(),
            scopes,
            namespace: self.namespace.clone(),
            lanes: Vec::new(),
            budget_ids: Vec::new(),
            quota_policy_id: None,
            digest,
            generation: 0,
            former: None,
            created_at: now,
            rotated_at: None,
            expires_at: ApiKey::expiry(self.expires_in_ms, now)?,
            used_at: None,
            extensions: Extensions::default(),
        };
        self.give_terms(&mut key).map(|()| key)
    }
}
