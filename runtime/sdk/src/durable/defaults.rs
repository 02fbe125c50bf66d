//! Keeps the generated defaults of an actor's state, such as a random id, the same in all runs of a message.
//!
//! If the stored state lacks a field, deserializing fills in the field's default. A generated default differs each
//! time. A step may pass the value on long before the state is stored, so the journal records it before the first step.

use super::members::{Members, encode, members};
use leasehold_core::mailbox::ActorSnapshot;
use serde_json::Value;

/// The generated defaults of one run.
pub(super) struct Drawn {
    /// The generated fields that the journal has, and after [`Self::apply`] also those that this run has generated.
    members: Members,
    /// True if `members` has entries that the journal lacks.
    has_grown: bool,
}

impl Drawn {
    /// Starts with the JSON object of defaults that an earlier run has stored in the journal, if any.
    pub fn new(journalled: Option<&[u8]>) -> Self {
        Self { members: journalled.map_or_default(members), has_grown: false }
    }

    /// Finds the generated defaults, and applies those of an earlier run.
    ///
    /// `first` and `second` each result from deserializing `stored` and serializing it again. A field that `stored`
    /// lacks and in which they differ has a generated default, which is recorded. If the journal already has values for
    /// some fields, this returns `first` with those values, and otherwise `None`.
    pub fn apply(&mut self, stored: &ActorSnapshot, first: &[u8], second: &[u8]) -> Result<Option<Vec<u8>>, String> {
        if first == second && self.members.is_empty() {
            return Ok(None);
        }
        let stored = stored.state.as_ref().map_or_default(|json| members(json.bytes()));

        // Compare values instead of text, because two equal hash maps may be written in different orders.
        let value = |json: &str| serde_json::from_str::<Value>(json).ok();
        let second = members(second);
        let mut state = members(first);
        let mut is_changed = false;
        for (name, member) in state.iter_mut().filter(|(name, _)| !stored.contains_key(*name)) {
            if let Some(earlier) = self.members.get(name) {
                member.clone_from(earlier);
                is_changed = true;
            } else if second.get(name).is_none_or(|other| value(other.get()) != value(member.get())) {
                self.members.insert(name.clone(), member.clone());
                self.has_grown = true;
            }
        }
        is_changed.then(|| encode("state", &state)).transpose()
    }

    /// Returns the value that the journal must get before a step begins, if any.
    pub fn unstored(&self) -> Result<Option<Vec<u8>>, String> {
        self.has_grown.then(|| encode("state", &self.members)).transpose()
    }
}
