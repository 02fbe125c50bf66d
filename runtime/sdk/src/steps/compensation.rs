//! Decides whether a handler may have compensated by hand for the bug of a step.
//!
//! Such a workflow must not try the step again, or a customer could get both the refund and the goods. A refund without
//! `undoes` looks like any other step, so the decision rests on when steps were called, and on which steps have undos.

use super::Name;
use super::journal::{Journal, Stored};
use std::collections::HashSet;

const INTERNAL_PREFIX: &str = "leasehold.";

/// The calls that have followed bugs in one run. Each number is a `seq`, and covers all bugs up to that entry.
#[derive(Default)]
pub(super) struct Compensation {
    delivered: u64,
    followed: u64,
    /// A step was called directly after a failure, as in the `Err` arm of a `match`.
    reacted: u64,
    reversed: u64,
    follows_failure: bool,
}

impl Compensation {
    pub fn note_failure(&mut self, journal: &Journal, step: &str) {
        self.follows_failure = true;
        self.delivered = self.delivered.max(bug_seq(journal, step).unwrap_or(0));
    }

    pub const fn note_success(&mut self) {
        self.follows_failure = false;
    }

    pub fn note_call(&mut self, journal: &Journal, step: &str) {
        if self.delivered == 0 {
            return;
        }

        let seq = self.bugs_before(journal, step);
        self.followed = self.followed.max(seq);
        if self.follows_failure {
            self.reacted = self.reacted.max(seq);
        }
    }

    /// Notes the call of a step with `undoes`. It may have its effect even if it fails.
    pub fn note_reversal(&mut self, journal: &Journal, step: &str) {
        self.reversed = self.reversed.max(self.bugs_before(journal, step));
    }

    /// Returns true if the handler has received the bug of this step, and the step may run again.
    pub fn allows_retry(&self, journal: &Journal, step: &str, called: &HashSet<Name>) -> bool {
        let Some(bug) = bug_seq(journal, step) else { return false };
        if bug > self.delivered || bug <= self.reversed {
            return false;
        }

        let steps = || journal.records().filter(|(name, _)| !name.starts_with(INTERNAL_PREFIX));
        // Earlier code may have reacted with a step that this code no longer calls.
        let has_reacted = bug <= self.reacted || steps().any(|(name, one)| one.seq > bug && !called.contains(name));
        let uses_undos = steps().any(|(_, one)| journal.undoable.contains(&one.seq));
        if !has_reacted {
            return bug > self.followed || uses_undos;
        }

        let effects = || {
            let records = steps().filter(|(name, _)| !journal.bugs.contains(name)).map(|(_, one)| one);
            records.filter(|one| matches!(one.stored, Stored::Result { .. } | Stored::Child { .. }))
        };
        let lacks_undo = effects().any(|one| one.seq < bug && !journal.undoable.contains(&one.seq));
        let took_message =
            effects().any(|one| one.seq > bug && matches!(one.stored, Stored::Result { of: Some(_), .. }));
        uses_undos && !lacks_undo && !took_message
    }

    /// A step that was stored before a bug, such as before the last park, cannot compensate for that bug.
    fn bugs_before(&self, journal: &Journal, step: &str) -> u64 {
        journal.record(step).map_or(u64::MAX, |record| record.seq).min(self.delivered)
    }
}

fn bug_seq(journal: &Journal, step: &str) -> Option<u64> {
    journal.record(step).filter(|_| journal.bugs.contains(step)).map(|record| record.seq)
}
