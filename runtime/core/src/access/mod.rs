//! Defines API keys, their scopes, and the audit of calls. All their records lie in the system partition.

mod audit;
mod key;
mod scopes;
mod secret;

pub use audit::{AUDIT_ENTRIES_MAX, AUDIT_KEEP_MS, AuditCall, AuditEntry, AuditId, AuditNotice, AuditRange};
pub use key::{ApiKey, ApiKeyName, CreateApiKey, FormerSecret, KEY_LIFE_MS_MAX, KEY_LISTS_MAX, lane_owner};
pub use leasehold_operations::Scope;
pub use scopes::{Role, Scopes};
pub use secret::{ApiKeyId, ApiKeySecret, SecretDigest, SigningSecret};
