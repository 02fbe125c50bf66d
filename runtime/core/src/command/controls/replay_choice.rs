//! The two options of a replay: how the execution was selected, and which of its steps run again.
//!
//! `Replay` is the form in which such a request is sent to another partition. A `seq` is a position in the journal.

use crate::record::Replay;

/// The way in which a replay has selected an execution.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    /// The caller gave its id, and so wants exactly this execution to run now.
    Named,
    /// A flow, a bulk job or its parent includes it.
    Included,
}

/// The stored steps that a replay runs again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StepChoice {
    /// The default: all steps if the execution had succeeded, and otherwise none.
    Unchosen,
    /// None, even if the state of an actor has changed since.
    Keep,
    /// All from this `seq` on.
    From(u64),
}

impl Replay {
    pub(crate) fn new(requested_by: Option<String>, reason: Option<String>, choice: StepChoice) -> Self {
        let from = if let StepChoice::From(from) = choice { Some(from) } else { None };
        Self { requested_by, reason, from, keeps_steps: choice == StepChoice::Keep }
    }

    pub(crate) const fn choice(&self) -> StepChoice {
        match self.from {
            Some(from) => StepChoice::From(from),
            None if self.keeps_steps => StepChoice::Keep,
            None => StepChoice::Unchosen,
        }
    }
}
