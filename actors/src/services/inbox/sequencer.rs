//! Keeps inbox entries in order where that matters, while `actor.rs` sweeps the inbox and sends them to partitions.
//!
//! Order matters among the messages for one mailbox, and among the submits that replace or debounce under one
//! idempotency key. The mailbox or that idempotency key is the entry's [`Key`]. The entries of one key go to their
//! partition one at a time. If one stays in the inbox, so do all after it.

use leasehold_core::command::Admit;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::fnv1a64;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A decoded entry with the execution that it names.
pub(super) type Item = (ExecutionId, Admit);

/// A hash of a mailbox address or an idempotency key. A collision is harmless, and only makes entries wait longer.
type Key = u64;

/// The most message numbers that a sweep remembers for the next one.
const MET_MAX: usize = 1 << 16;

/// Returns the key of an entry that is a message. The rule refuses one whose policy is invalid.
fn mailbox_of(admit: &Admit) -> Option<Key> {
    let create = admit.create().ok()?;
    let mailbox = create.mailbox().ok()??;
    Some(fnv1a64(format!("{} {}/{}", create.namespace, mailbox.name, mailbox.key).as_bytes()))
}

/// Returns the key of an entry whose order matters.
pub(super) fn key_of(admit: &Admit) -> Option<Key> {
    // `changes_holder` is true for a submit that replaces or debounces.
    let Some(create) = admit.create().ok().filter(|create| create.changes_holder()) else { return mailbox_of(admit) };
    let name =
        format!("{} {} {}", create.execution_id.partition(), create.namespace, create.idempotency_key.as_deref()?);
    Some(fnv1a64(name.as_bytes()))
}

/// Tracks, for each key, the entry in flight and those that wait behind it.
#[derive(Default)]
pub(super) struct Sequencer {
    /// The keys of the entries that were sent, by their numbers.
    sent: BTreeMap<i64, Key>,
    /// The entries that wait for the one that was sent.
    behind: BTreeMap<Key, VecDeque<Item>>,
    /// The keys of which this sweep has left an entry in the inbox.
    left: BTreeSet<Key>,
    /// The numbers of the messages that this sweep has met beyond its first page.
    met: BTreeSet<i64>,
    /// The value of `met` at the end of the previous sweep.
    met_before: BTreeSet<i64>,
}

impl Sequencer {
    /// Notes that a sweep begins, which meets every entry again.
    pub fn begin_sweep(&mut self) {
        self.left.clear();
        self.met_before = std::mem::take(&mut self.met);
    }

    /// Notes an entry beyond the first page. Returns true for a message that must wait for the next sweep.
    ///
    /// A sweep reads its pages at different times. For example, message 5 commits after the first page was read, and
    /// message 300 for the same mailbox follows. This sweep sees only 300, which must not go first. The next sweep sees
    /// both, in order.
    pub fn is_early(&mut self, (_, admit): &Item) -> bool {
        let is_message = mailbox_of(admit).is_some();
        if is_message && self.met.len() < MET_MAX {
            self.met.insert(admit.number());
        }
        is_message && !self.met_before.contains(&admit.number())
    }

    /// Returns true if a message waits for the next sweep.
    pub fn awaits_sweep(&self) -> bool {
        !self.met.is_subset(&self.met_before)
    }

    /// Notes that an entry stays in the inbox.
    pub fn leave(&mut self, item: &Item) {
        self.left.extend(key_of(&item.1));
    }

    /// Returns true if an earlier entry of its key stays in the inbox.
    pub fn must_stay(&self, item: &Item) -> bool {
        !self.left.is_empty() && key_of(&item.1).is_some_and(|key| self.left.contains(&key))
    }

    /// Returns the entry if it may be sent now, and otherwise keeps it for its turn.
    pub fn enter(&mut self, item: Item) -> Option<Item> {
        let Some(key) = key_of(&item.1) else { return Some(item) };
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
