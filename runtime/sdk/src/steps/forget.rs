//! Decides which steps run again after the handler has failed.
//!
//! A stored failure would fail every retry and replay in the same way. So the run's last write *forgets* the failures
//! that ended the handler: it adds journal entries that cancel them. A failure stays if the workflow has already acted
//! on it, with a [fallback](super::fallbacks) or with a step that `undoes` another.

use super::abandoned::AbandonedStep;
use super::entries::{forget_entries, lift_entry};
use super::fallbacks::without_handled;
use super::journal::Stored;
use super::state::RunState;
use std::collections::BTreeSet;

impl RunState {
    /// Queues the entries that make a retry or a replay run these failed steps again, and also the steps that the
    /// handler dropped because of them.
    pub fn forget_failures(&mut self, names: Vec<String>) {
        let journal = &self.journal;
        // This filter removes the failures on which the workflow has already acted.
        let forgettable =
            |names| self.fallbacks.without_compensated(journal, without_handled(journal, &self.names, names));
        let mut names = forgettable(BTreeSet::from_iter(names));

        // An abandoned step is one that the handler has dropped, which a `gave_up` entry records. That entry is
        // *lifted* (cancelled) if no step was stored after it, or if one of these failures made the handler drop the
        // step. Otherwise a fallback has acted, and the step must stay given up.
        let mut lifted = BTreeSet::new();
        for AbandonedStep { name, cause } in self.abandoned.steps() {
            let seq = journal.given_up.get(name).map(|given_up| given_up.seq);
            if seq.is_none_or(|seq| seq > journal.last_step) || cause.as_ref().is_some_and(|it| names.contains(it)) {
                lifted.extend(seq);
                // If the dropped step or its child has failed, that failure is forgotten too.
                if let Some(Stored::Failed(_) | Stored::Child { end: Some((_, Err(_))), .. }) = journal.stored(name) {
                    names.insert(name.to_string());
                }
            }
        }

        // Filter again, because the loop may have added failures. A step that runs again must not stay given up.
        let mut names = forgettable(names);
        names.retain(|name| {
            let Some(given_up) = journal.given_up.get(name.as_str()) else { return true };
            lifted.insert(given_up.seq);
            // A step that has a result keeps it, because the engine would skip the undo of a forgotten result.
            !matches!(journal.stored(name), Some(Stored::Result { .. }))
        });

        // If the handler failed before it reached a finished wait, save that wait's outcome for the next run. Do not
        // save it if an earlier run has stored steps after one of the forgotten steps. That step may come before the
        // wait, and its next outcome may change what the wait asks for, so the old signals must not count.
        if !names.iter().any(|name| self.fallbacks.was_followed(journal, name)) {
            self.writes.extend(self.saved_waits.take_unread());
        }
        self.writes.extend(lifted.into_iter().map(lift_entry));
        self.writes.extend(forget_entries(names));
    }
}
