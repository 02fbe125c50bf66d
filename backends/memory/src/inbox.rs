//! Simulates the inbox, the table into which applications insert submits inside their own transactions.
//!
//! A test acts as such an application. It can also [notify](leasehold_backend::Hints) a node, which then reads the
//! inbox before its next poll.

use crate::data::MemoryStore;
use leasehold_backend::{Hinter, Hints, INBOX_PAGE_BYTES, InboxEntry};
use leasehold_core::command::CreateExecution;
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_core::inbox;
use std::collections::BTreeMap;
use std::ops::Bound;

/// Inserts a submit into the inbox, as an application's committed transaction does.
///
/// # Errors
///
/// The same refusals as `create_execution`, and `unavailable` if the store has no inbox.
pub fn create(store: &MemoryStore, create: &CreateExecution) -> Result<ExecutionId, EngineError> {
    let bytes = inbox::encode(create)?;
    store.with(|data| {
        let unavailable = EngineError::Unavailable { op: "inbox::create" };
        let inbox = data.inbox.as_mut().ok_or(unavailable)?;
        inbox.add(create.execution_id, bytes);
        Ok(create.execution_id)
    })
}

/// Inserts arbitrary bytes into the inbox, as a hand-written `INSERT` could.
pub fn put(store: &MemoryStore, execution: ExecutionId, bytes: Vec<u8>) {
    store.with(|data| data.inbox.get_or_insert_default().add(execution, bytes));
}

/// Takes the next number for an entry, as an open transaction does. The returned function commits it.
pub fn begin(store: &MemoryStore, execution: ExecutionId, create: Vec<u8>) -> impl FnOnce() {
    let number = store.with(|data| {
        let inbox = data.inbox.get_or_insert_default();
        inbox.numbered += 1;
        inbox.numbered
    });
    let entry = InboxEntry { number, execution, create };
    move || drop(store.with(|data| data.inbox.get_or_insert_default().entries.insert(number, entry)))
}

/// Gives the nodes a hint that something is in the inbox.
pub fn announce(store: &MemoryStore) {
    store.with(|data| {
        if let Some(inbox) = &data.inbox {
            inbox.hinter.hint();
        }
    });
}

/// Entries by their numbers.
#[derive(Debug, Default)]
pub(crate) struct InboxRows {
    entries: BTreeMap<i64, InboxEntry>,
    /// The last number that was given to an entry.
    numbered: i64,
    hinter: Hinter,
}

impl InboxRows {
    fn add(&mut self, execution: ExecutionId, create: Vec<u8>) {
        self.numbered += 1;
        let number = self.numbered;
        self.entries.insert(number, InboxEntry { number, execution, create });
    }

    /// Deletes entries. A missing one is not an error.
    pub(crate) fn remove(&mut self, numbers: &[i64]) {
        for number in numbers {
            self.entries.remove(number);
        }
    }

    /// Returns the entries after a number, as many as fit into a page, but at least one.
    pub(crate) fn page(&self, after: Option<i64>, limit: usize) -> Vec<InboxEntry> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut bytes = 0;
        let entries = self.entries.range((start, Bound::Unbounded)).map(|(_, entry)| entry);
        entries
            .take(limit)
            .take_while(|entry| {
                let fits = bytes == 0 || bytes + entry.create.len() <= INBOX_PAGE_BYTES;
                bytes += entry.create.len();
                fits
            })
            .cloned()
            .collect()
    }

    /// Returns the first entry that would create this execution.
    pub(crate) fn of(&self, execution: ExecutionId) -> Option<InboxEntry> {
        self.entries.values().find(|entry| entry.execution == execution).cloned()
    }

    pub(crate) fn hints(&self) -> Hints {
        self.hinter.hints()
    }
}
