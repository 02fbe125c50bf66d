//! Defines the index that finds executions by a tag's key and value (`docs/design/observability.md`).
//!
//! Entries live in their execution's partition and are a function of its record. An execution that has entries
//! carries a mark, so every change knows which entries exist without reading them.
//!
//! Each indexed tag adds one small row to the store, with a hash of the tag. The row is rewritten when the execution
//! finishes, and deleted with the execution.
//!
//! These built-in tags are not indexed: `schedule.name`, `schedule.time`, `leasehold.role`, `leasehold.after_failure`
//! and `leasehold.erased`.

use super::{Execution, Extension, Named, RecordKey, RecordKind, RecordRange, Tag, ordered};
use crate::ids::Namespace;
use crate::mailbox::ADDRESS_TAG;
use crate::search::SearchCursor;
use bincode::{Decode, Encode};
use sha2::{Digest, Sha256};
use uuid::Uuid;

/// Tags that the engine adds to work which has none of its own. Such work must not cost extra rows.
///
/// The list is part of the store's format: a change would orphan entries or hide executions.
const UNINDEXED_KEYS: [&str; 5] =
    ["leasehold.after_failure", "leasehold.erased", "leasehold.role", "schedule.name", "schedule.time"];

/// Marks an execution whose entries are stored.
#[derive(Encode, Decode)]
pub(crate) struct TagsIndexed;

impl Extension for TagsIndexed {
    const TAG: u16 = Tag::TagsIndexed as u16;
}

/// Identifies one list of the index: either the unfinished or the finished executions that have one tag.
///
/// It is a hash, so names have a fixed length and the index holds no tag text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TagList([u8; 16]);

impl TagList {
    /// Returns the list of a tag, or `None` if its key is not indexed.
    pub fn new(key: &str, value: &str, ended: bool) -> Option<Self> {
        if UNINDEXED_KEYS.contains(&key) {
            return None;
        }
        let hash = Sha256::new().chain_update(key).chain_update("=").chain_update(value).finalize();
        // The last byte says whether the executions have finished. The two lists of a tag are thus adjacent, and an
        // entry mostly stays on one page of the store's index when it moves from one to the other.
        Some(Self(std::array::from_fn(|at| if at < 15 { hash[at] } else { ended.into() })))
    }

    /// Returns the range of its entries.
    pub const fn range(self) -> RecordRange {
        RecordKind::TagEntry.under(Uuid::from_bytes(self.0))
    }

    /// Returns the key of the entry with this time and execution id. The bits are inverted, so that a forward scan
    /// starts with the newest.
    pub fn key_at(self, SearchCursor(at, id): SearchCursor) -> RecordKey {
        let partition = (!id.partition()).to_be_bytes();
        let uuid = (!id.uuid().as_u128()).to_be_bytes();
        RecordKind::TagEntry.key(&[&self.0, &ordered(!at.0), &partition, &uuid])
    }
}

/// Says that one execution has one tag.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TagEntry {
    /// The list that the entry is in.
    pub list: TagList,
    /// The execution, with the time by which the list is sorted: its end, or else its creation.
    pub place: SearchCursor,
    /// Lets a search skip the executions of other namespaces without loading them.
    pub namespace: Namespace,
}

impl Named for TagEntry {
    fn key(&self) -> RecordKey {
        self.list.key_at(self.place)
    }
}

impl TagEntry {
    /// Returns the entries that an execution has in a complete index.
    pub fn required(execution: &Execution) -> Vec<Self> {
        let place = SearchCursor::of(execution);
        let ended = execution.vector().is_terminal();
        let tags = execution.tags.iter().filter(|(key, value)| !is_own_address(execution, key, value));
        tags.filter_map(|(key, value)| TagList::new(key, value, ended))
            .map(|list| Self { list, place, namespace: execution.spec.namespace.clone() })
            .collect()
    }

    /// Returns the entries that are stored with this version of an execution.
    pub fn stored(execution: &Execution) -> Vec<Self> {
        if execution.has_extension::<TagsIndexed>() { Self::required(execution) } else { Vec::new() }
    }

    /// Returns true if an execution from before format 7 still waits for its entries.
    pub fn are_pending(execution: &Execution) -> bool {
        !execution.has_extension::<TagsIndexed>() && !Self::required(execution).is_empty()
    }

    /// Returns an execution as format 6 stored it, without the mark. Tests use it to simulate an older store.
    pub fn unmarked(execution: &Execution) -> Execution {
        let mut unmarked = execution.clone();
        unmarked.remove_extension::<TagsIndexed>();
        unmarked
    }

    /// Returns true if two versions certainly require the same entries. It hashes nothing.
    pub(crate) fn are_unchanged(old: &Execution, new: &Execution) -> bool {
        old.tags == new.tags
            && old.ended_at() == new.ended_at()
            && old.spec.created_at == new.spec.created_at
            && old.spec.namespace == new.spec.namespace
            // Whether that tag needs an entry depends on more than the fields compared here (see `is_own_address`).
            && !new.tags.contains_key(ADDRESS_TAG)
    }
}

/// Returns true for the tag with a message's own mailbox address. It needs no entry, because the address names the
/// partition that holds the message.
fn is_own_address(execution: &Execution, key: &str, value: &str) -> bool {
    key == ADDRESS_TAG
        && matches!(execution.message(), Ok(Some(message))
            if value.split_once('/') == Some((&message.address.name, &message.address.key)))
}

/// The progress of the index build in one partition. A store that was created in format 7 has no such record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum TagProgress {
    /// The partition indexes new executions, and all older ones are durable.
    Started,
    /// All executions up to this uuid are indexed.
    Reached(u128),
    /// All executions are indexed.
    Complete,
}

impl TagProgress {
    /// Returns the key of a partition's only record.
    pub fn only_key() -> RecordKey {
        RecordKind::TagProgress.key(&[])
    }
}

impl Named for TagProgress {
    fn key(&self) -> RecordKey {
        Self::only_key()
    }
}
