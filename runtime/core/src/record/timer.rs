//! Defines the record of a timer, a command that its partition decides at a set time. A rule sets one to act later, or
//! to continue a large job in another commit. Being a record, it survives a restart.

use super::{Named, RecordKey, RecordKind, StoredCommand, ordered};
use crate::time::TimestampMs;

/// The time for a timer that is due immediately, whatever the clock says.
pub const AT_ONCE: TimestampMs = TimestampMs(0);

/// A command for the partition that holds this record. The commit that decides the command deletes the timer.
///
/// Its key is its time and its name, so the list of the kind is the index by time. The record that owns a timer keeps
/// the time, to cancel or replace it.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Timer {
    /// The date from which it is due.
    pub at: TimestampMs,
    /// Its name. It begins with the stored name of its owner, so that owners do not collide.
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
