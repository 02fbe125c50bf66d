//! Defines the record of a timer, a command that its partition decides at a set time. A rule sets one to act later, or
//! to continue a large job in another commit. Being a record, it survives a restart.

use super::{Named, RecordKey, RecordKind, StoredCommand, ordered};
use crate::time::TimestampMs;

/// The time for a timer that is due immediately, whatever the clock says.
pub const AT_ONCE: TimestampMs = TimestampMs(0);

/// A command for the partition that holds this record. The commit that decides the command deletes the timer.
///
/// A timer's key is its time followed by its name, so a scan of all timers returns them in the order in which they are
/// due. A record that sets a timer must keep that time, because it needs the key to cancel or replace the timer.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Timer {
    /// The date from which it is due.
    pub at: TimestampMs,
    /// The timer's name. It begins with the stored name of the record that set it, so that two records' timers cannot
    /// collide.
    pub name: Vec<u8>,
    /// The command.
    pub command: StoredCommand,
}

impl Timer {
    /// Returns a timer.
    pub fn new(at: TimestampMs, name: &[u8], command: StoredCommand) -> Self {
        Self { at, name: name.to_vec(), command }
    }

    /// Returns the key of a timer.
    pub fn key_of(at: TimestampMs, name: &[u8]) -> RecordKey {
        RecordKind::Timer.key(&[&ordered(at.0), name])
    }
}

impl Named for Timer {
    fn key(&self) -> RecordKey {
        Self::key_of(self.at, &self.name)
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        200 + self.name.len() + self.command.bytes().len()
    }
}
