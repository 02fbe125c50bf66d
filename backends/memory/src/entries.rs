//! Holds the indexes of one partition of the memory store, from which scans find ready, due and other executions.
//!
//! Each entry is stored twice: in scan order, and under its execution for inspection.
//!
//! Scans read only these entries, as they read only the indexes of a real store. A commit updates them by comparing an
//! execution's old record with its new one. So if the engine sends a wrong old record, the entries go wrong here as in
//! a real store, and a simulation can find that bug.
//!
//! Ready executions have one [queue](leasehold_backend::ReadyGroup) for each lane and set of required capabilities. An
//! execution's *rank* is its position in that queue, lowest first.

use leasehold_backend::{DueEntry, ReadyGroup, StoredIndex};
use leasehold_core::ids::{LaneId, WorkerInstanceId};
use leasehold_core::index::{Queue, index_entries};
use leasehold_core::record::Execution;
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use uuid::Uuid;

/// One index entry of an execution. The order of the variants and of their fields is the order of the scans.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Entry {
    /// Ready, in the queue of its lane and required capabilities.
    Ready { group: ReadyGroup, rank: i64 },
    /// In a queue of its lane.
    Queued { lane_id: LaneId, queue: Queue },
    /// Has a timer.
    Due(TimestampMs),
    /// Active.
    Active,
    /// Its stored lease expires at this time.
    Lapses(TimestampMs),
    /// A process holds its lease.
    Held(WorkerInstanceId),
    /// Has ended.
    Ended(TimestampMs),
    /// Has not ended, and was created at this time.
    Unended(TimestampMs),
}

/// The indexes of one partition.
#[derive(Clone, Debug, Default)]
pub struct Entries {
    /// All entries in scan order.
    places: BTreeSet<(Entry, Uuid)>,
    /// The entries of each execution.
    of: BTreeMap<Uuid, BTreeSet<Entry>>,
}

/// Derives the entries that an execution must have.
fn entries_of(execution: Option<&Execution>) -> BTreeSet<Entry> {
    let mut entries = BTreeSet::new();
    let Some(execution) = execution else { return entries };
    let derived = index_entries(execution);

    match derived.queue {
        Queue::Ready { rank } => {
            let group = ReadyGroup { lane_id: derived.lane_id.clone(), requirements: derived.requirements };
            entries.insert(Entry::Ready { group, rank });
        }
        Queue::Active { lease_expires_at } => {
            entries.insert(Entry::Active);
            entries.extend(lease_expires_at.map(Entry::Lapses));
        }
        Queue::Terminal { completed_at } => {
            entries.insert(Entry::Ended(completed_at));
        }
        _ => {}
    }

    entries.insert(Entry::Queued { lane_id: derived.lane_id, queue: derived.queue });
    entries.extend((!execution.vector().is_terminal()).then_some(Entry::Unended(execution.spec.created_at)));
    entries.extend(derived.due_at.map(Entry::Due));
    entries.extend(derived.held_by.map(Entry::Held));
    entries
}

impl Entries {
    /// Removes the entries that only the old version has, and adds those that only the new one has.
    pub fn follow(&mut self, id: Uuid, old: Option<&Execution>, new: Option<&Execution>) {
        let old = entries_of(old);
        let new = entries_of(new);
        for entry in old.difference(&new) {
            self.remove(id, entry);
        }
        for entry in new.difference(&old) {
            self.insert(id, entry.clone());
        }
    }

    fn insert(&mut self, id: Uuid, entry: Entry) {
        self.of.entry(id).or_default().insert(entry.clone());
        self.places.insert((entry, id));
    }

    fn remove(&mut self, id: Uuid, entry: &Entry) {
        self.places.remove(&(entry.clone(), id));
        if let Some(entries) = self.of.get_mut(&id) {
            entries.remove(entry);
            if entries.is_empty() {
                self.of.remove(&id);
            }
        }
    }

    /// Returns all entries from `start` on, of any variant. The caller stops at the end of its own range.
    fn from(&self, start: Bound<(Entry, Uuid)>) -> impl Iterator<Item = &(Entry, Uuid)> {
        self.places.range((start, Bound::Unbounded))
    }

    /// The groups that have ready executions, after a cursor.
    pub fn ready_groups(&self, after: Option<&ReadyGroup>, limit: usize) -> Vec<ReadyGroup> {
        let mut groups: Vec<ReadyGroup> = Vec::new();
        let mut last = after.cloned();
        while groups.len() < limit {
            // Jump past the previous group, so that a long queue costs only one lookup.
            let start = match last.take() {
                Some(group) => Bound::Excluded((Entry::Ready { group, rank: i64::MAX }, Uuid::max())),
                None => Bound::Unbounded,
            };
            let Some((Entry::Ready { group, .. }, _)) = self.from(start).next() else { break };
            groups.push(group.clone());
            last = Some(group.clone());
        }
        groups
    }

