//! Defines `View`, the overlay through which a rule reads and stages records.
//!
//! A read returns the rule's own changes, or else the record as earlier commands staged it. Writes stay in the overlay
//! until the rule has finished, so a rejected or panicking rule leaves no trace.
//!
//! A rule often discovers which records it needs only as it reads: a suspension names its waitpoints, and a dependency
//! names a member. So a record that is not in memory reads as absent, and is noted as missing. If anything was missing,
//! `finish` discards the decision, and the rule runs again after the load.

use crate::decision::{BlobWrite, Change, ChangeSet};
use crate::error::EngineError;
use crate::ids::{ExecutionId, LaneId};
use crate::partition::PartitionConfig;
use crate::record::flow::FlowKey;
use crate::record::{Blob, BlobKey, Execution, Idempotency, IdempotencyKey, Kinded, Lane, Record, RecordKey};
use foldhash::fast::RandomState;
use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::sync::Arc;

mod deferring;
mod erasing;
mod logging;
#[cfg(test)]
mod tests;

/// Something that must be in memory before a decision can be made.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Need {
    /// A record.
    Record(RecordKey),
    /// A *blob*: an execution's payload or large result, which is stored apart from its record.
    Blob(BlobKey),
}

impl Need {
    /// An execution.
    pub const fn execution(id: ExecutionId) -> Self {
        Self::Record(RecordKey::Execution(id.uuid()))
    }

    /// A record of a flow.
    pub const fn flow(key: FlowKey) -> Self {
        Self::Record(RecordKey::Flow(key))
    }
}

/// A source of current records: the versions that earlier commands staged, or else those in the store.
pub trait Source {
    /// Returns the current version of a record: `Some(None)` if it is known not to exist, and `None` if it must be
    /// loaded first.
    fn find(&self, key: &RecordKey) -> Option<Option<Record>>;

    /// Returns a payload or a result, with the same meaning of `None` as [`Self::find`].
    fn find_blob(&self, key: &BlobKey) -> Option<Option<Blob>>;

    /// Returns the partition counts of the store.
    fn partitions(&self) -> PartitionConfig {
        PartitionConfig::default()
    }
}

/// A complete set of records without blobs, for deciding commands without a store.
impl<S: BuildHasher> Source for HashMap<RecordKey, Record, S> {
    fn find(&self, key: &RecordKey) -> Option<Option<Record>> {
        Some(self.get(key).cloned())
    }

    fn find_blob(&self, _key: &BlobKey) -> Option<Option<Blob>> {
        Some(None)
    }
}

/// Up to this many keys, a linear search is faster than a hash table.
const FEW: usize = 16;

/// An overlay over a [`Source`] for the time of one command.
pub struct View<'a> {
    source: &'a dyn Source,
    set: ChangeSet,
    /// The index of each key's change, once there are more than a few.
    position: HashMap<RecordKey, usize, RandomState>,
    /// The records that the rule has read or written. Its response must wait until earlier changes to them are durable.
    touched: Vec<RecordKey>,
    /// The keys in `touched`, once there are more than a few.
    known: HashSet<RecordKey, RandomState>,
    /// The records and blobs that must be loaded before the rule can be decided.
    missing: Vec<Need>,
}

impl<'a> View<'a> {
    /// An overlay without changes.
    pub fn new(source: &'a dyn Source) -> Self {
        Self {
            source,
            set: ChangeSet::default(),
            position: HashMap::default(),
            touched: Vec::new(),
            known: HashSet::default(),
            missing: Vec::new(),
        }
    }

    /// Returns the partition counts of the store.
    pub fn partitions(&self) -> PartitionConfig {
        self.source.partitions()
    }

    /// Returns the staged changes and the keys of the records that were read.
    ///
    /// # Errors
    ///
    /// Returns the items that were not in memory. They must be loaded before the decision is made again.
    pub fn finish(mut self) -> Result<(ChangeSet, Vec<RecordKey>), Vec<Need>> {
        if self.missing.is_empty() {
            // Flow rules stage the records that they look at even if nothing has changed, so drop those.
            self.set.changes.retain(|change| !matches!(change.key, RecordKey::Flow(_)) || change.old != change.new);
            return Ok((self.set, self.touched));
        }
        self.missing.sort_unstable();
        self.missing.dedup();
        Err(self.missing)
    }

