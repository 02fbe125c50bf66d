//! Names steps, and tracks which names a run has used.
//!
//! A step finds its stored outcome by its name, so two steps with one name would get the same outcome.

use super::Name;
use std::collections::{BTreeSet, HashSet};
use std::fmt::Display;

/// The name of a step: a text, or a text and one or two ids. `("page", 7)` is `page/7`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepName(pub(super) String);

impl From<&str> for StepName {
    fn from(name: &str) -> Self {
        Self(name.to_owned())
    }
}

impl From<String> for StepName {
    fn from(name: String) -> Self {
        Self(name)
    }
}

impl From<&String> for StepName {
    fn from(name: &String) -> Self {
        Self(name.clone())
    }
}

impl<A: Display> From<(&str, A)> for StepName {
    fn from((name, id): (&str, A)) -> Self {
        Self(format!("{name}/{id}"))
    }
}

impl<A: Display, B: Display> From<(&str, A, B)> for StepName {
    fn from((name, first, second): (&str, A, B)) -> Self {
        Self(format!("{name}/{first}/{second}"))
    }
}

/// The step names that one run has used. Each may be used once.
#[derive(Default)]
pub(super) struct Names {
    used: HashSet<Name>,
    /// The steps whose futures the handler has created, but not polled.
    unstarted: BTreeSet<Name>,
}

impl Names {
    /// Returns false if the run has already used this name.
    pub fn reserve(&mut self, name: Name) -> bool {
        self.used.insert(name)
    }

    /// Notes that the handler has created the future of a step. The step starts when that is first polled.
    pub fn note_created(&mut self, name: Name) {
        self.unstarted.insert(name);
    }

    /// Notes that the handler polls a step. Returns true the first time.
    pub fn start(&mut self, name: &Name) -> bool {
        self.unstarted.remove(name)
    }

    pub fn contains(&self, name: &str) -> bool {
        self.used.contains(name)
    }

    pub fn has_started(&self, name: &str) -> bool {
        self.used.contains(name) && !self.unstarted.contains(name)
    }

    pub fn started_count(&self) -> usize {
        self.used.len().saturating_sub(self.unstarted.len())
    }

    pub fn is_empty(&self) -> bool {
        self.used.is_empty()
    }
}
