//! Buffers ready executions that were read ahead of their claims.
//! See `docs/design/storage.md#reading-ahead`.
//!
//! Without these buffers, each claim from a stored backlog would wait for a load.
//!
//! Each [group](leasehold_backend::ReadyGroup) of ready executions has a buffer, ordered by
//! [rank](leasehold_core::record::Execution::rank). A scan stores its records there in encoded form, which takes much
//! less memory than the record cache. Payloads are then read for the first ones. A full buffer drops the executions
//! that run last.
//!
//! An item is always the current version: a staged change removes it, and a read only fills items that it marked when
//! it started. A scan cannot mark items in advance, so it skips executions with changes that were not durable when it
//! started.

use leasehold_backend::{Loaded, ReadyGroup, Wanted};
use leasehold_core::codec;
use leasehold_core::decision::ChangeSet;
use leasehold_core::record::{Blob, Execution, Record, RecordKey};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The maximum number of groups with a buffer. Claims in other groups load their own records.
const BUFFERS_MAX: usize = 16;

/// The time after which an unused buffer is freed.
const UNUSED_MAX: Duration = Duration::from_mins(10);

/// The progress of the read for an item.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Read {
    /// No read has been started.
    #[default]
    Unasked,
    /// The read with this number is under way.
    Coming(u64),
    /// The read has finished. The claim loads anything that is still missing.
    Ended,
}

/// One buffered execution.
#[derive(Default)]
pub(crate) struct Item {
    rank: i64,
    /// The encoded record, once a scan or a read has returned it.
    pub record: Option<Box<[u8]>>,
    pub payload: Option<Blob>,
    pub read: Read,
}

impl Item {
    fn bytes(&self) -> usize {
        let content = self.record.as_ref().map_or(0, |bytes| bytes.len()) + self.payload.as_ref().map_or(0, Blob::len);
        // The nodes of a tree are half full.
        content + 2 * size_of::<(Uuid, Self)>()
    }
}

/// Returns `None` if encoding fails. The claim then loads the record itself.
fn encode(execution: &Execution) -> Option<Box<[u8]>> {
    codec::encode(execution).ok().map(|bytes| bytes.as_slice().into())
}

/// The buffered executions of one group.
#[derive(Default)]
struct Buffer {
    items: BTreeMap<Uuid, Item>,
    bytes: usize,
    /// The monotonic time of the last scan or read for this group.
    used_at: Duration,
    /// The size of an execution at the last read ahead.
    usual_bytes: Option<usize>,
}

impl Buffer {
    fn remove(&mut self, id: Uuid) -> Option<Item> {
        self.items.remove(&id).inspect(|item| self.bytes -= item.bytes())
    }

    /// Recomputes the size, and drops the items that run last until the buffer fits.
    fn trim(&mut self, bytes_max: usize) {
        self.bytes = self.items.values().map(Item::bytes).sum();
        if self.bytes > bytes_max {
            let mut order: BTreeSet<_> = self.items.iter().map(|(id, item)| (item.rank, *id)).collect();
            while let Some((_, id)) = order.pop_last().filter(|_| self.bytes > bytes_max) {
                self.remove(id);
            }
        }
    }
}

/// The buffers of one partition, which share `bytes_max` equally.
#[derive(Default)]
pub(crate) struct Backlog {
    bytes_max: usize,
    buffers: BTreeMap<ReadyGroup, Buffer>,
    /// The scans under way, each with the commit that was durable at its start.
    scans: BTreeMap<Arc<ReadyGroup>, u64>,
    /// The changes of ready executions that a scan may miss, with their commits.
    changed: VecDeque<(u64, Uuid)>,
    /// The number of the last read.
    reads: u64,
    /// True if a claim has missed the cache since the partition last considered reading ahead.
    pub is_needed: bool,
}

