//! Stores that the handler has dropped a step, so that later runs and replays take the same path.

use super::failed::StepFailed;
use super::holds::PATIENCE;
use super::journal::{GivenUp, Stored};
use super::order::OutcomePosition;
use super::site::{Blocked, Site};
use super::state::{Dropped, Hold, Need, State};
use leasehold_core::steps::{EntryKind, FORGET_NAMES_MAX, NewEntry};
use std::collections::BTreeSet;
use std::time::Duration;

/// Gives its step up if it is dropped before [`Self::end`].
pub(super) struct Awaiting<'a>(Option<&'a Site>);

impl Awaiting<'_> {
    pub fn end<T>(mut self, outcome: T) -> T {
        self.0 = None;
        outcome
    }
}

impl Drop for Awaiting<'_> {
    fn drop(&mut self) {
        let Some(site) = self.0 else { return };
        let mut state = site.run.state();
        if state.stop.is_none() {
            let cause = state.failed.last().cloned();
            state.final_errors.retain(|entry| entry.name.as_deref() != Some(&site.name));
            state.dropped.push(Dropped { name: site.name.clone(), cause });
        }
    }
}

impl Site {
    /// Begins to await this step. One that an earlier run has given up stays pending, or repeats its final error.
    pub async fn awaiting(&self) -> Result<Awaiting<'_>, StepFailed> {
        self.run.state().note_start(&self.name);
        let awaiting = Awaiting(Some(self));
        if self.run.has_given_up {
            let given_up = self.run.state().journal.given_up.get(&self.name).cloned();
            if let Some(given_up) = given_up {
                return match Box::pin(self.stay_given_up(given_up)).await {
                    Ok(()) => Ok(awaiting),
                    Err(failed) => awaiting.end(Err(failed)),
                };
            }
        }
        Ok(awaiting)
    }

    /// Waits until the `gave_up` is lifted.
    async fn stay_given_up(&self, given_up: GivenUp) -> Result<(), StepFailed> {
        if let Some((seq, failure)) = given_up.failure {
            let failed = StepFailed::new(&self.name, &failure.reason, &failure.category);
            return self.deliver(OutcomePosition::of(seq), Err(failed)).await;
        }
        // No timer that gave the step up is longer than the execution's age at that moment.
        let longest = Duration::from_millis(given_up.at.since(self.run.task.created_at)) + PATIENCE;
        let _holding = self.run.hold(Hold::Timer(self.run.now() + longest));
        let pending = || Blocked::Need(Need::GivenUp(self.name.clone(), self.line));
        self.until(|state| if state.journal.given_up.contains_key(&self.name) { Err(pending()) } else { Ok(()) }).await
    }
}

impl State {
    /// Queues a `gave_up` for each step that was dropped since the last call. Call it when the handler goes on.
    pub fn give_up(&mut self) {
        while let Some(Dropped { name, .. }) = self.dropped.get(self.given_up) {
            self.given_up += 1;
            if self.choosing.remove(name) {
                // Its message was taken but never delivered, so another step may have it.
                self.queue.push_back(forget_entry(vec![name.to_string()]));
            }
            if !self.has_version_2 {
                tracing::warn!(
                    step = &**name,
                    "a step was dropped, but this server cannot record that, so a later run may still use the step; \
                     upgrade all nodes, and run `leasehold migrate`"
                );
            } else if self.journal.given_up.get(name).is_none_or(|given_up| self.lifted.contains(&given_up.seq)) {
                self.queue.push_back(NewEntry::named(EntryKind::GaveUp, &**name));
                self.must_write = true;
                self.dropped_at = Some(self.journal.length + 1);
            } else {
                self.dropped_at = self.dropped_at.max(self.journal.given_up.get(name).map(|given_up| given_up.seq));
            }
        }
    }

    /// Lets the pending steps of an idle run go on, if nothing else can move and no step has started in their place.
    ///
    /// A step that this run has started while they were pending is no fallback for them.
    pub fn lift_unreplaced(&mut self) {
        if !self.queue.is_empty() || self.needs().any(|need| self.dead_end(need).is_none()) {
            return;
        }
        let fallback = self.last_unstarted_step();
        let pending = self.needs().filter_map(|need| match need {
            Need::GivenUp(name, _) => self.journal.given_up.get(name),
            _ => None,
        });
        self.lifted = pending.map(|given_up| given_up.seq).filter(|seq| *seq > fallback).collect();
        self.queue.extend(self.lifted.iter().copied().map(lift_entry));
    }

    /// Queues the entries that make a replay run these failed steps again, and the steps that they have cut off.
    pub fn forget(&mut self, names: Vec<String>) {
        let journal = &self.journal;
        let mut names = self.without_compensated(self.without_handled(BTreeSet::from_iter(names)));
        let mut lifted = BTreeSet::new();
        for Dropped { name, cause } in &self.dropped {
            let seq = journal.given_up.get(name).map(|given_up| given_up.seq);
            // Otherwise a fallback has acted, and the step must stay given up.
            if seq.is_none_or(|seq| seq > journal.last_step) || cause.as_ref().is_some_and(|it| names.contains(it)) {
                lifted.extend(seq);
                if let Some(Stored::Failed(_) | Stored::Child { end: Some((_, Err(_))), .. }) = journal.stored(name) {
                    names.insert(name.to_string());
                }
            }
        }
        let mut names = self.without_compensated(self.without_handled(names));
        names.retain(|name| {
            let Some(given_up) = journal.given_up.get(name.as_str()) else { return true };
            lifted.insert(given_up.seq);
            // The engine would skip the undo of a forgotten result.
            !matches!(journal.stored(name), Some(Stored::Result { .. }))
        });

        // A step that others have followed may precede the wait, and its next outcome may change the question.
        if !names.iter().any(|name| self.was_followed(name)) {
            self.queue.extend(self.unread_wait.take());
        }
        self.queue.extend(lifted.into_iter().map(lift_entry));
        self.queue.extend(forget_entries(names));
    }
}

/// Returns the entries that make these steps run again.
pub(super) fn forget_entries(names: BTreeSet<String>) -> Vec<NewEntry> {
    let names: Vec<_> = names.into_iter().collect();
    names.chunks(FORGET_NAMES_MAX).map(|names| forget_entry(names.to_vec())).collect()
}

pub(super) fn lift_entry(seq: u64) -> NewEntry {
    let mut entry = NewEntry::new(EntryKind::Forget);
    entry.of = Some(seq);
    entry
}

fn forget_entry(names: Vec<String>) -> NewEntry {
    let mut entry = NewEntry::new(EntryKind::Forget);
    entry.names = Some(names);
    entry
}