    /// Ready executions of one group by (rank, id), after a cursor.
    pub fn ready<'a>(&'a self, group: &'a ReadyGroup, after: Option<(i64, Uuid)>) -> impl Iterator<Item = Uuid> + 'a {
        let at = |rank| Entry::Ready { group: group.clone(), rank };
        let start = match after {
            Some((rank, id)) => Bound::Excluded((at(rank), id)),
            None => Bound::Included((at(i64::MIN), Uuid::nil())),
        };
        self.from(start)
            .take_while(move |(entry, _)| matches!(entry, Entry::Ready { group: other, .. } if other == group))
            .map(|(_, id)| *id)
    }

    /// Ready executions of a lane by (rank, id), whatever they require.
    pub fn eligible<'a>(&'a self, lane: &'a LaneId) -> impl Iterator<Item = Uuid> + 'a {
        let first = Entry::Queued { lane_id: lane.clone(), queue: Queue::Ready { rank: i64::MIN } };
        self.from(Bound::Included((first, Uuid::nil())))
            .take_while(move |(entry, _)| {
                matches!(entry, Entry::Queued { lane_id, queue: Queue::Ready { .. } } if lane_id == lane)
            })
            .map(|(_, id)| *id)
    }

    /// Timers by (time, id), after a cursor.
    pub fn due(&self, after: Option<(TimestampMs, Uuid)>) -> impl Iterator<Item = DueEntry> + '_ {
        let start = match after {
            Some((at, id)) => Bound::Excluded((Entry::Due(at), id)),
            None => Bound::Included((Entry::Due(TimestampMs(i64::MIN)), Uuid::nil())),
        };
        self.from(start).map_while(|(entry, id)| match entry {
            Entry::Due(due_at) => Some(DueEntry { due_at: *due_at, execution: *id }),
            _ => None,
        })
    }

    /// Active executions by id, after a cursor.
    pub fn active(&self, after: Option<Uuid>) -> impl Iterator<Item = Uuid> + '_ {
        let start = match after {
            Some(id) => Bound::Excluded((Entry::Active, id)),
            None => Bound::Included((Entry::Active, Uuid::nil())),
        };
        self.from(start).take_while(|(entry, _)| *entry == Entry::Active).map(|(_, id)| *id)
    }

    /// Active executions by (expiry of the stored lease, id), from a time on.
    pub fn lapsing(&self, from: TimestampMs) -> impl Iterator<Item = (TimestampMs, Uuid)> + '_ {
        self.from(Bound::Included((Entry::Lapses(from), Uuid::nil()))).map_while(|(entry, id)| match entry {
            Entry::Lapses(at) => Some((*at, *id)),
            _ => None,
        })
    }

    /// Ended executions by (time of completion, id), from a time on.
    pub fn ended(&self, from: TimestampMs) -> impl Iterator<Item = (TimestampMs, Uuid)> + '_ {
        self.from(Bound::Included((Entry::Ended(from), Uuid::nil()))).map_while(|(entry, id)| match entry {
            Entry::Ended(at) => Some((*at, *id)),
            _ => None,
        })
    }

    /// Executions by descending (time, id), starting at `from`.
    ///
    /// With `ended`, these are the finished ones by time of completion, and otherwise the open ones by time of
    /// creation.
    pub fn newest(&self, ended: bool, from: TimestampMs) -> impl Iterator<Item = (TimestampMs, Uuid)> + '_ {
        let at = if ended { Entry::Ended } else { Entry::Unended };
        let places = self.places.range((at(TimestampMs(i64::MIN)), Uuid::nil())..=(at(from), Uuid::max()));
        places.rev().filter_map(|(entry, id)| match entry {
            Entry::Ended(at) | Entry::Unended(at) => Some((*at, *id)),
            _ => None,
        })
    }

    /// Returns the executions that have entries.
    pub fn ids(&self) -> impl Iterator<Item = Uuid> + '_ {
        self.of.keys().copied()
    }

    /// Returns true if the entries of an id are those of this record.
    pub fn agree(&self, id: Uuid, execution: Option<&Execution>) -> bool {
        self.of.get(&id).into_iter().flatten().eq(&entries_of(execution))
    }

    /// Replaces the entries of an id by those of this record.
    pub fn rebuild(&mut self, id: Uuid, execution: Option<&Execution>) {
        for entry in self.of.remove(&id).unwrap_or_default() {
            self.places.remove(&(entry, id));
        }
        self.follow(id, None, execution);
    }

    /// Returns the index entries of one execution, for the consistency checker.
    ///
    /// An execution must be in only one queue. If it is in several, it gets a name such as `ready+active`, so that the
    /// checker reports a mismatch.
    pub fn stored(&self, id: Uuid) -> Option<StoredIndex> {
        let entries = self.of.get(&id)?;
        let mut found: Option<StoredIndex> = None;
        let mut due = None;
        for entry in entries {
            match entry {
                Entry::Queued { lane_id, queue } => match &mut found {
                    Some(index) => {
                        index.queue.push('+');
                        index.queue.push_str(queue.name());
                    }
                    None => {
                        found = Some(StoredIndex {
                            queue: queue.name().to_owned(),
                            lane_id: lane_id.clone(),
                            score: queue.score(),
                            due_at: None,
                        });
                    }
                },
                // Report the latest of several timers. The checker's scan of timers finds the others.
                Entry::Due(at) => due = Some(*at),
                _ => {}
            }
        }
        found.map(|index| StoredIndex { due_at: due, ..index })
    }
}
