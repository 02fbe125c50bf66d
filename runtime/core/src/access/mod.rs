//! Defines the data of access control: API keys, their scopes (the classes of operations that they may call), and the
//! audit log of calls. The crate in `runtime/access` checks calls against them.
//!
//! All these records are in the *system partition*, the one partition that holds a store's global records.

mod audit;
mod key;
mod logins;
mod scopes;
mod secret;
mod terms;
pub(crate) mod votes;

pub use audit::{
    AUDIT_ENTRIES_MAX, AUDIT_KEEP_MS, AuditCall, AuditDetail, AuditEntry, AuditId, AuditNotice, AuditRange,
};
pub use key::{ApiKey, ApiKeyName, CreateApiKey, FormerSecret, KEY_LIFE_MS_MAX, KEY_LISTS_MAX, lane_owner};
pub use leasehold_operations::Scope;
pub use logins::EndedLogins;
pub use scopes::{Role, Scopes};
pub use secret::{ApiKeyId, ApiKeySecret, SecretDigest, SigningSecret};
pub use terms::{Ceilings, KeyTerm, KeyTerms, UpdateApiKey};

use crate::error::EngineError;

/// Returns the error for a denied call. [`EngineError`] is a stable type that cannot gain a variant, so this is an
/// `invalid_input` with the denial's code as its context.
pub fn denial(code: &str, detail: impl Into<String>) -> EngineError {
    EngineError::Contextual { source: Box::new(EngineError::invalid_input(detail)), context: code.to_owned() }
}
