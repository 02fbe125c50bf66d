//! Keeps a step failed or given up once its fallback has started. Repeating the step could then run both paths.
//!
//! A fallback is the first step after the handler has received a failure or dropped a step. A body or a wait is only
//! stored when it ends, so a marker is stored before it starts: a result whose value is the fallback's name.

use super::Name;
use super::journal::Stored;
use super::method::DEFAULTS;
use super::state::{Fallback, State};
use super::suspend::SAVED_WAIT;
use leasehold_core::steps::{EntryKind, NewEntry};
use std::collections::BTreeSet;

/// A marker's name is this prefix and a journal position. Released SDKs ignore results under `leasehold.wait/`.
const FALLBACK: &str = "leasehold.wait/fallback/";

/// Returns true if an entry with this name is a marker.
pub(crate) fn is_fallback_marker(name: &str) -> bool {
    name.starts_with(FALLBACK)
}

impl State {
    /// Notes that the handler starts this step, and so has handled the latest failures and dropped steps.
    ///
    /// Creating a step's future does not start it: a handler may prepare its fallback before the first step fails.
    pub fn note_start(&mut self, name: &Name) {
        if !self.unstarted.remove(name) {
            return;
        }
        self.give_up();

        let dropped_at = self.dropped_at.take();
        if let Some(after) = self.failed.iter().filter_map(|failed| self.failed_at(failed)).max() {
            self.fallbacks.push(Fallback { name: name.clone(), marker: format!("{FALLBACK}{after}"), after });
        } else if let Some(after) = dropped_at {
            // Another entry may take the position `after`, so the marker's name also has the number of steps started.
            let started = self.named.len().saturating_sub(self.unstarted.len());
            self.fallbacks.push(Fallback { name: name.clone(), marker: format!("{FALLBACK}{after}/{started}"), after });
        }
        self.failed.clear();
    }

    /// Queues a marker for each fallback that the journal does not show yet. Call it before a body starts.
    pub fn mark_fallbacks(&mut self) {
        for Fallback { name, marker, after } in std::mem::take(&mut self.fallbacks) {
            let journal = &self.journal;
            let is_shown = journal.record(&name).is_some_and(|record| record.seq > after)
                || journal.given_up.contains_key(&name)
                || journal.record(&marker).is_some();
            if !is_shown && self.markers.insert(marker.clone()) {
                let value = bytes::Bytes::from(serde_json::Value::from(&*name).to_string());
                self.queue.push_back(NewEntry::named(EntryKind::Result, marker).with_value(value));
                self.must_write = true;
            }
        }
    }

    pub fn has_queued_marker(&self) -> bool {
        self.queue.iter().any(|entry| entry.name.as_deref().is_some_and(is_fallback_marker))
    }

    /// Removes the failures after which an earlier run has started a step that this run has not started.
    pub fn without_handled(&self, mut failed: BTreeSet<String>) -> BTreeSet<String> {
        let fallback = self.last_unstarted_step();
        failed.retain(|name| self.failed_at(name).is_none_or(|seq| seq >= fallback));
        failed
    }

    /// Removes the failures after which a step has reversed earlier work. The failed step may rely on that work.
    pub fn without_compensated(&self, mut failed: BTreeSet<String>) -> BTreeSet<String> {
        let is_compensated = |seq| self.journal.reversals.range(seq..).any(|(_, reversed)| *reversed < seq);
        failed.retain(|name| !self.failed_at(name).is_some_and(is_compensated));
        failed
    }

    /// Returns true if an earlier run has stored a step after this failure.
    pub fn was_followed(&self, name: &str) -> bool {
        self.failed_at(name).is_some_and(|seq| seq < self.inherited_step)
    }

    /// Returns the `seq` of the last stored or marked step that this run has not started, or 0.
    pub fn last_unstarted_step(&self) -> u64 {
        let is_unstarted = |name: &str| !self.has_started(name) && name != DEFAULTS && !name.starts_with(SAVED_WAIT);
        self.journal.last_step_among(|name| is_unstarted(name) || self.marks_unstarted_step(name))
    }

    fn marks_unstarted_step(&self, name: &str) -> bool {
        let Some(Stored::Result { value: Some(value), .. }) = self.journal.stored(name) else { return false };
        is_fallback_marker(name) && serde_json::from_slice::<String>(value).is_ok_and(|step| !self.has_started(&step))
    }

    fn has_started(&self, name: &str) -> bool {
        self.named.contains(name) && !self.unstarted.contains(name)
    }

    fn failed_at(&self, name: &str) -> Option<u64> {
        self.journal.ended_by(name).or_else(|| Some(self.journal.record(name)?.seq))
    }
}
