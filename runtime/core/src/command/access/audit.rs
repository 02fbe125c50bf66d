//! Maintains the audit log: appends an entry before a call, adds the outcome afterwards, and removes old entries.
//!
//! Entries are numbered consecutively in the system partition. One record, `AuditRange`, holds the numbers of the last
//! entry and of the last removed one. A timer removes the expired entries.

use crate::access::{AUDIT_ENTRIES_MAX, AUDIT_KEEP_MS, AuditCall, AuditDetail, AuditEntry, AuditId, AuditRange};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::log::Notice;
use crate::partition::Partition;
use crate::record::{Extensions, Kinded, RecordKind, StoredCommand, Timer};
use crate::time::TimestampMs;
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The most entries that one decision removes.
const TRIM_MAX: u64 = 256;

/// The time for which a trim waits after the oldest entry has expired, so that it removes many at once.
const TRIM_DELAY_MS: u64 = 3_600_000;

/// Appends the entry of a call that is about to be made. The outcome is its number.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BeginAudit {
    /// The call.
    pub call: AuditCall,
    /// The change that the call requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

impl PartitionRule for BeginAudit {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<AuditId, Halt> {
        let view = &mut view.view;
        let at = on.context.now;
        let mut range = range(view);

        // An empty log has no trim timer.
        if range.removed == range.last {
            trim_at(view, at.plus(AUDIT_KEEP_MS + TRIM_DELAY_MS))?;
        }

        range.last += 1;
        let id = AuditId(range.last);
        let call = self.call.cleaned();
        let mut entry = AuditEntry { id, at, call, end: None, extensions: Extensions::default() };
        if let Some(text) = &self.detail {
            entry.extensions.set(&AuditDetail { text: AuditDetail::clean(text) })?;
        }

        // A full log drops its oldest entry. Deleting needs only the key, so a placeholder saves loading the entry.
        if range.last - range.removed > AUDIT_ENTRIES_MAX {
            range.removed += 1;
            view.delete_unread(Arc::new(AuditEntry::hollow(AuditId(range.removed))).into_record());
        }

        view.notify(at, Notice::AuditBegan(entry.notice()));
        view.put_new(Arc::new(entry).into_record());
        view.put_named(range);
        Ok(id)
    }
}

/// Adds the outcome to an entry. Does nothing if the entry was removed or already has an outcome.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EndAudit {
    /// The entry.
    pub id: AuditId,
    /// `ok` or the code of an error.
    pub outcome: String,
}

impl PartitionRule for EndAudit {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        if let Some(open) = view.named::<AuditEntry>(&AuditEntry::key_of(self.id)).filter(|entry| entry.end.is_none()) {
            let entry = AuditEntry { end: Some((now, AuditCall::clean(&self.outcome))), ..(*open).clone() };
            view.notify(now, Notice::AuditEnded(entry.notice()));
            view.put_named(entry);
        }
        Ok(())
    }
}

/// Removes the oldest entries that have expired, and sets its own timer again while others remain.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TrimAudit {}

impl PartitionRule for TrimAudit {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let mut range = range(view);
        // If the loop ends without finding an unexpired entry, more may have expired, so the next trim is due at
        // once.
        let mut next_trim = now;

        for number in range.removed + 1..=range.last.min(range.removed + TRIM_MAX) {
            let key = AuditEntry::key_of(AuditId(number));
            match view.named::<AuditEntry>(&key).map(|entry| entry.at.plus(AUDIT_KEEP_MS)) {
                Some(end) if now < end => {
                    next_trim = end.plus(TRIM_DELAY_MS);
                    break;
                }
                Some(_) => view.set(key, None),
                None => {}
            }
            range.removed = number;
        }

        if range.removed < range.last {
            trim_at(view, next_trim)?;
        }
        view.put_named(range);
        Ok(())
    }
}

fn range(view: &mut View<'_>) -> AuditRange {
    view.named::<AuditRange>(&AuditRange::only_key()).map_or_default(|range| *range)
}

/// Sets the timer that runs the next trim.
fn trim_at(view: &mut View<'_>, at: TimestampMs) -> Result<(), EngineError> {
    view.set_timer(Timer::new(at, &[RecordKind::AuditRange as u8], StoredCommand::of(&TrimAudit {})?));
    Ok(())
}
