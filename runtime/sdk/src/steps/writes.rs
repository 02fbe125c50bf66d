//! Queues the journal entries that a run has not stored yet, and divides them into writes, each one call to the engine.
//!
//! The engine limits the entries, children and bytes of one write. Some entries must also be durable before another
//! body starts, or a crash could leave that body's effect without the entries that explain it.

use super::entries::{is_fallback_marker, is_final_error};
use leasehold_core::steps::{EntryKind, NewEntry, VALUE_BYTES_MAX, WRITE_ENTRIES_MAX, WRITE_SPAWNS_MAX};
use std::collections::VecDeque;

/// The unsent entries of a run, in the order in which the journal will have them.
#[derive(Default)]
pub(super) struct Writes {
    queue: VecDeque<NewEntry>,
    /// The number of queued entries that are sent one by one, to find the one that the engine refuses.
    to_send_alone: usize,
    /// True once a worker has written to the journal, even without entries.
    has_journal: bool,
    /// True if no body may start before the engine has accepted another write.
    blocks_bodies: bool,
}

impl Writes {
    pub fn new(has_journal: bool) -> Self {
        Self { has_journal, ..Self::default() }
    }

    pub fn push(&mut self, entry: NewEntry) {
        self.queue.push_back(entry);
    }

    pub fn extend(&mut self, entries: impl IntoIterator<Item = NewEntry>) {
        self.queue.extend(entries);
    }

    /// Queues an entry that must be durable before another body starts.
    pub fn push_before_bodies(&mut self, entry: NewEntry) {
        self.push(entry);
        self.blocks_bodies = true;
    }

    /// Makes sure that the execution has a journal before another body starts. That may take an empty write.
    pub const fn require_journal(&mut self) {
        self.blocks_bodies |= !self.has_journal;
    }

    /// Returns true if no body may start before the engine has answered another write.
    pub const fn blocks_bodies(&self) -> bool {
        self.blocks_bodies
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Takes as many queued entries as one write holds. An oversized entry goes alone, and the engine refuses it.
    pub fn take_batch(&mut self) -> Vec<NewEntry> {
        let most = if self.to_send_alone > 0 { 1 } else { WRITE_ENTRIES_MAX };
        self.to_send_alone = self.to_send_alone.saturating_sub(1);

        let mut spawns = 0;
        let mut bytes = 0;
        let fitting = self.queue.iter().take(most).take_while(|entry| {
            let children: usize = entry.child.iter().chain(&entry.undo).map(|child| child.size()).sum();
            spawns += usize::from(entry.kind == EntryKind::Spawn);
            bytes += children + entry.bytes().map_or(0, bytes::Bytes::len);
            spawns <= WRITE_SPAWNS_MAX && bytes <= VALUE_BYTES_MAX
        });
        let count = fitting.count().max(1).min(self.queue.len());
        self.queue.drain(..count).collect()
    }

    /// Records that the engine has accepted a write. Bodies stay blocked if an entry for which they wait did not fit.
    pub fn note_accepted(&mut self) {
        let precedes_bodies = |entry: &NewEntry| {
            entry.kind == EntryKind::GaveUp
                || is_final_error(entry)
                || entry.name.as_deref().is_some_and(is_fallback_marker)
        };
        self.has_journal = true;
        self.blocks_bodies = self.blocks_bodies && self.queue.iter().any(precedes_bodies);
    }

    /// Returns the entries of a failed write to the front of the queue.
    pub fn requeue(&mut self, entries: Vec<NewEntry>) {
        entries.into_iter().rev().for_each(|entry| self.queue.push_front(entry));
    }

    /// Sends the entries of a refused write again one by one, because the refusal does not name the bad entry.
    pub fn retry_one_by_one(&mut self, entries: Vec<NewEntry>) {
        self.to_send_alone = entries.len();
        self.requeue(entries);
    }

    /// Sends a step's final error next, in place of the single entry that the engine has refused.
    pub fn replace_refused(&mut self, error: NewEntry) {
        self.to_send_alone += 1;
        self.queue.push_front(error);
    }

    /// Keeps only the results and the `gave_up` entries, for the writes after a cancellation. It also drops a result
    /// that takes a message (`of`), because the handler will never get that message.
    pub fn keep_only_results(&mut self) {
        self.queue.retain(|new| matches!(new.kind, EntryKind::Result | EntryKind::GaveUp) && new.of.is_none());
    }
}
