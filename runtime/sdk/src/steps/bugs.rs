//! Decides which failures of steps park their execution under `OnBug::Park`, and what that park forgets.
//!
//! A *bug* is a panic in a body, or a message that does not decode. A handler may catch any failure, so the failure is
//! first stored and returned like any other. The journal marks it as a bug, which lets any worker park for it after a
//! crash. The write that parks also *forgets* the failure, which means that the next run tries the step again.

use super::entries::{forget_entries, lift_entry};
use super::fallbacks::without_handled;
use super::state::RunState;
use leasehold_core::steps::NewEntry;

impl RunState {
    /// Returns true if the failure of this step, which the handler has returned, is a bug that it has not handled.
    ///
    /// A handler that has called a step since the failure may have compensated for it, and must not succeed later.
    pub fn is_uncaught_bug(&self, step: &str) -> bool {
        self.journal.bugs.contains(step) && self.failures.seen().iter().any(|name| name == step)
    }

    /// Lets the next run await the steps again that the handler dropped only because of these failed steps, as
    /// `try_join!` does. It queues an entry that cancels the `gave_up` entry of each.
    pub fn resume_siblings(&mut self, failed: &[String]) {
        let failed = without_handled(&self.journal, &self.names, failed.iter().cloned().collect());
        let siblings =
            self.abandoned.steps().filter(|step| step.cause.as_ref().is_some_and(|name| failed.contains(name)));
        let given_up = siblings.filter_map(|step| self.journal.given_up.get(&step.name));
        self.writes.extend(given_up.map(|given_up| lift_entry(given_up.seq)));
    }

    /// Returns the entries that forget the bugs among `failed` and among the steps that the handler has dropped. Other
    /// failures stay, and so does the timeout of a `receive`.
    pub fn forget_bugs(&self, failed: Vec<String>) -> Vec<NewEntry> {
        let undelivered = self.abandoned.steps().map(|step| step.name.to_string());
        let bugs = failed.into_iter().chain(undelivered).filter(|name| self.journal.bugs.contains(name));
        forget_entries(without_handled(&self.journal, &self.names, bugs.collect()))
    }
}