impl Backlog {
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes_max, ..Self::default() }
    }

    /// Returns an empty backlog for the next generation. Read numbers continue, so that a late result is ignored.
    pub fn successor(&self) -> Self {
        Self { reads: self.reads, ..Self::new(self.bytes_max) }
    }

    pub fn bytes(&self) -> usize {
        self.buffers.values().map(|buffer| buffer.bytes).sum()
    }

    /// Returns the size limit of each buffer, in bytes.
    pub fn share(&self) -> usize {
        self.bytes_max / self.buffers.len().max(1)
    }

    /// Returns the size of an execution of a group that is being read ahead.
    pub fn usual_bytes(&self, group: &ReadyGroup) -> Option<usize> {
        self.buffers.get(group)?.usual_bytes
    }

    pub fn get(&self, id: Uuid) -> Option<&Item> {
        self.buffers.values().find_map(|buffer| buffer.items.get(&id))
    }

    /// Removes an execution from every buffer.
    pub fn take(&mut self, id: Uuid) -> Option<Item> {
        self.buffers.values_mut().fold(None, |found, buffer| buffer.remove(id).or(found))
    }

    /// Drops the items that staged changes make stale.
    pub fn follow(&mut self, set: &ChangeSet, commit: u64) {
        for old in set.changes.iter().filter_map(|change| change.old.as_ref()?.as_execution()) {
            self.take(old.id.uuid());
            if old.vector().is_eligible() {
                self.changed.push_back((commit, old.id.uuid()));
            }
        }
        for blob in &set.blobs {
            self.take(blob.key.execution);
        }
    }

    /// Forgets the changes that every running or future scan will see.
    pub fn durable(&mut self, commit: u64) {
        let seen = self.scans.values().copied().fold(commit, u64::min);
        while self.changed.pop_front_if(|(commit, _)| *commit <= seen).is_some() {}
    }

    pub fn drop_unused(&mut self, now: Duration) {
        self.buffers.retain(|_, buffer| now < buffer.used_at + UNUSED_MAX);
    }

    /// Returns a group's buffer, creating it unless there are already [`BUFFERS_MAX`].
    fn buffer(&mut self, group: &ReadyGroup, now: Duration) -> Option<&mut Buffer> {
        self.buffers.retain(|_, buffer| !buffer.items.is_empty());
        if self.buffers.len() < BUFFERS_MAX && !self.buffers.contains_key(group) {
            self.buffers.insert(group.clone(), Buffer::default());
        }
        let buffer = self.buffers.get_mut(group)?;
        buffer.used_at = now;
        Some(buffer)
    }

    /// Shrinks each buffer to its share of the memory.
    fn trim(&mut self) {
        self.buffers.retain(|_, buffer| !buffer.items.is_empty());
        let share = self.share();
        self.buffers.values_mut().for_each(|buffer| buffer.trim(share));
    }

    /// Notes that a scan starts while `durable` is the last durable commit. The scan may miss any later change.
    pub fn begin_scan(&mut self, group: Arc<ReadyGroup>, durable: u64) {
        self.scans.insert(group, durable);
    }

    /// Keeps those records of a scan that are still current.
    pub fn end_scan<'a>(&mut self, group: &ReadyGroup, found: impl Iterator<Item = &'a Arc<Execution>>, now: Duration) {
        let Some(seen) = self.scans.remove(group) else { return };
        let stale: BTreeSet<_> = self.changed.iter().filter(|(commit, _)| *commit > seen).map(|(_, id)| *id).collect();
        let Some(buffer) = self.buffer(group, now) else { return };

        for execution in found.filter(|one| one.vector().is_eligible() && !stale.contains(&one.id.uuid())) {
            let item = buffer.items.entry(execution.id.uuid()).or_default();
            item.rank = execution.rank();
            item.record = encode(execution);
        }
        self.trim();
    }

    /// Marks the items that a read will fill, and returns its number. Returns `None` if no buffer is available.
    pub fn begin_read(
        &mut self,
        group: &ReadyGroup,
        keys: &[(i64, Uuid)],
        usual_bytes: usize,
        now: Duration,
    ) -> Option<u64> {
        self.reads += 1;
        let number = self.reads;
        let buffer = self.buffer(group, now)?;
        buffer.usual_bytes = Some(usual_bytes);

        for (rank, id) in keys {
            let item = buffer.items.entry(*id).or_default();
            item.rank = *rank;
            item.read = Read::Coming(number);
        }
        self.trim();
        Some(number)
    }

    /// Fills the items that a read has marked. After a failed read, `loaded` is empty.
    pub fn end_read(&mut self, number: u64, wanted: &Wanted, loaded: Loaded) {
        let mut records: BTreeMap<_, _> = wanted.keys.iter().cloned().zip(loaded.records).collect();
        let mut payloads: BTreeMap<_, _> = wanted.blobs.iter().map(|key| key.execution).zip(loaded.blobs).collect();

        let items = self.buffers.values_mut().flat_map(|buffer| &mut buffer.items);
        for (id, item) in items.filter(|(_, item)| item.read == Read::Coming(number)) {
            if let Some(Some(Record::Execution(execution))) = records.remove(&RecordKey::Execution(*id)) {
                item.record = encode(&execution);
            }
            item.payload = payloads.remove(id).flatten();
            item.read = Read::Ended;
        }
        self.trim();
    }
}

