//! Tracks the final errors of steps. An error is final if its step will not be tried again.
//!
//! Such an error is first held back, then stored in the journal, and then returned to the handler. If the handler fails
//! because of it, the error is forgotten: a journal entry cancels it, so that a retry or a replay runs the step
//! again.

use leasehold_core::steps::NewEntry;

/// The failed steps of a run.
#[derive(Default)]
pub(super) struct Failures {
    /// Final errors that wait until no other body is running. Writing them only then puts them at the position in the
    /// journal at which the handler receives them. No further body starts until they are stored.
    held_back: Vec<NewEntry>,
    /// The failed steps that the handler has seen since it last started a step.
    seen: Vec<String>,
    /// Set when the handler has failed: the steps that a retry or a replay should run again.
    to_forget: Option<Vec<String>>,
}

impl Failures {
    /// Keeps the final error of a body until the other bodies have ended.
    pub fn hold_back(&mut self, error: NewEntry) {
        self.held_back.push(error);
    }

    pub const fn is_holding_back(&self) -> bool {
        !self.held_back.is_empty()
    }

    /// Returns the errors that were held back. Call it when no body runs.
    pub fn release(&mut self) -> Vec<NewEntry> {
        std::mem::take(&mut self.held_back)
    }

    /// Drops the unstored error of a step that the handler no longer awaits.
    pub fn discard(&mut self, name: &str) {
        self.held_back.retain(|entry| entry.name.as_deref() != Some(name));
    }

    /// Notes that the handler receives the failure of these steps.
    pub fn note_seen(&mut self, names: Vec<String>) {
        self.seen.extend(names);
    }

    /// Returns the failed steps that the handler has seen since it last started a step.
    pub fn seen(&self) -> &[String] {
        &self.seen
    }

    /// Notes that the handler starts another step, which shows that it has caught the failures so far.
    pub fn note_handled(&mut self) {
        self.seen.clear();
    }

    /// Notes that the handler has failed. The failures that it has just seen will be forgotten, along with `others`.
    pub fn note_handler_failed(&mut self, others: impl IntoIterator<Item = String>) {
        self.to_forget = Some(self.seen.drain(..).chain(others).collect());
    }

    /// Returns true if the handler has failed, and the entries that forget its failed steps are not queued yet.
    pub const fn must_forget(&self) -> bool {
        self.to_forget.is_some()
    }

    pub const fn take_to_forget(&mut self) -> Option<Vec<String>> {
        self.to_forget.take()
    }
}
