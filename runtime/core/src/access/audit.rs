//! Defines the records of the audit log: who called which operation on what, and how the call ended.
//!
//! An entry is written before the call and completed after it, so that a call is on record even if the node dies during
//! it. Entries are deleted after 90 days, or when there are too many.

use super::{ApiKeyId, ApiKeySecret};
use crate::record::{Extension, Extensions, Named, RecordKey, RecordKind, Tag};
use crate::text::{KIND_BYTES_MAX, fitted};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The time for which an entry is kept: 90 days.
pub const AUDIT_KEEP_MS: u64 = 90 * 86_400_000;

/// The most entries that are kept. A further one replaces the oldest.
pub const AUDIT_ENTRIES_MAX: u64 = 100_000;

/// The number of an entry of the audit. The entries of a store count from 1, without gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
pub struct AuditId(pub u64);

/// A call recorded in the audit log. It never includes a payload.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AuditCall {
    /// The name of the key or the person, or `root`.
    pub caller: String,
    /// The key, if the caller had one.
    pub key_id: Option<ApiKeyId>,
    /// The network address from which the call came.
    pub address: Option<String>,
    /// The name of the operation, or `login`.
    pub operation: String,
    /// The id or the name of what the call is about.
    pub target: Option<String>,
}

impl AuditCall {
    /// Returns a call without key, address and target.
    pub fn new(caller: impl Into<String>, operation: impl Into<String>) -> Self {
        Self { caller: caller.into(), key_id: None, address: None, operation: operation.into(), target: None }
    }

    /// Returns a copy in which each text is one line of at most 256 bytes, and contains no API key's secret.
    #[must_use]
    pub fn cleaned(&self) -> Self {
        Self {
            caller: Self::clean(&self.caller),
            key_id: self.key_id,
            address: self.address.as_deref().map(Self::clean),
            operation: Self::clean(&self.operation),
            target: self.target.as_deref().map(Self::clean),
        }
    }

    /// Cleans one text as `cleaned` does.
    pub(crate) fn clean(text: &str) -> String {
        one_line(text, KIND_BYTES_MAX)
    }
}

/// Makes a caller's text safe to store and print: removes API key secrets, replaces control characters, and shortens
/// it.
fn one_line(text: &str, bytes_max: usize) -> String {
    fitted(&ApiKeySecret::redact(text).replace(char::is_control, "\u{fffd}"), bytes_max)
}

/// The change that an audited call asks for, such as a lane's new state.
#[derive(Clone, Debug, Encode, Decode)]
pub struct AuditDetail {
    /// The description of the change.
    pub text: String,
}

impl AuditDetail {
    /// Returns the text on one line of at most 1,024 bytes, and without the secret of any key.
    pub fn clean(text: &str) -> String {
        one_line(text, 1024)
    }
}

impl Extension for AuditDetail {
    const TAG: u16 = Tag::AuditDetail as u16;
}

/// An audited call in an event.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AuditNotice {
    /// The number of its entry, which both of its events have.
    pub audit_id: AuditId,
    /// The call.
    pub call: AuditCall,
    /// `ok` or the code of an error, once the call has ended.
    pub outcome: Option<String>,
}

/// A stored entry of the audit log. Audited calls also appear in the event log, but that cannot be read backwards and
/// is trimmed sooner, so each entry is a record too.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditEntry {
    /// Its number.
    pub id: AuditId,
    /// The time before the call.
    pub at: TimestampMs,
    /// The call.
    pub call: AuditCall,
    /// The time after the call, with `ok` or the code of an error.
    pub end: Option<(TimestampMs, String)>,
    /// Optional fields, such as `AuditDetail`.
    pub extensions: Extensions,
}

impl AuditEntry {
    /// Returns the key of an entry. Newer entries sort first.
    pub fn key_of(id: AuditId) -> RecordKey {
        // Inverting the bits reverses the sort order.
        RecordKind::AuditEntry.key(&[&(!id.0).to_be_bytes()])
    }

    /// Returns an empty record with the key of an entry, so that the entry can be deleted without loading it.
    pub(crate) fn hollow(id: AuditId) -> Self {
        let at = TimestampMs(0);
        let call = AuditCall::new("", "");
        Self { id, at, call, end: None, extensions: Extensions::default() }
    }

    /// Returns the entry as the event log reports it.
    pub(crate) fn notice(&self) -> Box<AuditNotice> {
        let outcome = self.end.as_ref().map(|(_, outcome)| outcome.clone());
        Box::new(AuditNotice { audit_id: self.id, call: self.call.clone(), outcome })
    }
}

impl Named for AuditEntry {
    fn key(&self) -> RecordKey {
        Self::key_of(self.id)
    }

    fn stand_in(&self) -> Option<Self> {
        Some(Self::hollow(self.id))
    }
}

/// The range of numbers of the stored entries. While there are any, one timer waits for the oldest to expire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct AuditRange {
    /// The number of the last entry that was removed.
    pub removed: u64,
    /// The number of the newest entry.
    pub last: u64,
}

impl AuditRange {
    /// Returns the key of the record.
    pub fn only_key() -> RecordKey {
        RecordKind::AuditRange.key(&[])
    }
}

impl Named for AuditRange {
    fn key(&self) -> RecordKey {
        Self::only_key()
    }
}
