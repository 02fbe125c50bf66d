//! Tracks the results of `receive` and `first` that are on their way to the handler.

use super::Name;
use std::collections::HashSet;

/// The steps that have queued their *choice* for the journal, and have not returned it to the handler yet.
///
/// A choice records which message or branch a `receive` or `first` has selected, and may consume a message. If the
/// handler never gets the choice, a `forget` entry must cancel it, so that the message can be received again.
#[derive(Default)]
pub(super) struct PendingChoices(HashSet<Name>);

impl PendingChoices {
    pub fn add(&mut self, step: Name) {
        self.0.insert(step);
    }

    /// Returns true if this step had a pending choice.
    pub fn remove(&mut self, step: &str) -> bool {
        self.0.remove(step)
    }

    pub fn steps(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(ToString::to_string)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
