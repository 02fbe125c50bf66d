//! Creates, changes and revokes API keys, and stores logouts and the secret that signs tokens.
//!
//! All of these are global records in the system partition. A key has two records: the key under its id, and its
//! name, which keeps names unique. Only a digest of a key's secret is stored.

use crate::access::{
    ApiKey, ApiKeyId, ApiKeyName, EndedLogins, FormerSecret, SecretDigest, SigningSecret, UpdateApiKey,
};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::partition::Partition;
use crate::record::{Named, RecordKey};
use crate::time::TimestampMs;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Stores a new key. Refused with `invalid_input` if its name or its id is taken.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoreApiKey {
    /// The key.
    pub key: ApiKey,
}

impl PartitionRule for StoreApiKey {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![self.key.key(), ApiKeyName::key_of(&self.key.name)]
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let key = &self.key;

        if let Some(taken) = view.named::<ApiKeyName>(&ApiKeyName::key_of(&key.name)) {
            let detail = format!(
                "name: the API key {} already exists; rotate it, revoke it, or choose another name",
                taken.name
            );
            return Err(EngineError::invalid_input(detail).into());
        }
        if view.named::<ApiKey>(&key.key()).is_some() {
            return Err(
                EngineError::invalid_input("the id generated for the API key is already in use; try again").into()
            );
        }

        view.put_named(ApiKeyName { name: key.name.clone(), id: key.id, namespace: key.namespace.clone() });
        view.put_named(key.clone());
        Ok(())
    }
}

/// A change of a key that exists.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ApiKeyChange {
    /// Replaces its secret. Refused with `invalid_input` if the key would stay expired.
    Rotate {
        /// The digest of the new secret.
        digest: SecretDigest,
        /// The time for which the replaced secret still works.
        grace_ms: u64,
        /// A new expiry.
        expires_at: Option<TimestampMs>,
    },
    /// Deletes it.
    Revoke,
    /// Records the hour in which the key was last used.
    Use,
    /// Changes the key's settings.
    Update(Box<UpdateApiKey>),
}

/// Changes a key. The outcome is the key after the change or before its deletion, and `None` for an unknown id.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeApiKey {
    /// The key.
    pub id: ApiKeyId,
    /// The change.
    pub change: ApiKeyChange,
}

impl PartitionRule for ChangeApiKey {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![ApiKey::key_of(self.id)]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Option<Arc<ApiKey>>, Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let Some(old) = view.named::<ApiKey>(&ApiKey::key_of(self.id)) else { return Ok(None) };

        let mut key = (*old).clone();
        match self.change {
            ApiKeyChange::Revoke => {
                view.set(ApiKeyName::key_of(&key.name), None);
                view.set(key.key(), None);
                if let Some(logins) = view.named::<EndedLogins>(&EndedLogins::new(Some(key.id)).key()) {
                    view.set(logins.key(), None);
                }
                return Ok(Some(old));
            }
            ApiKeyChange::Update(ref args) => args.clone().apply(&mut key, now)?,
            ApiKeyChange::Use => key.used_at = key.new_use(now).or(key.used_at),
            ApiKeyChange::Rotate { digest, grace_ms, expires_at } => {
                // A new expiry applies only to the new secret. The old secret never works past its original expiry.
                let until = now.plus(grace_ms).min(key.expires_at.unwrap_or(TimestampMs(i64::MAX)));
                key.former = (now < until).then_some(FormerSecret { digest: key.digest, until });
                key.digest = digest;
                key.generation = key.generation.wrapping_add(1);
                key.rotated_at = Some(now);
                key.expires_at = expires_at.or(key.expires_at);
                if key.has_expired(now) {
                    return Err(EngineError::invalid_input(
                        "expires_in_ms: the API key has expired; set a new expiry when you rotate it",
                    )
                    .into());
                }
            }
        }

        if key != *old {
            view.put_named(key.clone());
        }
        Ok(Some(Arc::new(key)))
    }
}

/// Stores a logout.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EndLogin {
    /// The API key of the login, or none for the root key.
    pub issuer: Option<ApiKeyId>,
    /// The expiry of its cookie.
    pub expires_at: TimestampMs,
}

impl PartitionRule for EndLogin {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        // A login is identified by its API key and the expiry of its cookie.
        let empty = EndedLogins::new(self.issuer);
        let mut logins = view.view.named::<EndedLogins>(&empty.key()).map_or(empty, Arc::unwrap_or_clone);
        logins.insert(self.expires_at, on.context.now);
        view.view.put_named(logins);
        Ok(())
    }
}

/// Stores the signing secret, unless the store already has one. Returns the secret that is now stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SeedSigningSecret {
    /// The secret.
    pub secret: SigningSecret,
}

impl PartitionRule for SeedSigningSecret {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<SigningSecret, Halt> {
        if let Some(stored) = view.view.named::<SigningSecret>(&SigningSecret::only_key()) {
            return Ok((*stored).clone());
        }
        view.view.put_named(self.secret.clone());
        Ok(self.secret.clone())
    }
}
