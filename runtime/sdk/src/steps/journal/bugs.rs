//! Tracks the steps that have failed with a programming error, or with a message that they cannot decode.
//!
//! Under `OnBug::Park`, such a bug parks the execution. The write that parks has a `forget` entry, which makes the
//! step run again, and then an `error` without a name. The step's count of failed tries must survive that `forget`, so
//! it moves from `stored` through `forgotten` to `parked`.

use crate::steps::Name;
use leasehold_core::steps::{BUG_PREFIX, EntryKind, StepEntry};
use std::collections::HashMap;

/// The steps with a bug, each with the number of its failed tries.
#[derive(Debug, Default)]
pub(in crate::steps) struct Bugs {
    /// The steps whose stored outcome is a bug.
    stored: HashMap<Name, u32>,
    /// The bugs that were forgotten since a step was last stored. A replay forgets steps too, so these count as parked
    /// only if a park follows directly.
    forgotten: HashMap<Name, u32>,
    /// The steps whose bug has parked the execution.
    parked: HashMap<Name, u32>,
}

impl Bugs {
    /// Returns true if the stored outcome of this step is a bug.
    pub fn contains(&self, name: &str) -> bool {
        self.stored.contains_key(name)
    }

    /// Returns the steps whose stored outcome is a bug.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.stored.keys().map(|name| &**name)
    }

    /// Returns the failed tries of a step up to the last park, if its bug has parked the execution.
    pub fn tries_before_park(&self, name: &str) -> Option<u32> {
        self.parked.get(name).copied()
    }

    /// Applies a stored entry of a step. `errors` counts the step's failed tries since it was last forgotten.
    pub(super) fn store(&mut self, name: &Name, entry: &StepEntry, errors: u32) {
        self.forgotten.clear();
        if records_bug(entry) {
            self.stored.insert(name.clone(), self.tries_before_park(name).unwrap_or(0) + errors);
        } else {
            self.stored.remove(name);
        }
    }

    /// Applies a `forget` of a step.
    pub(super) fn forget(&mut self, name: &str) {
        self.parked.remove(name);
        self.forgotten.extend(self.stored.remove_entry(name));
    }

    /// Applies the entry that parks the execution for a bug, or for a wrong use of steps.
    pub(super) fn park(&mut self) {
        self.parked.extend(self.forgotten.drain());
    }
}

/// Returns true if an entry stores a bug as the outcome of its step.
fn records_bug(entry: &StepEntry) -> bool {
    match entry.kind {
        EntryKind::Error => entry.reason.as_ref().is_some_and(|reason| reason.starts_with(BUG_PREFIX)),
        // The result of `receive` or `first` is the name of the chosen branch. It is the object `{"unreadable": …}`
        // instead if the step could not decode its message.
        EntryKind::Result => entry.of.is_some() && entry.bytes().is_some_and(|value| value.starts_with(b"{")),
        _ => false,
    }
}
