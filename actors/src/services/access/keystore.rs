//! Implements `Keystore`, through which `runtime/access` reads API keys and writes the audit log.
//!
//! Reads go directly to the store, so they work even while the system partition has no owner.

use super::random_secret;
use crate::engine::EngineHandle;
use leasehold_backend::urgency;
use leasehold_contract::{EngineError, EngineResult, Keystore};
use leasehold_core::access::{ApiKey, ApiKeyId, AuditCall, AuditDetail, AuditId, EndedLogins, SigningSecret};
use leasehold_core::command::{ApiKeyChange, BeginAudit, ChangeApiKey, EndAudit, EndLogin, SeedSigningSecret};
use leasehold_core::partition::Partition;
use leasehold_core::record::Named;
use leasehold_core::time::TimestampMs;
use std::sync::Arc;

#[leasehold_macros::async_impl]
impl Keystore for EngineHandle {
    fn now(&self) -> TimestampMs {
        self.env.time.now()
    }

    // This does not check the store's format. Another node may have seen the upgrade first, and already created a key.
    async fn load_api_key(&self, id: ApiKeyId) -> EngineResult<Option<Arc<ApiKey>>> {
        urgency::needed(self.load_named("load_api_key", Partition::SYSTEM, ApiKey::key_of(id))).await
    }

    async fn note_api_key_use(&self, id: ApiKeyId) -> EngineResult<()> {
        self.router.submit(ChangeApiKey { id, change: ApiKeyChange::Use }).await.map(drop)
    }

    fn note_old_secret_use(&self, id: ApiKeyId) {
        self.env.old_secret_uses.insert(id, self.env.time.now());
    }

    async fn signing_secret(&self) -> EngineResult<SigningSecret> {
        match urgency::needed(self.load_named("signing_secret", Partition::SYSTEM, SigningSecret::only_key())).await? {
            Some(stored) => Ok(Arc::unwrap_or_clone(stored)),
            None => self.router.submit(SeedSigningSecret { secret: SigningSecret::new(random_secret(self)) }).await,
        }
    }

    async fn begin_audit(&self, call: &AuditCall) -> EngineResult<Option<AuditId>> {
        self.begin_audit_with(call, None).await
    }

    async fn begin_audit_with(&self, call: &AuditCall, detail: Option<&str>) -> EngineResult<Option<AuditId>> {
        let detail = detail.map(AuditDetail::clean);
        match self.router.submit(BeginAudit { call: call.cleaned(), detail: detail.clone() }).await {
            // If the store is full, allow the call and only log it. Audited calls such as cancels are what frees space.
            Err(error) if matches!(error.root(), EngineError::ResourceExhausted { pool: "store", .. }) => {}
            // Only the audit entry's fate is unknown. The audited call has not started, so it is safe to retry.
            Err(error) if matches!(error.root(), EngineError::OutcomeUnknown { .. }) => {
                return Err(crate::write::router::unserved(Partition::SYSTEM));
            }
            stored => return stored.map(Some),
        }
        log(None, call, detail.as_deref(), None);
        Ok(None)
    }

    async fn load_ended_logins(&self, issuer: Option<ApiKeyId>) -> EngineResult<EndedLogins> {
        const OP: &str = "load_ended_logins";
        let none = EndedLogins::new(issuer);
        Ok(self.load_named(OP, Partition::SYSTEM, none.key()).await?.map_or(none, Arc::unwrap_or_clone))
    }

    async fn end_login(&self, issuer: Option<ApiKeyId>, expires_at: TimestampMs) -> EngineResult<()> {
        self.router.submit(EndLogin { issuer, expires_at }).await
    }

    async fn end_audit(&self, id: Option<AuditId>, call: &AuditCall, outcome: &str) {
        if let Some(id) = id {
            match self.router.submit(EndAudit { id, outcome: outcome.to_owned() }).await {
                Ok(()) => return,
                Err(error) => tracing::warn!(
                    audit_id = id.0,
                    %error,
                    "could not store the outcome of an audited call; the outcome is written to this log instead"
                ),
            }
        }
        log(id, call, None, Some(outcome));
    }
}

/// Writes an audit entry that could not be stored to the server's log.
fn log(id: Option<AuditId>, call: &AuditCall, detail: Option<&str>, outcome: Option<&str>) {
    let AuditCall { caller, key_id, address, operation, target, .. } = call.cleaned();
    let audit_id = id.map(|id| id.0);
    let key_id = key_id.map(tracing::field::display);
    let step = if outcome.is_some() { "has ended" } else { "begins" };
    tracing::warn!(
        audit_id,
        caller,
        key_id,
        address,
        operation,
        about = target,
        detail,
        outcome,
        "an audited call {step}"
    );
}
