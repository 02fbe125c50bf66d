//! Holds one partition of the memory store, and applies commits to it.
//!
//! A commit has one [`Part`] for each partition that it changes. The part is applied only if it matches the partition's
//! [`Head`], which keeps a former owner from writing.

use crate::entries::Entries;
use bytes::Bytes;
use leasehold_backend::{Acknowledged, Expected, Part};
use leasehold_core::decision::Change;
use leasehold_core::event::EventId;
use leasehold_core::ids::NodeId;
use leasehold_core::log::LogEntry;
use leasehold_core::record::{BlobKey, Execution, Record, RecordKey};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// The epoch, nonce and sequence number that a commit must match.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Head {
    pub epoch: u64,
    /// The random number that the owner drew when it registered.
    pub nonce: u64,
    /// The number of commits in this epoch.
    pub seq: u64,
}

/// One partition of the store.
#[derive(Clone, Debug, Default)]
pub struct PartitionData {
    pub head: Head,
    pub owner: Option<NodeId>,
    /// The latest time that any commit has carried.
    pub time: TimestampMs,
    /// The last earlier head under which anything was written. It shows whether a commit with an unknown outcome was
    /// applied, even after several takeovers.
    previous: Option<Head>,
    pub records: BTreeMap<RecordKey, Record>,
    /// A second copy of the records whose kind supports scans, in the order of their names.
    pub listed: BTreeMap<Vec<u8>, Record>,
    pub blobs: BTreeMap<BlobKey, Bytes>,
    pub events: BTreeMap<EventId, LogEntry>,
    /// The index entries of the executions.
    pub entries: Entries,
}

impl PartitionData {
    /// Gives the partition to a node, under a new epoch that is at least `epoch_floor`.
    pub fn take(&mut self, node: NodeId, nonce: u64, epoch_floor: u64) {
        if self.head.seq > 0 {
            self.previous = Some(self.head);
        }
        let epoch = self.head.epoch.saturating_add(1).max(epoch_floor);
        self.head = Head { epoch, nonce, seq: 0 };
        self.owner = Some(node);
    }

    /// Returns true if the head matches `expected`.
    pub fn expects(&self, expected: &Expected) -> bool {
        self.head == Head { epoch: expected.epoch, nonce: expected.nonce, seq: expected.seq }
    }

    /// Returns true if the commit that carried `expected` was applied.
    pub fn landed(&self, expected: &Expected) -> bool {
        [Some(self.head), self.previous]
            .into_iter()
            .flatten()
            .any(|head| head.epoch == expected.epoch && head.nonce == expected.nonce && head.seq > expected.seq)
    }

    /// Returns true if the heads prove that an acknowledged part is gone.
    pub fn has_lost(&self, part: &Acknowledged) -> bool {
        let head = |Head { epoch, nonce, seq }| Expected { epoch, nonce, seq, ..part.expected };
        part.is_missing_from(Some(head(self.head)), self.previous.map(head))
    }

    /// Returns the reason why a part cannot be written although its head matches, if there is one.
    pub fn obstacle(&self, part: &Part) -> Option<String> {
        let mut keys: Vec<&RecordKey> = part.changes.changes.iter().map(|change| &change.key).collect();
        keys.sort();
        if let Some([key, _]) = keys.array_windows().find(|[one, two]| one == two) {
            return Some(format!("{key:?} is changed twice in one part"));
        }

        let misplaced = |change: &&Change| change.new.as_ref().is_some_and(|record| record.key() != change.key);
        if let Some(change) = part.changes.changes.iter().find(misplaced) {
            return Some(format!("{:?} is not the key of the record written under it", change.key));
        }

        let collides = |(id, _): &(EventId, &LogEntry)| self.events.contains_key(id);
        numbered(part).find(collides).map(|(id, _)| format!("event {id:?} exists"))
    }

    /// Writes a part and advances the head. Nothing here can fail.
    pub fn apply(&mut self, part: &Part) {
        for change in &part.changes.changes {
            if let RecordKey::Execution(id) = change.key {
                self.entries.follow(id, execution(change.old.as_ref()), execution(change.new.as_ref()));
            }
            if let Some((_, name)) = change.key.kept().filter(|(kind, _)| kind.is_listed()) {
                match &change.new {
                    Some(record) => self.listed.insert(name, record.clone()),
                    None => self.listed.remove(&name),
                };
            }
            match &change.new {
                Some(record) => self.records.insert(change.key.clone(), record.clone()),
                None => self.records.remove(&change.key),
            };
        }

        for write in &part.changes.blobs {
            match &write.bytes {
                Some(bytes) => self.blobs.insert(write.key, bytes.clone()),
                None => self.blobs.remove(&write.key),
            };
        }

        if let Some(last) = part.changes.trim_log {
            // Drop the events up to and including `last`.
            self.events = self.events.split_off(&last);
            self.events.remove(&last);
        }
        self.events.extend(numbered(part).map(|(id, event)| (id, event.clone())));

        self.head.seq += 1;
        self.time = self.time.max(part.time);
    }

    /// The record of an execution.
    pub fn execution(&self, id: Uuid) -> Option<&Arc<Execution>> {
        self.records.get(&RecordKey::Execution(id)).and_then(Record::as_execution)
    }
}

fn execution(record: Option<&Record>) -> Option<&Execution> {
    record.and_then(Record::as_execution).map(Arc::as_ref)
}

/// Returns a part's events with their ids.
fn numbered(part: &Part) -> impl Iterator<Item = (EventId, &LogEntry)> {
    let id = |number| EventId { epoch: part.expected.epoch, number };
    (part.first_event..).map(id).zip(&part.changes.events)
}
