//! Defines the input and the output of a rule. A rule gets a `Context`, and returns a `ChangeSet` for the store or a
//! `Rejection`. These are plain values, so rules need no I/O and behave the same on every store.

use crate::error::EngineError;
use crate::event::EventId;
use crate::log::LogEntry;
use crate::record::{Blob, BlobKey, Lease, Post, Record, RecordKey, StoredCommand};
use crate::time::TimestampMs;
use std::collections::HashMap;
use std::sync::Arc;

pub use crate::command::Decision;

/// The inputs of a command other than records.
#[derive(Clone, Copy, Debug)]
pub struct Context {
    /// The current time, as the partition's owner gives it to this command.
    pub now: TimestampMs,
    /// A number in `[0, 1)`, for jitter.
    pub random: f64,
    /// The lease expiry that the partition's owner has promised to the worker, if it is later than the stored one.
    /// Renewals are confirmed from memory, and stored with a later commit.
    pub promised_until: Option<TimestampMs>,
}

impl Context {
    /// Returns the time at which a lease expires, counting a renewal that is not stored yet.
    pub fn lease_expires_at(&self, lease: &Lease) -> TimestampMs {
        self.promised_until.map_or(lease.expires_at, |until| until.max(lease.expires_at))
    }

    /// Returns true if the lease is still valid.
    pub fn lease_is_live(&self, lease: &Lease) -> bool {
        self.now < self.lease_expires_at(lease)
    }
}

/// One record before and after.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The key of the changed record.
    pub key: RecordKey,
    /// Before; none when it did not exist.
    pub old: Option<Record>,
    /// After; none when it is deleted.
    pub new: Option<Record>,
}

/// A write or deletion of a *blob*: a payload or a large result, which is stored apart from its execution's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlobWrite {
    /// The key of the blob.
    pub key: BlobKey,
    /// The new bytes; `None` deletes the blob.
    pub bytes: Option<Blob>,
}

/// Everything that one commit writes for one partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ChangeSet {
    /// Records, each at most once.
    pub changes: Vec<Change>,
    /// Blobs, in order.
    pub blobs: Vec<BlobWrite>,
    /// Events, in order.
    pub events: Vec<LogEntry>,
    /// Removes the stored entries of the log up to and including this one.
    ///
    /// A store that packs several entries into a row keeps a row that also holds later ones.
    pub trim_log: Option<EventId>,
    /// The numbers of the inbox entries that this commit has processed, and that it deletes from the inbox.
    pub inbox: Vec<i64>,
    /// Commands for other partitions, in order. The partition actor turns them into intents before it stages the set.
    pub sends: Vec<StoredCommand>,
    /// Posts, in order. They become intents too.
    pub posts: Vec<Arc<Post>>,
}

impl ChangeSet {
    /// Returns true if there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.rows() == 0 && self.trim_log.is_none()
    }

    /// Returns the number of rows or keys to write.
    pub fn rows(&self) -> usize {
        let effects = self.sends.len() + self.posts.len();
        self.changes.len() + self.blobs.len() + self.events.len() + self.inbox.len() + effects
    }
}

/// Combines the change sets of several decisions into one commit. A record that changes twice is written once.
///
/// The merged change has the `old` value of the first change, and the `new` value of the last.
#[derive(Debug, Default)]
pub struct Merged {
    set: ChangeSet,
    /// The index of each record's change in `set`.
    position: HashMap<RecordKey, usize, foldhash::fast::RandomState>,
    /// The numbers of changes and of events in the previous commit, at most 64. The next one preallocates as many.
    room: [usize; 2],
}

impl Merged {
    /// Adds a later change set.
    pub fn absorb(&mut self, later: ChangeSet) {
        let [changes, events] = std::mem::take(&mut self.room);
        self.set.changes.reserve(changes);
        self.set.events.reserve(events);
        for change in later.changes {
            if let Some(&at) = self.position.get(&change.key) {
                self.set.changes[at].new = change.new;
            } else {
                self.position.insert(change.key.clone(), self.set.changes.len());
                self.set.changes.push(change);
            }
        }
        self.set.blobs.extend(later.blobs);
        self.set.events.extend(later.events);
        self.set.trim_log = self.set.trim_log.max(later.trim_log);
        self.set.inbox.extend(later.inbox);
        self.set.sends.extend(later.sends);
        self.set.posts.extend(later.posts);
    }

    /// Returns true if there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.set.is_empty()
    }

    /// Returns the number of rows or keys to write.
    pub fn rows(&self) -> usize {
        self.set.rows()
    }

    /// Takes everything out, leaving nothing.
    pub fn take(&mut self) -> ChangeSet {
        self.position.clear();
        self.room = [self.set.changes.len(), self.set.events.len()].map(|count| count.min(64));
        std::mem::take(&mut self.set)
    }
}

/// The error with which a rule ends. The rule's staged changes are discarded unless the rejection keeps them, for
/// example to record that a lease has expired.
#[derive(Clone, Debug, PartialEq)]
pub struct Rejection {
    /// The error returned to the caller.
    pub error: EngineError,
    /// True if the changes staged before the refusal are still written.
    pub keeps_changes: bool,
}

impl Rejection {
    /// Returns a rejection that keeps the rule's staged changes.
    pub fn keeping(error: impl Into<EngineError>) -> Self {
        Self { error: error.into(), keeps_changes: true }
    }
}

impl<E: Into<EngineError>> From<E> for Rejection {
    fn from(error: E) -> Self {
        Self { error: error.into(), keeps_changes: false }
    }
}
