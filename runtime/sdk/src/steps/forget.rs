//! Decides which steps run again after the handler has failed.
//!
//! A stored failure would fail every retry and replay in the same way. So the run's last write forgets the failures
//! that ended the handler. A failure stays if the workflow has already acted on it, with a fallback or with a step that
//! `undoes` another.

use super::abandoned::AbandonedStep;
use super::entries::{forget_entries, lift_entry};
use super::fallbacks::without_handled;
use super::journal::Stored;
use super::state::RunState;
use std::collections::BTreeSet;

impl RunState {
    /// Queues the entries that make a replay run these failed steps again, and the steps that they have cut off.
    pub fn forget_failures(&mut self, names: Vec<String>) {
        let journal = &self.journal;
        let forgettable =
            |names| self.fallbacks.without_compensated(journal, without_handled(journal, &self.names, names));
        let mut names = forgettable(BTreeSet::from_iter(names));

        // An abandoned step is one that the handler has dropped, which a `gave_up` entry records. The step goes on (its
        // `gave_up` is *lifted*) if nothing was stored after it, or if one of these failures made the handler drop it.
        // Otherwise a fallback has acted, and the step must stay given up.
        let mut lifted = BTreeSet::new();
        for AbandonedStep { name, cause } in self.abandoned.steps() {
            let seq = journal.given_up.get(name).map(|given_up| given_up.seq);
            if seq.is_none_or(|seq| seq > journal.last_step) || cause.as_ref().is_some_and(|it| names.contains(it)) {
                lifted.extend(seq);
                if let Some(Stored::Failed(_) | Stored::Child { end: Some((_, Err(_))), .. }) = journal.stored(name) {
                    names.insert(name.to_string());
                }
            }
        }

        let mut names = forgettable(names);
        names.retain(|name| {
            let Some(given_up) = journal.given_up.get(name.as_str()) else { return true };
            lifted.insert(given_up.seq);
            // The engine would skip the undo of a forgotten result.
            !matches!(journal.stored(name), Some(Stored::Result { .. }))
        });

        // If the handler failed before it reached a finished wait, that wait's outcome is saved for the next run. The
        // exception is a forgotten step that others have followed, because it may come before the wait. Its next
        // outcome may change what the wait asks for, so the old votes (signals) must not count.
        if !names.iter().any(|name| self.fallbacks.was_followed(journal, name)) {
            self.writes.extend(self.saved_waits.take_unread());
        }
        self.writes.extend(lifted.into_iter().map(lift_entry));
        self.writes.extend(forget_entries(names));
    }
}