    /// Returns true if a lookup needed something that is not in memory.
    pub(crate) const fn is_missing_something(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Marks those of `needs` that are not in memory as missing, so that one load fetches them all.
    pub(crate) fn expect(&mut self, needs: impl IntoIterator<Item = Need>) {
        for need in needs {
            let known = match &need {
                Need::Record(key) => self.change_of(key).is_some() || self.source.find(key).is_some(),
                Need::Blob(key) => self.source.find_blob(key).is_some(),
            };
            if !known {
                self.missing.push(need);
            }
        }
    }

    /// Returns the change set staged so far.
    pub(crate) const fn staged_set(&self) -> &ChangeSet {
        &self.set
    }

    /// Returns the index of the staged change to a record.
    fn change_of(&self, key: &RecordKey) -> Option<usize> {
        if self.set.changes.len() <= FEW {
            return self.set.changes.iter().position(|change| change.key == *key);
        }
        self.position.get(key).copied()
    }

    /// Adds a key to `touched`, unless it is there already.
    fn touch(&mut self, key: &RecordKey) {
        if self.touched.len() <= FEW {
            if self.touched.contains(key) {
                return;
            }
            // With this key there are more than a few, so build the hash set.
            if self.touched.len() == FEW {
                self.known.extend(self.touched.iter().cloned());
                self.known.insert(key.clone());
            }
        } else if !self.known.insert(key.clone()) {
            return;
        }
        self.touched.push(key.clone());
    }

    /// Reads a record from the source, and marks it as missing if it is not in memory.
    fn look(&mut self, key: &RecordKey) -> Option<Record> {
        self.source.find(key).unwrap_or_else(|| {
            self.missing.push(Need::Record(key.clone()));
            None
        })
    }

    /// The current version of a record.
    pub(crate) fn get(&mut self, key: &RecordKey) -> Option<Record> {
        self.touch(key);
        match self.change_of(key) {
            Some(at) => self.set.changes[at].new.clone(),
            None => self.look(key),
        }
    }

    /// Returns a record if it is in memory, without requesting a load. The decision must not depend on the result.
    pub(crate) fn peek(&self, key: &RecordKey) -> Option<Record> {
        self.change_of(key).map_or_else(|| self.source.find(key).flatten(), |at| self.set.changes[at].new.clone())
    }

    /// Stages a record or its deletion.
    pub(crate) fn set(&mut self, key: RecordKey, new: Option<Record>) {
        if let Some(at) = self.change_of(&key) {
            self.set.changes[at].new = new;
            return;
        }
        let old = self.look(&key);
        self.push(key, old, new);
    }

    /// Stages a record or its deletion without a load. The caller must know from other records that the record does not
    /// exist unless it is in memory.
    pub(crate) fn set_proven(&mut self, key: RecordKey, new: Option<Record>) {
        if let Some(at) = self.change_of(&key) {
            self.set.changes[at].new = new;
            return;
        }
        let old = self.source.find(&key).flatten();
        self.push(key, old, new);
    }

    /// Stages a record that other records prove to be new.
    pub(crate) fn put_new(&mut self, record: Record) {
        self.set_proven(record.key(), Some(record));
    }

    /// Stages the change of a derived record, such as an index entry, without a load. The caller computes both
    /// versions, which may have different keys.
    pub(crate) fn set_derived(&mut self, old: Option<Record>, new: Option<Record>) {
        // Stage the deletion of the old version, and then the new version. If both have the same key, they merge into
        // one change.
        for (old, new) in [(old, None), (None, new)] {
            let Some(key) = old.as_ref().or(new.as_ref()).map(Record::key) else { continue };
            match self.change_of(&key) {
                Some(at) => self.set.changes[at].new = new,
                None => self.push(key, old, new),
            }
        }
    }

    /// Deletes a record that is known to exist, without loading it. `stand_in` is any record with the same key.
    pub(crate) fn delete_unread(&mut self, stand_in: Record) {
        self.set_derived(self.source.find(&stand_in.key()).flatten().or(Some(stand_in)), None);
    }

    /// Stages the first change to a key, and maintains `position` once there are more than a few.
    fn push(&mut self, key: RecordKey, old: Option<Record>, new: Option<Record>) {
        self.touch(&key);
        let at = self.set.changes.len();
        if at == FEW {
            self.position.extend(self.set.changes.iter().enumerate().map(|(at, change)| (change.key.clone(), at)));
        }
        if at >= FEW {
            self.position.insert(key.clone(), at);
        }
        self.set.changes.push(Change { key, old, new });
    }

    /// Returns an execution, even one that is being deleted. A record with the same uuid but another partition in its
    /// id does not count.
    pub fn find_execution(&mut self, id: ExecutionId) -> Option<Arc<Execution>> {
        match self.get(&RecordKey::Execution(id.uuid())) {
            Some(Record::Execution(execution)) if execution.id == id => Some(execution),
            _ => None,
        }
    }

    /// An execution.
    ///
    /// # Errors
    ///
    /// `execution_not_found`.
    pub fn execution(&mut self, id: ExecutionId) -> Result<Arc<Execution>, EngineError> {
        self.find_execution(id).filter(|found| !found.is_being_removed()).ok_or_else(EngineError::execution_not_found)
    }

    /// A lane, if this partition has seen it.
    pub fn lane(&mut self, id: &LaneId) -> Option<Arc<Lane>> {
        match self.get(&RecordKey::Lane(id.clone())) {
            Some(Record::Lane(lane)) => Some(lane),
            _ => None,
        }
    }

    /// Returns the record of an idempotency key, even if it has expired.
    pub fn idempotency(&mut self, key: &IdempotencyKey) -> Option<Arc<Idempotency>> {
        match self.get(&RecordKey::Idempotency(key.clone())) {
            Some(Record::Idempotency(idempotency)) => Some(idempotency),
            _ => None,
        }
    }

    /// Returns a record of a kind that implements [`Kinded`].
    pub fn named<T: Kinded>(&mut self, key: &RecordKey) -> Option<Arc<T>> {
        self.get(key)?.named()
    }

    /// Stages a record of a kind that implements [`Kinded`]. Its earlier version must be in memory.
    pub fn put_named(&mut self, record: impl Kinded) {
        self.put(Arc::new(record).into_record());
    }

    /// Stages a record.
    pub fn put(&mut self, record: Record) {
        self.set(record.key(), Some(record));
    }

    /// Stages an execution.
    pub fn put_execution(&mut self, execution: Arc<Execution>) {
        self.put(Record::Execution(execution));
    }

    /// Returns an execution's payload or large result, including a version that this rule has staged.
    pub(crate) fn blob(&mut self, key: BlobKey) -> Option<Blob> {
        if let Some(write) = self.set.blobs.iter().rev().find(|write| write.key == key) {
            return write.bytes.clone();
        }
        self.source.find_blob(&key).unwrap_or_else(|| {
            self.missing.push(Need::Blob(key));
            None
        })
    }

    /// Stages an execution's payload or large result. `None` deletes it.
    pub fn put_blob(&mut self, key: BlobKey, bytes: Option<Blob>) {
        self.set.blobs.push(BlobWrite { key, bytes });
    }

    /// Takes an entry out of the inbox.
    pub fn leave_inbox(&mut self, number: i64) {
        self.set.inbox.push(number);
    }

    /// Iterates over the changes staged so far.
    pub(crate) fn staged(&self) -> impl Iterator<Item = &Change> {
        self.set.changes.iter()
    }

    /// Discards everything staged so far, for a command that reports a failure as its outcome instead of as a
    /// rejection.
    pub fn take_back(&mut self) {
        self.set = ChangeSet::default();
        self.position.clear();
    }
}
