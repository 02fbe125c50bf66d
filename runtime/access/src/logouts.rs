//! Remembers which dashboard logins have been ended by a logout.
//!
//! Login cookies are signed and not stored, so a logout must be recorded, or a copy of the cookie would stay valid. A
//! login is identified by its cookie's expiry and its *issuer*. The issuer is the API key with which the user logged
//! in, or `None` for the root key, the server's own token.
//!
//! The logouts of a key are read from the store when one of its cookies arrives, and are then cached for 5 s.

use crate::keys::{PATIENCE, READ_MAX, TRUST, cannot_verify};
use leasehold_contract::{EngineError, EngineResult, Keystore};
use leasehold_core::access::{ApiKeyId, EndedLogins};
use leasehold_core::time::TimestampMs;
use leasehold_platform::Clock;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// The logouts of one key, and the time at which to read them again.
type Known = (Arc<EndedLogins>, Duration);

/// The logouts by key. Without a keystore that supports them, they hold only in this process.
pub(crate) struct Logouts {
    store: Option<Arc<dyn Keystore>>,
    clock: Arc<dyn Clock>,
    known: Mutex<HashMap<Option<ApiKeyId>, Known>>,
}

/// Returns true if the keystore does not support logouts.
fn is_unstored(error: &EngineError) -> bool {
    matches!(error.root(), EngineError::Unavailable { .. })
}

impl Logouts {
    pub fn new(store: Option<Arc<dyn Keystore>>, clock: Arc<dyn Clock>) -> Self {
        Self { store, clock, known: Mutex::default() }
    }

    /// Returns the logouts of a key, and the time until which they may be trusted.
    ///
    /// During an outage the last read stays in use, so that the dashboard can still show the outage.
    pub async fn of(&self, issuer: Option<ApiKeyId>) -> EngineResult<Known> {
        let last = self.known.lock().get(&issuer).cloned();
        let now = self.clock.monotonic();
        // `patience` is the longest wait for the store. It is shorter if there is an earlier result to fall back on.
        let patience = match last {
            Some(fresh) if now < fresh.1 => return Ok(fresh),
            Some(_) => PATIENCE,
            None => READ_MAX,
        };

        let read = match &self.store {
            Some(store) => tokio::select! {
                biased;
                read = store.load_ended_logins(issuer) => read,
                () = self.clock.sleep(patience) => Err(cannot_verify("the store did not respond in time")),
            },
            None => Err(EngineError::Unavailable { op: "load_ended_logins" }),
        };

        let mut known = self.known.lock();
        let logins = match (read, known.get(&issuer)) {
            (Ok(logins), _) => Arc::new(logins),
            (Err(_), Some((last, _))) => last.clone(),
            (Err(error), None) if is_unstored(&error) => Arc::new(EndedLogins::new(issuer)),
            (Err(error), None) => return Err(cannot_verify(&format!("the login cannot be checked: {}", error.code()))),
        };
        known.insert(issuer, (logins.clone(), now + TRUST));
        Ok((logins, now + TRUST))
    }

    /// Records a logout in the store and in the cache.
    ///
    /// This node must just have checked the login's cookie, so that the cache has an entry for the issuer.
    pub async fn add(&self, issuer: Option<ApiKeyId>, expires_at: TimestampMs, now: TimestampMs) -> EngineResult<()> {
        if let Some(store) = &self.store {
            store
                .end_login(issuer, expires_at)
                .await
                .or_else(|error| if is_unstored(&error) { Ok(()) } else { Err(error) })?;
        }
        if let Some((logins, _)) = self.known.lock().get_mut(&issuer) {
            Arc::make_mut(logins).insert(expires_at, now);
        }
        Ok(())
    }
}
