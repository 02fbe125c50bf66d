//! Buffers the staged changes of a partition for the committer. This [`Slot`] is unrelated to the slots of a worker.
//!
//! The partition adds changes while an earlier commit is in flight. The committer takes them all when it is
//! ready. Group commit thus needs no timer.
//!
//! A failed commit poisons the slot, because later changes were decided on state that was never stored. The slot then
//! yields nothing until the partition resets it under a new epoch.
//!
//! The changes that a committer takes become one `Part` of its batch. The store applies it only if the partition's
//! stored head is as the part expects: the same epoch, the same commit count, and the random nonce that the node drew
//! when it registered.

use crate::env::allowance::ROW;
use bytes::Bytes;
use leasehold_backend::{Acknowledged, Expected, Part};
use leasehold_core::decision::{ChangeSet, Merged};
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;

/// Estimates the bytes of changes, for the size limit of a commit. Each row counts as [`ROW`] bytes.
pub(crate) fn size_of(changes: &ChangeSet) -> usize {
    changes.rows() * ROW + blob_bytes(changes)
}

/// Counts the bytes of payloads, results and named records that changes write. Unlike other rows, these vary widely in
/// size.
fn blob_bytes(changes: &ChangeSet) -> usize {
    let named = changes.changes.iter().filter_map(|change| match &change.new {
        Some(leasehold_core::record::Record::Named(record)) => Some(record.weight()),
        _ => None,
    });
    changes.blobs.iter().filter_map(|blob| blob.bytes.as_ref()).map(Bytes::len).chain(named).sum()
}

/// A partition's staged changes.
#[derive(Debug)]
pub struct Slot {
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    partition: Partition,
    epoch: u64,
    nonce: u64,
    /// The number of commits in this epoch so far. The store checks it against the partition's head.
    seq: u64,
    /// The number of the next event of this epoch.
    next_event: u64,
    /// The local number of the next commit, for which responses wait. Unlike `seq`, it keeps growing across epochs.
    commit: u64,
    /// The latest time at which a change was decided.
    time: TimestampMs,
    /// The changes for the next commit.
    staged: Merged,
    /// The commits of the partitions whose intents caused the staged changes. The store must still have them.
    causes: Vec<Acknowledged>,
    /// The cause of the command that is being decided.
    current_cause: Option<Acknowledged>,
    /// The bytes of payloads, results and named records in `staged`.
    blob_bytes: usize,
    /// True from when changes are staged until a committer takes them, so that they are announced only once.
    queued: bool,
    /// True from a failed commit until the next reset.
    poisoned: bool,
    /// The slot's generation, incremented by each reset. It is unrelated to an execution's admission `turn`.
    turn: u64,
}

/// The result of staging changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Staged {
    /// The commit the changes go out with.
    pub commit: u64,
    /// True if the caller must notify the committer.
    pub announce: bool,
    /// Generation of the slot, which the committer needs to take the changes.
    pub turn: u64,
    /// Rows staged for that commit so far.
    pub rows: usize,
}

impl Slot {
    /// An empty slot of a partition that was just taken.
    pub fn new(partition: Partition, epoch: u64, nonce: u64) -> Self {
        Self {
            inner: Mutex::new(Inner {
                partition,
                epoch,
                nonce,
                seq: 0,
                next_event: 1,
                commit: 1,
                time: TimestampMs::default(),
                staged: Merged::default(),
                causes: Vec::new(),
                current_cause: None,
                blob_bytes: 0,
                queued: false,
                poisoned: false,
                turn: 0,
            }),
        }
    }

    /// Adds changes decided at `time`. Even an empty set causes a commit, which checks the partition's head.
    pub fn stage(&self, changes: ChangeSet, time: TimestampMs) -> Staged {
        let mut inner = self.inner.lock();
        inner.time = inner.time.max(time);
        inner.blob_bytes += blob_bytes(&changes);
        inner.staged.absorb(changes);
        let cause = inner.current_cause;
        inner.causes.extend(cause);

        let announce = !inner.queued;
        inner.queued = true;
        Staged { commit: inner.commit, announce, turn: inner.turn, rows: inner.staged.rows() }
    }

