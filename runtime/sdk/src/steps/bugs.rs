//! Decides which failed steps park their execution under `OnBug::Park`, and which steps then run again.
//!
//! A *bug* is a panic in a step's body, or a message that does not decode. It is first stored like any other failure,
//! but marked as a bug, so that another worker still parks the execution after a crash. The write that parks also
//! *forgets* the failure: it adds a journal entry that cancels the failure, so the next run tries the step again.
//!
//! A handler may catch a message that does not decode, to skip it. It never receives the bug of a body, because it
//! would take that for an ordinary failure, and might react to it, for example by refunding an order.

use super::entries::{forget_entries, lift_entry};
use super::fallbacks::without_handled;
use super::journal::Stored;
use super::state::RunState;
use leasehold_core::steps::NewEntry;
use std::collections::BTreeSet;

impl RunState {
    /// Returns the steps whose body has a bug that the handler must not receive.
    ///
    /// A bug is left out if an earlier run has stored another step after it. That run has caught the failure, and later
    /// runs must take the same path.
    pub fn uncatchable_bugs(&self) -> BTreeSet<String> {
        let journal = &self.journal;
        let is_body_bug =
            |name: &str| journal.bugs.contains(name) && matches!(journal.stored(name), Some(Stored::Failed(_)));
        let seq = |name: &str| journal.record(name).map_or(0, |record| record.seq);
        // The position of the last step that an earlier run has stored, other than such a bug.
        let last_step = journal.last_step_among(|name| !is_body_bug(name) && self.fallbacks.is_inherited(seq(name)));
        journal.bugs.names().filter(|name| is_body_bug(name) && seq(name) > last_step).map(str::to_owned).collect()
    }

    /// Takes a step whose failure the handler has returned. Returns true if that failure is a bug, and the handler has
    /// started no step since it received the failure.
    ///
    /// A later step may have compensated for the failure. The failed step must then not run again and succeed.
    pub fn is_uncaught_bug(&self, step: &str) -> bool {
        self.journal.bugs.contains(step) && self.failures.seen().iter().any(|name| name == step)
    }

    /// Lets the next run await the steps that the handler dropped only because one of the `failed` steps failed.
    ///
    /// For example, `try_join!` drops its other branches at the first error. The journal has a `gave_up` entry for each
    /// dropped step, and this queues the entries that cancel those.
    pub fn resume_siblings(&mut self, failed: &[String]) {
        let failed = without_handled(&self.journal, &self.names, failed.iter().cloned().collect());
        let siblings =
            self.abandoned.steps().filter(|step| step.cause.as_ref().is_some_and(|name| failed.contains(name)));
        let given_up = siblings.filter_map(|step| self.journal.given_up.get(&step.name));
        self.writes.extend(given_up.map(|given_up| lift_entry(given_up.seq)));
    }

    /// Returns the entries that forget bugs, so that their steps run again after the park.
    ///
    /// These are the [uncatchable bugs](Self::uncatchable_bugs), and the bugs among `failed` and among the steps that
    /// the handler has dropped. Other failures stay in the journal, and so does the timeout of a `receive`.
    pub fn forget_bugs(&self, failed: Vec<String>) -> Vec<NewEntry> {
        let dropped = self.abandoned.steps().map(|step| step.name.to_string());
        let bugs = failed.into_iter().chain(dropped).filter(|name| self.journal.bugs.contains(name));
        // A failure must stay if an earlier run has started a fallback step after it.
        let mut bugs = without_handled(&self.journal, &self.names, bugs.collect());
        bugs.extend(self.uncatchable_bugs());
        forget_entries(bugs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::steps::journal::tests::journal;

    #[test]
    fn a_bug_that_an_earlier_run_has_followed_with_a_step_stays_caught() {
        let journal = journal(
            r#""kind":"error","name":"card","reason":"[programming error] typo","category":"c"
               "kind":"result","name":"invoice"
               "kind":"error","name":"declined","reason":"no funds","category":"c"
               "kind":"error","name":"pack","reason":"[programming error] typo","category":"c"
               "kind":"error","name":"mail","reason":"[programming error] typo","category":"c""#,
        );
        assert_eq!(Vec::from_iter(RunState::new(journal).uncatchable_bugs()), ["mail", "pack"]);
    }
}
