//! Keeps a failed or dropped step from running again once its fallback has started. A retry or a replay that repeated
//! the step could otherwise run both paths, such as a payment by card and one by invoice.
//!
//! A fallback is the first step after the handler has received a failure or dropped a step. A step with a body or a
//! wait gets its journal entry only when it ends, so after a crash nothing would show that it had started. The run
//! therefore first stores a *marker*: an extra `result` entry whose value is the fallback's name.
//!
//! A `seq` is a position in the journal, and a `gave_up` is the entry that records a dropped step.

use super::Name;
use super::entries::{DEFAULTS, FALLBACK, SAVED_WAIT, is_fallback_marker};
use super::journal::{Journal, Stored};
use super::names::Names;
use super::writes::Writes;
use leasehold_core::steps::{EntryKind, NewEntry};
use std::collections::{BTreeSet, HashSet};

/// A fallback that the handler has started, and whose marker may still be missing.
struct Fallback {
    name: Name,
    /// The name of the marker's entry.
    marker: String,
    /// The `seq` of the failure that it follows. After a dropped step, the `gave_up` may not be stored yet, so this is
    /// the lowest `seq` that it can get.
    after: u64,
}

/// The fallbacks of a run.
#[derive(Default)]
pub(super) struct Fallbacks {
    /// The fallbacks that the handler has started since the last body began.
    unmarked: Vec<Fallback>,
    /// The names of the markers that this run has queued.
    markers: HashSet<String>,
    /// The lowest `seq` that the last `gave_up` can have, until the handler starts another step.
    given_up_at: Option<u64>,
    /// The `seq` of the last step that an earlier run has stored.
    inherited_step: u64,
    /// The steps with `undoes` that this run has started, each with a step that it reverses.
    reversals: Vec<(Name, String)>,
}

impl Fallbacks {
    pub fn new(journal: &Journal) -> Self {
        Self { inherited_step: journal.last_step, ..Self::default() }
    }

    /// Notes a `gave_up` at `seq` or later. The next step that starts is its fallback.
    pub fn note_give_up(&mut self, seq: u64) {
        self.given_up_at = self.given_up_at.max(Some(seq));
    }

    /// Notes that a step starts. It is a fallback if the handler has just seen `failed` steps, or has dropped a step.
    pub fn note_start(&mut self, name: &Name, failed: &[String], journal: &Journal, names: &Names) {
        let given_up_at = self.given_up_at.take();
        if let Some(after) = failed.iter().filter_map(|failed| failed_at(journal, failed)).max() {
            self.unmarked.push(Fallback { name: name.clone(), marker: format!("{FALLBACK}{after}"), after });
        } else if let Some(after) = given_up_at {
            // Another entry may take the position `after`, so the marker's name also has the number of steps started.
            let marker = format!("{FALLBACK}{after}/{}", names.started_count());
            self.unmarked.push(Fallback { name: name.clone(), marker, after });
        }
    }

    /// Queues a marker for each fallback that the journal does not show yet. Call it before a body starts.
    pub fn mark(&mut self, journal: &Journal, writes: &mut Writes) {
        for Fallback { name, marker, after } in std::mem::take(&mut self.unmarked) {
            // No marker is needed if the fallback has an entry after the failure, if it was itself dropped, or if an
            // earlier run has stored the marker.
            let is_shown = journal.record(&name).is_some_and(|record| record.seq > after)
                || journal.given_up.contains_key(&name)
                || journal.record(&marker).is_some();
            if !is_shown && self.markers.insert(marker.clone()) {
                let value = bytes::Bytes::from(serde_json::Value::from(&*name).to_string());
                writes.push_before_bodies(NewEntry::named(EntryKind::Result, marker).with_value(value));
            }
        }
    }

    /// Notes that a step starts which reverses these earlier steps.
    pub fn note_reversal(&mut self, name: &Name, reversed: &[String]) {
        self.reversals.extend(reversed.iter().map(|reversed| (name.clone(), reversed.clone())));
    }

    /// Takes the failed steps that the caller wants to run again, and leaves out each failure after which a step has
    /// reversed earlier work. The failed step may rely on that work, so it must not run again.
    ///
    /// A reversal that has failed counts too, because it may only have lost its response.
    pub fn without_compensated(&self, journal: &Journal, mut failed: BTreeSet<String>) -> BTreeSet<String> {
        // Each span covers the positions between a reversed step and the step that reverses it.
        let seq_of = |name: &str| Some(journal.record(name)?.seq);
        let tried = self.reversals.iter().filter_map(|(name, reversed)| Some((seq_of(name)?, seq_of(reversed)?)));
        let stored = journal.reversals.iter().map(|(reversal, reversed)| (*reversal, *reversed));
        let spans: Vec<_> = tried.chain(stored).map(|(reversal, reversed)| reversed + 1..reversal).collect();

        let is_compensated = |seq| spans.iter().any(|span| span.contains(&seq));
        failed.retain(|name| !failed_at(journal, name).is_some_and(is_compensated));
        failed
    }

    /// Returns true if an earlier run has stored the step at `seq`.
    pub const fn is_inherited(&self, seq: u64) -> bool {
        seq <= self.inherited_step
    }

    /// Returns true if an earlier run has stored a step after this failure.
    pub fn was_followed(&self, journal: &Journal, name: &str) -> bool {
        failed_at(journal, name).is_some_and(|seq| seq < self.inherited_step)
    }
}

/// Takes the failed steps that the caller wants to run again, and returns those for which that is safe. It leaves out
/// each failure after which an earlier run started a step that this run has not started. That step was a fallback, so
/// the failure must stay in the journal.
pub(super) fn without_handled(journal: &Journal, names: &Names, mut failed: BTreeSet<String>) -> BTreeSet<String> {
    let fallback = last_unstarted_step(journal, names);
    failed.retain(|name| failed_at(journal, name).is_none_or(|seq| seq >= fallback));
    failed
}

/// Returns the `seq` of the last stored or marked step that this run has not started, or 0.
pub(super) fn last_unstarted_step(journal: &Journal, names: &Names) -> u64 {
    // The SDK's own entries are not steps of the handler: generated defaults, and a wait's outcome that was stored
    // before the handler reached the wait.
    let is_unstarted = |name: &str| !names.has_started(name) && name != DEFAULTS && !name.starts_with(SAVED_WAIT);
    let marks_unstarted = |name: &str| marked_step(journal, name).is_some_and(|step| !names.has_started(&step));
    journal.last_step_among(|name| is_unstarted(name) || marks_unstarted(name))
}

/// Returns the name of the fallback, if the entry `name` is a marker.
fn marked_step(journal: &Journal, name: &str) -> Option<String> {
    match journal.stored(name)? {
        Stored::Result { value: Some(value), .. } if is_fallback_marker(name) => serde_json::from_slice(value).ok(),
        _ => None,
    }
}

/// Returns the position in the journal at which a step or its child has failed.
fn failed_at(journal: &Journal, name: &str) -> Option<u64> {
    journal.ended_by(name).or_else(|| Some(journal.record(name)?.seq))
}