#[cfg(test)]
mod tests {
    use super::super::ready::group_of;
    use super::*;
    use crate::tests::fixture::created;
    use leasehold_core::decision::Change;
    use leasehold_core::ids::ExecutionId;

    fn change(backlog: &mut Backlog, commit: u64) {
        let old = Record::Execution(created());
        let changes = vec![Change { key: old.key(), old: Some(old), new: None }];
        backlog.follow(&ChangeSet { changes, ..ChangeSet::default() }, commit);
    }

    #[test]
    fn a_scan_leaves_out_a_change_that_was_not_durable_at_its_start() {
        for (durable, is_kept) in [(0, false), (1, true)] {
            let mut backlog = Backlog::new(10_000);
            let group = Arc::new(group_of(&created()));
            change(&mut backlog, 1);
            backlog.begin_scan(group.clone(), durable);
            backlog.durable(1);
            backlog.end_scan(&group, [created()].iter(), Duration::ZERO);
            assert_eq!(backlog.get(created().id.uuid()).is_some(), is_kept);
        }
    }

    #[test]
    fn a_read_from_before_a_change_fills_nothing_even_if_another_was_begun() {
        let mut backlog = Backlog::new(10_000);
        let group = group_of(&created());
        let id = created().id;
        let before = backlog.begin_read(&group, &[(0, id.uuid())], 1, Duration::ZERO).unwrap();
        change(&mut backlog, 1);
        let after = backlog.begin_read(&group, &[(0, id.uuid())], 1, Duration::ZERO).unwrap();
        let wanted = Wanted::new(id.home(), vec![RecordKey::Execution(id.uuid())], Vec::new());
        for (number, is_filled) in [(before, false), (after, true)] {
            let loaded = Loaded { records: vec![Some(Record::Execution(created()))], blobs: Vec::new() };
            backlog.end_read(number, &wanted, loaded);
            assert_eq!(backlog.get(id.uuid()).unwrap().record.is_some(), is_filled);
        }
    }

    #[test]
    fn a_full_buffer_keeps_what_runs_first() {
        let mut backlog = Backlog::new(10_000);
        let group = Arc::new(group_of(&created()));
        let mut found = vec![created(); 100];
        for (number, execution) in (0_u8..).zip(found.iter_mut().map(Arc::make_mut)) {
            execution.id = ExecutionId::from_parts(0, Uuid::from_u128(number.into()));
            execution.priority = number.into();
        }
        backlog.begin_scan(group.clone(), 0);
        backlog.end_scan(&group, found.iter(), Duration::ZERO);
        assert!((9000..=10_000).contains(&backlog.bytes()));
        assert!(found.iter().map(|one| backlog.get(one.id.uuid()).is_some()).is_sorted());
    }
}
