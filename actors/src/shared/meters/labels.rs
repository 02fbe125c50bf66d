//! Bounds the number of values of a metric label, without letting one namespace use them all.
//!
//! Callers choose the names of lanes and kinds, and each value is a separate time series in Prometheus.

use std::collections::{BTreeMap, BTreeSet};

/// The names that may be used as values of one label.
///
/// The first `MAX` names are always admitted. After that, a namespace can add a name only while it has added fewer than
/// a tenth of `MAX`, and the set has fewer than five times `MAX`.
///
/// A name is never removed, because a counter that moved to another label would look like a sudden spike.
#[derive(Clone)]
pub(super) struct Labels<T, const MAX: usize> {
    names: BTreeSet<T>,
    /// The number of names that each namespace has added.
    taken: BTreeMap<String, usize>,
}

impl<T, const MAX: usize> Default for Labels<T, MAX> {
    fn default() -> Self {
        Self { names: BTreeSet::new(), taken: BTreeMap::new() }
    }
}

impl<T: Ord + Clone, const MAX: usize> Labels<T, MAX> {
    /// Returns true if the name is in the set, or can be added now. A new name counts toward `namespace`.
    pub fn admit(&mut self, name: &T, namespace: &str) -> bool {
        if self.names.contains(name) {
            return true;
        }
        let all = self.names.len();
        let own = self.taken.get(namespace).copied().unwrap_or(0);
        let has_room = all < MAX || (own < MAX / 10 && all < 5 * MAX);
        if has_room {
            self.names.insert(name.clone());
            self.taken.insert(namespace.to_owned(), own + 1);
        }
        has_room
    }

    /// Returns true if the name is in the set, or if adding it would leave half of `MAX` free.
    pub fn can_spare(&self, name: &T) -> bool {
        self.names.len() < MAX / 2 || self.names.contains(name)
    }
}
