//! Records up to where retention has deleted a partition's event log, so that a subscriber whose cursor is older can be
//! told that it has missed events.

use crate::event::EventId;
use crate::record::{Named, RecordKey, RecordKind};
use crate::time::TimestampMs;

/// The point up to which the log has been deleted. A store may still hold some older entries, which readers skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct LogStart {
    /// The id of the newest entry that was removed.
    pub removed_through: EventId,
    /// The latest time of any removed entry.
    pub removed_until: TimestampMs,
}

impl LogStart {
    /// Returns the key of a partition's only such record.
    pub fn only_key() -> RecordKey {
        RecordKind::LogStart.key(&[b"log"])
    }
}

impl Named for LogStart {
    fn key(&self) -> RecordKey {
        Self::only_key()
    }
}
