//! Tracks the steps that the handler has stopped waiting for, such as the loser of a `select!`.
//!
//! The journal records each such step with a `gave_up` entry. The step then stays pending in later runs, even if its
//! outcome arrives, so those runs take the same path as this one. A `forget` entry can *lift* (cancel) a `gave_up`,
//! after which the step returns as usual. A `seq` is an entry's position in the journal.

use super::Name;
use super::journal::Journal;

/// A step that the handler has awaited and then dropped.
pub(super) struct AbandonedStep {
    pub name: Name,
    /// The step whose failure the handler had just received when it dropped this one, as happens in `try_join!`.
    pub cause: Option<String>,
}

/// The steps that this run has abandoned.
#[derive(Default)]
pub(super) struct Abandoned {
    steps: Vec<AbandonedStep>,
    /// The number of `steps` that [`Self::next_unrecorded`] has returned.
    recorded: usize,
    /// The `seq` of each `gave_up` in the last call of [`Self::note_lifted`]. The journal may not show them as lifted
    /// yet.
    lifted: Vec<u64>,
}

impl Abandoned {
    pub fn add(&mut self, step: AbandonedStep) {
        self.steps.push(step);
    }

    pub fn steps(&self) -> impl Iterator<Item = &AbandonedStep> {
        self.steps.iter()
    }

    /// Returns each step once, so that the caller can queue its `gave_up`.
    pub fn next_unrecorded(&mut self) -> Option<Name> {
        let name = self.steps.get(self.recorded)?.name.clone();
        self.recorded += 1;
        Some(name)
    }

    /// Remembers the `gave_up` entries that this run is about to lift, in place of any earlier ones.
    pub fn note_lifted(&mut self, seqs: Vec<u64>) {
        self.lifted = seqs;
    }

    /// Returns the `seq` of a step's stored `gave_up`, unless this run is lifting it.
    pub fn stored_at(&self, journal: &Journal, name: &str) -> Option<u64> {
        journal.given_up.get(name).map(|given_up| given_up.seq).filter(|seq| !self.lifted.contains(seq))
    }
}