    /// Sets the cause of all changes that are staged from now on. The committer can then never take them without it.
    pub(crate) fn set_cause(&self, cause: Option<Acknowledged>) {
        self.inner.lock().current_cause = cause;
    }

    /// The commit that would take changes staged now.
    pub fn commit(&self) -> u64 {
        self.inner.lock().commit
    }

    /// Rows staged for the next commit so far.
    pub fn rows(&self) -> usize {
        self.inner.lock().staged.rows()
    }

    /// Returns the [size](size_of) of what is staged.
    pub(crate) fn size(&self) -> usize {
        let inner = self.inner.lock();
        inner.staged.rows() * ROW + inner.blob_bytes
    }

    /// The ownership epoch.
    pub fn epoch(&self) -> u64 {
        self.inner.lock().epoch
    }

    /// Takes the staged changes, with their commit number and their causes.
    ///
    /// Returns `None` if nothing is staged, the slot is poisoned, or `turn` is from before a reset. In the last case
    /// the committer would report the outcome to an earlier generation of the partition.
    pub fn take(&self, turn: u64) -> Option<(u64, Part, Vec<Acknowledged>)> {
        let mut inner = self.inner.lock();
        if inner.turn != turn {
            return None;
        }
        let was_queued = std::mem::take(&mut inner.queued);
        if inner.poisoned || !was_queued {
            return None;
        }

        let changes = inner.staged.take();
        inner.blob_bytes = 0;
        let commit = inner.commit;
        let part = Part {
            expected: Expected { partition: inner.partition, epoch: inner.epoch, nonce: inner.nonce, seq: inner.seq },
            time: inner.time,
            first_event: inner.next_event,
            changes,
        };

        inner.commit += 1;
        inner.seq += 1;
        inner.next_event += part.changes.events.len() as u64;
        Some((commit, part, std::mem::take(&mut inner.causes)))
    }

    /// Blocks further commits after a failed one, until [`Self::reset`].
    pub fn poison(&self) {
        self.inner.lock().poisoned = true;
    }

    /// Moves to a new epoch and keeps the staged changes, after a commit with an unknown outcome proved to be applied.
    pub fn renew(&self, epoch: u64) {
        let mut inner = self.inner.lock();
        inner.epoch = epoch;
        inner.seq = 0;
        inner.next_event = 1;
    }

    /// Moves to a new epoch and discards the staged changes.
    pub fn reset(&self, epoch: u64) {
        let mut inner = self.inner.lock();
        inner.epoch = epoch;
        inner.seq = 0;
        inner.next_event = 1;
        inner.commit += 1;
        inner.staged.take();
        inner.causes.clear();
        inner.current_cause = None;
        inner.blob_bytes = 0;
        inner.queued = false;
        inner.poisoned = false;
        inner.turn += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(number: i64) -> ChangeSet {
        ChangeSet { inbox: vec![number], ..ChangeSet::default() }
    }

    /// An announcement from before a reset must not take the changes that were staged after it.
    #[test]
    fn word_from_before_a_new_start_takes_nothing_and_leaves_it_to_the_next() {
        let slot = Slot::new(Partition::flow(1), 10, 7);
        let before = slot.stage(changes(1), TimestampMs(1));
        slot.poison();
        assert!(slot.take(before.turn).is_none());
        let unheard = slot.stage(changes(2), TimestampMs(1));
        slot.reset(11);
        let after = slot.stage(changes(3), TimestampMs(2));
        assert!(unheard.announce && after.announce);
        assert!(slot.take(unheard.turn).is_none());
        let (commit, part, _) = slot.take(after.turn).unwrap();
        assert_eq!((commit, part.expected.epoch), (after.commit, 11));
    }
}
