//! Keeps the order of the entries that replace or debounce under one idempotency key, because the last one must win.
//!
//! Such entries go to their partition one at a time. If one stays in the inbox, so do all after it.

use leasehold_core::command::Admit;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::fnv1a64;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A decoded entry with the execution that it names.
pub(super) type Item = (ExecutionId, Admit);

/// The digest of an idempotency key. Two keys with one digest only wait for each other.
type Key = u64;

/// Returns the key of an entry whose order matters.
fn key_of((id, admit): &Item) -> Option<Key> {
    let create = admit.create().ok().filter(|create| create.changes_holder())?;
    let name = format!("{} {} {}", id.partition(), create.namespace, create.idempotency_key.as_deref()?);
    Some(fnv1a64(name.as_bytes()))
}

#[derive(Default)]
pub(super) struct Turns {
    /// The keys of the entries that were sent, by their numbers.
    sent: BTreeMap<i64, Key>,
    /// The entries that wait for the one that was sent.
    behind: BTreeMap<Key, VecDeque<Item>>,
    /// The keys of which this sweep has left an entry in the inbox.
    left: BTreeSet<Key>,
}

impl Turns {
    /// Notes that a sweep begins, which meets every entry again.
    pub fn begin_sweep(&mut self) {
        self.left.clear();
    }

    /// Notes that an entry stays in the inbox.
    pub fn leave(&mut self, item: &Item) {
        self.left.extend(key_of(item));
    }

    /// Returns true if an earlier entry of its key stays in the inbox.
    pub fn must_stay(&self, item: &Item) -> bool {
        !self.left.is_empty() && key_of(item).is_some_and(|key| self.left.contains(&key))
    }

    /// Returns the entry if it may be sent now, and otherwise keeps it for its turn.
    pub fn enter(&mut self, item: Item) -> Option<Item> {
        let Some(key) = key_of(&item) else { return Some(item) };
        match self.behind.entry(key) {
            Entry::Occupied(mut queue) => {
                queue.get_mut().push_back(item);
                None
            }
            Entry::Vacant(place) => {
                place.insert(VecDeque::new());
                self.sent.insert(item.1.number(), key);
                Some(item)
            }
        }
    }

    /// Notes that an entry has left the inbox. Returns the entry to send next.
    pub fn succeed(&mut self, number: i64) -> Option<Item> {
        let key = self.sent.remove(&number)?;
        let Some(next) = self.behind.get_mut(&key)?.pop_front() else {
            self.behind.remove(&key);
            return None;
        };
        self.sent.insert(next.1.number(), key);
        Some(next)
    }

    /// Notes that an entry has failed. Returns the entries that stay in the inbox with it.
    pub fn fail(&mut self, number: i64) -> VecDeque<Item> {
        let key = self.sent.remove(&number);
        self.left.extend(key);
        key.and_then(|key| self.behind.remove(&key)).unwrap_or_default()
    }
}
