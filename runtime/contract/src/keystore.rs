//! Defines what a node's access control needs from its own engine to check and record callers.

use crate::EngineResult;
use async_trait::async_trait;
pub use leasehold_core::access::{ApiKey, SecretDigest, SigningSecret};
use leasehold_core::access::{ApiKeyId, AuditCall, AuditId, EndedLogins};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;

/// Reads API keys, logouts and the signing secret from the store, and writes logouts and the audit log.
///
/// It is not part of [`Engine`](crate::Engine), and has no rows in the table of operations. So it has no route, and no
/// client implements it. Every node of a cluster serves it.
#[async_trait]
pub trait Keystore: Send + Sync {
    /// Returns the store's time as this node knows it, without a read.
    fn now(&self) -> TimestampMs;

    /// Loads a key with one read of the store. `None` stands for an unknown or a revoked key, never for a failure.
    async fn load_api_key(&self, id: ApiKeyId) -> EngineResult<Option<Arc<ApiKey>>>;

    /// Records the hour in which a key was last used. Call it only when [`ApiKey::new_use`] returns a time.
    async fn note_api_key_use(&self, id: ApiKeyId) -> EngineResult<()>;

    /// Remembers, for this node's findings, that a caller has just used a key's secret from before its last rotation.
    fn note_old_secret_use(&self, _id: ApiKeyId) {}

    /// Loads the signing secret, which never changes. The first call on a store creates it.
    async fn signing_secret(&self) -> EngineResult<SigningSecret>;

    /// Writes the audit entry for a call, before the call is made. If this fails, the call must not be made.
    ///
    /// If the store is full, the entry goes to the program's log instead, and the result is `None`.
    async fn begin_audit(&self, call: &AuditCall) -> EngineResult<Option<AuditId>>;

    /// Like [`Self::begin_audit`], but also records `detail`, which describes the requested change.
    async fn begin_audit_with(&self, call: &AuditCall, detail: Option<&str>) -> EngineResult<Option<AuditId>>;

    /// Commits the outcome of a call: `ok`, or the code of its error. `id` is the answer of `begin_audit`.
    ///
    /// If the outcome cannot be stored, it goes to the program's log instead.
    async fn end_audit(&self, id: Option<AuditId>, call: &AuditCall, outcome: &str);

    /// Loads the logouts of the API key `issuer`, or of the root key if it is `None`.
    async fn load_ended_logins(&self, issuer: Option<ApiKeyId>) -> EngineResult<EndedLogins>;

    /// Stores a logout. The login is identified by its API key and its expiry time.
    async fn end_login(&self, issuer: Option<ApiKeyId>, expires_at: TimestampMs) -> EngineResult<()>;
}
