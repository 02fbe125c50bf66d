//! Checks that the server is of this client's release or a later one.
//!
//! A call makes no extra request for this. The version is read only after the server has rejected a route or a field as
//! unknown, which is how an earlier release rejects what it lacks.

use super::HttpEngine;
use crate::servers::ErrorMap;
use leasehold_contract::{Capabilities, EngineError, EngineResult, RefusalCause, Version};
use leasehold_core::error::ValidationKind;

impl HttpEngine {
    /// Fetches the values of `capabilities` and `backend_label`, and checks the server's version.
    ///
    /// Before that, no operation is listed. The label is `unknown` until a ping or a task names the store.
    ///
    /// # Errors
    ///
    /// Besides those of any call, `server_too_old` if the server is of an earlier release than this client.
    pub async fn connect(&self) -> EngineResult<()> {
        let answer: Capabilities = self.call(call!(capabilities)).await?;
        let version = answer.identity.version;
        *self.known.lock() = answer;
        check(version)
    }

    /// Replaces the errors about an unknown route or field with `server_too_old`, if that is their cause.
    pub(super) async fn blame_version(&self, mut errors: Vec<&mut EngineError>) {
        errors.retain(|error| is_unknown_to_server(error));
        if !errors.is_empty()
            && let Some(Err(too_old)) = Box::pin(self.read_version()).await.map(check)
        {
            for error in errors {
                error.clone_from(&too_old);
            }
        }
    }

    /// Returns `None` if the version cannot be read. That failure is not the caller's, so it skips `map_errors`.
    async fn read_version(&self) -> Option<Version> {
        let body = self.servers.send(&call!(capabilities), self.times, &ErrorMap::default()).await.ok()??;
        Some(serde_json::from_slice::<Capabilities>(&body).ok()?.identity.version)
    }
}

fn is_unknown_to_server(error: &EngineError) -> bool {
    matches!(error.root(), EngineError::Unavailable { .. }) || error.refusal_cause() == Some(RefusalCause::UnknownField)
}

fn check(server: Version) -> EngineResult<()> {
    let own = Version::CURRENT;
    if (server.major, server.minor) >= (own.major, own.minor) {
        return Ok(());
    }
    let detail = format!(
        "the server has version {server}, but this SDK has version {own} and needs a server of {}.{} or later: \
         upgrade the server first",
        own.major, own.minor
    );
    Err(EngineError::validation(ValidationKind::ServerTooOld, detail))
}
