//! The types of `list_audit`.

pub use leasehold_core::access::{AuditCall, AuditId, AuditNotice};

use leasehold_core::access::{AuditDetail, AuditEntry};
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `list_audit`. Refused with `invalid_input` for a malformed cursor or a limit out of range.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListAudit {
    /// Lists only the calls of this key or person.
    pub caller: Option<String>,
    /// Lists only the calls of this operation.
    pub operation: Option<String>,
    /// Lists only the calls about this id or name.
    pub target: Option<String>,
    /// Lists only the calls that began at this time or later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Rfc3339>,
    /// Lists only the calls that began before this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Rfc3339>,
    /// The `next` of the previous page.
    pub cursor: Option<String>,
    /// The most entries in the page, from 1 to 1,000; by default 100.
    pub limit: Option<u32>,
}

/// Entries of the audit, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AuditPage {
    /// The entries.
    pub items: Vec<AuditView>,
    /// The cursor of the next page. A short page may have one too.
    pub next: Option<String>,
}

/// An audited call.
///
/// The log covers logins, logouts, cancellations, backups, schedule changes and triggers, reads of waitpoint tokens,
/// and every change that needs the `approve`, `operate` or `admin` scope. An entry has the caller's address, or the
/// proxy's.
///
/// Failed logins and calls without the required scope appear only in the server's log and in
/// `leasehold_access_denials_total`. Events of the family `audit` carry the entries without their `detail`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AuditView {
    /// The number of the entry.
    pub audit_id: AuditId,
    /// The time before the call.
    pub began_at: Rfc3339,
    /// The call.
    pub call: AuditCall,
    /// The change that it asked for, such as a lane's new state, a vote or the filter of a bulk job.
    pub detail: Option<String>,
    /// `ok` or the code of an error. Null while the call runs, and if its node could not store the outcome.
    pub outcome: Option<String>,
    /// The time of the outcome.
    pub ended_at: Option<Rfc3339>,
}

impl From<&AuditEntry> for AuditView {
    fn from(entry: &AuditEntry) -> Self {
        let (ended_at, outcome) = entry.end.clone().map(|(at, outcome)| (Rfc3339(at), outcome)).unzip();
        let detail = entry.extensions.get::<AuditDetail>().transpose();
        let detail = detail.map(|stored| stored.map_or_else(|error| error.to_string(), |detail| detail.text));
        Self { audit_id: entry.id, began_at: Rfc3339(entry.at), call: entry.call.clone(), detail, outcome, ended_at }
    }
}
