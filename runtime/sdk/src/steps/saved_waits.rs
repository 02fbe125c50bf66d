//! Keeps the outcome of a wait from being lost or stored twice.
//!
//! The engine keeps only an execution's last suspension, so the next wait would overwrite the outcome of this one. If a
//! run does not reach the step that began the suspension, the run therefore saves the outcome in the journal, under a
//! separate name. The other SDKs work this out from the journal, and need no such type.

use super::Name;
use super::journal::Journal;
use leasehold_core::steps::NewEntry;
use std::collections::HashMap;

/// The waits whose outcome this run stores in the journal, or has found there.
#[derive(Default)]
pub(super) struct SavedWaits {
    /// The name under which this run stores or has found each outcome, by the key of the wait's step.
    names: HashMap<String, Name>,
    /// The outcome of a wait that a failed handler has not reached. It is stored together with the `forget` entry that
    /// makes the failed steps run again.
    unread: Option<NewEntry>,
}

impl SavedWaits {
    pub fn add(&mut self, key: String, name: Name) {
        self.names.insert(key, name);
    }

    pub fn contains(&self, key: &str) -> bool {
        self.names.contains_key(key)
    }

    /// Keeps only the waits whose outcome the journal really has.
    pub fn keep_only_stored(&mut self, journal: &Journal) {
        self.names.retain(|_, name| journal.stored(name).is_some());
    }

    pub fn set_unread(&mut self, outcome: Option<NewEntry>) {
        self.unread = outcome;
    }

    pub const fn take_unread(&mut self) -> Option<NewEntry> {
        self.unread.take()
    }
}
