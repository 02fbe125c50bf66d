//! Caches the records and blobs (payloads and results) on which commands are decided, including staged changes.
//!
//! A record is never evicted before its changes are durable. Other records count against a byte limit for the whole
//! node. The oldest is evicted first, with a second chance if it changed recently. Executions with a long delay and
//! records of cold (rarely read) kinds are evicted as soon as they are durable.
//!
//! Rules are pure and cannot read the store, so the cache also remembers which records do not exist.

use super::quota_names::QuotaNames;
use super::weight;
use crate::env::cache::CachePart;
use foldhash::fast::RandomState;
use leasehold_core::decision::ChangeSet;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::record::{Blob, BlobKey, BlobKind, Execution, Record, RecordKey, WaitKey};
use leasehold_core::state::PublicState;
use leasehold_core::view::Source;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use uuid::Uuid;

struct Entry {
    /// `None` means that the record is known not to exist.
    record: Option<Record>,
    /// The commit that contains the record's last change.
    staged_in: u64,
    /// True if the record has changed since it was cached or last passed over for eviction. Reads do not count.
    used: bool,
    /// The estimated memory of the key and the record.
    bytes: usize,
}

/// Records and their blobs in memory.
pub struct RecordCache {
    entries: HashMap<RecordKey, Entry, RandomState>,
    /// The blobs of cached executions. `None` means that the blob is known not to exist.
    blobs: HashMap<BlobKey, Option<Blob>, RandomState>,
    /// The keys in the order of eviction. It may still list keys that were removed.
    order: VecDeque<RecordKey>,
    /// Executions with a long delay and cold records, each with the commit after which it can be evicted.
    evict_early: VecDeque<(u64, RecordKey)>,
    /// This partition's usage of the node's memory limit.
    part: CachePart,
    /// The greatest estimated capacities of `entries` and `blobs` since they last shrank.
    capacities: [usize; 2],
    /// The memory of the tables themselves, as `part` counts it.
    table_bytes: usize,
    /// The memory of what is read ahead, which `part` counts too.
    backlog_bytes: usize,
    /// True if the partition started empty and only `is_dropped_early` records have been evicted. Any other record that
    /// is not cached then does not exist.
    complete: bool,
    /// The ids of the existing quotas, which can prove without a load that a quota is absent.
    pub(crate) quota_names: QuotaNames,
    partitions: PartitionConfig,
}

/// An execution that is delayed at least this long is not worth caching.
const LONG_DELAY_MS: u64 = 60_000;

fn has_long_delay(record: Option<&Record>) -> bool {
    record.and_then(Record::as_execution).is_some_and(|execution| {
        execution.vector().public_state() == PublicState::Delayed
            && execution.delay_until.is_some_and(|at| at.since(execution.last_mutation_at) >= LONG_DELAY_MS)
            // The end of a child reads its parent.
            && !execution.has_open_children()
    })
}

/// Returns true for a kind of record that no rule reads, so writing it does not add it to the cache.
fn is_uncached(key: &RecordKey) -> bool {
    key.attributes().is_some_and(|attributes| attributes.uncached)
}

fn is_cold(key: &RecordKey) -> bool {
    key.attributes().is_some_and(|attributes| attributes.cold)
}

/// Returns true for a key that may be stored although a complete cache lacks it.
fn is_dropped_early(key: &RecordKey) -> bool {
    matches!(key, RecordKey::Execution(_)) || is_uncached(key) || is_cold(key)
}

/// Returns the memory of a hash table with this capacity. An eighth of its slots stays free, and each slot has one
/// control byte.
fn table_bytes<K, V>(capacity: usize) -> usize {
    (capacity + capacity / 7) * (size_of::<(K, V)>() + 1)
}

/// Returns true for a table that should give memory back.
fn is_sparse(length: usize, capacity: usize) -> bool {
    capacity > 4 * length + 8
}

impl RecordCache {
    /// Creates an empty cache whose memory is counted in `part`.
    pub fn new(part: CachePart) -> Self {
        Self {
            entries: HashMap::default(),
            blobs: HashMap::default(),
            order: VecDeque::new(),
            evict_early: VecDeque::new(),
            part,
            capacities: [0; 2],
            table_bytes: 0,
            backlog_bytes: 0,
            complete: false,
            quota_names: QuotaNames::default(),
            partitions: PartitionConfig::default(),
        }
    }

    /// Creates the cache of a partition that has no stored records.
    pub fn for_empty_partition(part: CachePart) -> Self {
        Self { complete: true, ..Self::new(part) }
    }

    /// Sets the partition counts that rules see.
    pub fn with_partitions(self, partitions: PartitionConfig) -> Self {
        Self { partitions, ..self }
    }

    /// Returns true if the record is known to be absent although no entry marks it so.
    fn lacks(&self, key: &RecordKey) -> bool {
        let is_ruled_out = self.complete && !is_dropped_early(key) || self.quota_names.lacks(key);
        (is_ruled_out || self.lacks_waits(key)) && !self.entries.contains_key(key)
    }

    /// Returns true for the waits of a cached execution that has never waited. One that has such a record says so.
    fn lacks_waits(&self, key: &RecordKey) -> bool {
        let RecordKey::Wait(WaitKey::Waits(id)) = key else { return false };
        self.execution(*id).is_some_and(|execution| execution.waits.is_none())
    }

    /// Returns true if the record is cached or known to be absent.
    pub fn knows(&self, key: &RecordKey) -> bool {
        self.entries.contains_key(key) || self.lacks(key)
    }

    /// Returns a cached execution.
    pub fn execution(&self, id: Uuid) -> Option<&Arc<Execution>> {
        self.entries
            .get(&RecordKey::Execution(id))
            .and_then(|entry| entry.record.as_ref())
            .and_then(Record::as_execution)
    }

    /// Returns a cached payload.
    pub fn payload(&self, id: Uuid) -> Option<&Blob> {
        self.blobs.get(&BlobKey { execution: id, kind: BlobKind::Payload })?.as_ref()
    }

    /// Returns true if the blob is cached or known to be absent.
    pub fn knows_blob(&self, key: &BlobKey) -> bool {
        self.blobs.contains_key(key)
    }

    /// Caches a record from the store. An existing entry is kept, because it may be newer.
    pub fn loaded(&mut self, key: RecordKey, record: Option<Record>) {
        if !self.entries.contains_key(&key) {
            self.insert(key, record, 0);
        }
    }

    /// Caches a blob from the store, if its execution is cached.
    pub fn loaded_blob(&mut self, key: BlobKey, blob: Option<Blob>) {
        if self.entries.contains_key(&RecordKey::Execution(key.execution)) && !self.blobs.contains_key(&key) {
            self.insert_blob(key, blob);
        }
    }

    fn insert_blob(&mut self, key: BlobKey, blob: Option<Blob>) {
        self.part.grow(weight::of_blob(blob.as_ref()));
        let old = self.blobs.insert(key, blob).flatten();
        self.part.shrink(weight::of_blob(old.as_ref()));
        self.count_tables();
    }

    /// Updates the memory that is charged for the hash tables and the eviction queue.
    fn count_tables(&mut self) {
        let [entries, blobs] = &mut self.capacities;
        // Estimate twice the length, because repeated inserts and removals grow a hash table to about that capacity.
        // The real capacity depends on the random hasher, so using it would make simulations unrepeatable.
        *entries = (2 * self.entries.len()).max(*entries);
        *blobs = (2 * self.blobs.len()).max(*blobs);
        let bytes = table_bytes::<RecordKey, Entry>(*entries)
            + table_bytes::<BlobKey, Option<Blob>>(*blobs)
            + self.order.capacity() * size_of::<RecordKey>();
        self.part.recount(&mut self.table_bytes, bytes);
    }

    /// Counts the read-ahead buffers against the cache's memory limit.
    pub fn count_backlog(&mut self, bytes: usize) {
        self.part.recount(&mut self.backlog_bytes, bytes);
    }

    /// Shrinks sparse tables. Otherwise every partition could keep tables sized for the node's whole cache.
    fn shrink_tables(&mut self) {
        if is_sparse(self.entries.len(), self.capacities[0]) {
            self.entries.shrink_to(self.entries.len() * 3 / 2);
            self.capacities[0] = 0;
        }
        if is_sparse(self.blobs.len(), self.capacities[1]) {
            self.blobs.shrink_to(self.blobs.len() * 3 / 2);
            self.capacities[1] = 0;
        }
        if is_sparse(self.order.len(), self.order.capacity()) {
            self.order.shrink_to(self.order.len() * 2);
        }
        self.count_tables();
    }

    /// Notes that a record is known not to exist.
    pub fn absent(&mut self, key: RecordKey) {
        self.loaded(key, None);
    }

    fn insert(&mut self, key: RecordKey, record: Option<Record>, staged_in: u64) {
        let bytes = weight::of_key(&key) + record.as_ref().map_or(0, weight::of_record);
        self.part.grow(bytes);
        match self.entries.get_mut(&key) {
            Some(entry) => {
                self.part.shrink(entry.bytes);
                *entry = Entry { record, staged_in: entry.staged_in.max(staged_in), used: true, bytes };
            }
            None => {
                self.order.push_back(key.clone());
                self.entries.insert(key, Entry { record, staged_in, used: false, bytes });
                self.count_tables();
            }
        }
    }

    /// Applies staged changes.
    pub fn stage(&mut self, changes: &ChangeSet, commit: u64) {
        for change in &changes.changes {
            self.quota_names.follow(change);
            if is_uncached(&change.key) && !self.entries.contains_key(&change.key) {
                continue;
            }

            if has_long_delay(change.new.as_ref()) || is_cold(&change.key) {
                self.evict_early.push_back((commit, change.key.clone()));
            }
            self.insert(change.key.clone(), change.new.clone(), commit);
        }
        for write in &changes.blobs {
            self.insert_blob(write.key, write.bytes.clone());
        }
    }

    /// Returns the latest commit that changes any of these records, or 0 if there is none.
    pub fn staged_in(&self, keys: &[RecordKey]) -> u64 {
        keys.iter().filter_map(|key| self.entries.get(key)).map(|entry| entry.staged_in).max().unwrap_or(0)
    }

    /// Evicts durable records: first the long-delayed and cold ones, then the oldest while memory is over the limit.
    ///
    /// `is_needed` protects a record from eviction, unless it has a long delay.
    pub fn evict(&mut self, durable: u64, is_needed: impl Fn(&RecordKey) -> bool) {
        while let Some((_, key)) = self.evict_early.pop_front_if(|(commit, _)| *commit <= durable) {
            let unwanted = |entry: &Entry| has_long_delay(entry.record.as_ref()) || (is_cold(&key) && !is_needed(&key));
            if self.entries.get(&key).is_some_and(|entry| entry.staged_in <= durable && unwanted(entry)) {
                self.drop_entry(&key);
            }
        }
        // The 64 keeps a small queue from being reallocated after every commit.
        if is_sparse(self.evict_early.len() + 64, self.evict_early.capacity()) {
            self.evict_early.shrink_to_fit();
        }

        let mut remaining = self.order.len();
        while self.part.is_over() && remaining > 0 {
            remaining -= 1;
            let Some(key) = self.order.pop_front() else { return };
            let Some(entry) = self.entries.get_mut(&key) else { continue };
            if entry.used || entry.staged_in > durable || is_needed(&key) {
                entry.used = false;
                self.order.push_back(key);
            } else {
                self.drop_entry(&key);
            }
        }
    }

    /// Evicts an ended or deleted execution, unless it has changes that are not durable.
    pub fn forget(&mut self, id: Uuid, durable: u64) {
        let key = RecordKey::Execution(id);
        if self.entries.get(&key).is_some_and(|entry| entry.staged_in <= durable) {
            self.drop_entry(&key);
        }
    }

    /// Removes a record, and the blobs of an execution.
    fn drop_entry(&mut self, key: &RecordKey) {
        if let Some(entry) = self.entries.remove(key) {
            self.part.shrink(entry.bytes);
        }
        // After this eviction, a missing entry no longer proves that a record does not exist.
        self.complete &= is_dropped_early(key);

        if let RecordKey::Execution(id) = key {
            for kind in [BlobKind::Payload, BlobKind::Result] {
                let blob = self.blobs.remove(&BlobKey { execution: *id, kind }).flatten();
                self.part.shrink(weight::of_blob(blob.as_ref()));
            }
        }

        // Keys are removed from `order` lazily. Compact it when most of them are stale.
        if self.order.len() > 2 * self.entries.len() + 64 {
            let entries = &self.entries;
            self.order.retain(|key| entries.contains_key(key));
        }
        self.shrink_tables();
    }
}

impl Source for RecordCache {
    fn find(&self, key: &RecordKey) -> Option<Option<Record>> {
        let known = self.entries.get(key).map(|entry| entry.record.clone());
        known.or_else(|| self.lacks(key).then_some(None))
    }

    fn find_blob(&self, key: &BlobKey) -> Option<Option<Blob>> {
        self.blobs.get(key).cloned()
    }

    fn partitions(&self) -> PartitionConfig {
        self.partitions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::cache::Cache;
    use leasehold_core::decision::Change;
    use leasehold_core::record::{AT_ONCE, RecordKind, Timer};

    fn key(number: u128) -> RecordKey {
        RecordKey::Execution(Uuid::from_u128(number))
    }

    /// Holds so many copies of an execution.
    fn cache(memory: &Arc<Cache>, count: u128, execution: &Arc<Execution>) -> RecordCache {
        let mut cache = RecordCache::new(CachePart::new(memory.clone()));
        (0..count).for_each(|number| cache.loaded(key(number), Some(Record::Execution(execution.clone()))));
        cache
    }

    /// Returns an execution with a text of 10,000 bytes in one of its fields.
    fn wordy(field: fn(&mut Execution) -> &mut Option<String>) -> Arc<Execution> {
        let mut execution = crate::tests::fixture::claimed();
        *field(Arc::make_mut(&mut execution)) = Some("x".repeat(10_000));
        execution
    }

    #[test]
    fn a_timer_leaves_once_it_is_durable_unless_a_load_of_it_is_under_way() {
        let mut cache = RecordCache::for_empty_partition(CachePart::new(Arc::new(Cache::new(100_000, 256))));
        let keys = [b"a", b"b"].map(|name| Timer::key_of(AT_ONCE, name));
        let changes = keys.iter().map(|key| Change { key: key.clone(), old: None, new: None }).collect();
        cache.stage(&ChangeSet { changes, ..ChangeSet::default() }, 1);
        cache.evict(0, |_| false);
        assert!(cache.knows(&keys[0]));
        cache.evict(1, |key| *key == keys[1]);
        assert_eq!(keys.map(|key| cache.knows(&key)), [false, true]);
        assert!(cache.knows(&RecordKind::Horizon.key(&[])), "other kinds are still known to be absent");
    }

    #[test]
    fn an_execution_that_has_never_waited_needs_no_entry_for_its_waits() {
        let mut cache = cache(&Arc::new(Cache::new(1 << 20, 256)), 1, &crate::tests::fixture::claimed());
        let waits = |number| RecordKey::from(WaitKey::Waits(Uuid::from_u128(number)));
        assert_eq!([cache.find(&waits(0)), cache.find(&waits(1))], [Some(None), None]);

        cache.forget(Uuid::from_u128(0), 0);
        assert!(cache.entries.is_empty() && !cache.knows(&waits(0)));
    }

    #[test]
    fn a_partition_at_rest_makes_room_once_another_needs_it() {
        let memory = Arc::new(Cache::new(1 << 20, 256));
        let execution = wordy(|one| &mut one.failure_reason);
        let mut at_rest = cache(&memory, 60, &execution);
        at_rest.evict(0, |_| false);
        assert_eq!(at_rest.entries.len(), 60, "there is room");
        let mut busy = cache(&memory, 25, &execution);
        busy.evict(0, |_| false);
        assert_eq!(busy.entries.len(), 25, "it has little itself");
        at_rest.evict(0, |_| false);
        let kept: Vec<_> = (0..60).filter(|number| at_rest.knows(&key(*number))).collect();
        assert!(kept[0] > 0 && kept.len() > 30, "no more go than needed: {kept:?}");
        assert_eq!(kept, (kept[0]..60).collect::<Vec<_>>(), "the oldest go first");
    }

    #[test]
    fn the_texts_of_a_record_count() {
        for execution in [wordy(|one| &mut one.progress.message), wordy(|one| &mut one.blocking_detail)] {
            let mut cache = cache(&Arc::new(Cache::new(1 << 20, 256)), 500, &execution);
            cache.evict(0, |_| false);
            assert!((50..(1 << 20) / 10_000).contains(&cache.entries.len()), "{}", cache.entries.len());
        }
    }

    #[test]
    fn tables_count_and_shrink() {
        let memory = Arc::new(Cache::new(1 << 20, 256));
        let mut cache = RecordCache::new(CachePart::new(memory.clone()));
        (0..20_000).for_each(|number| cache.absent(key(number)));
        assert!(memory.overflows());
        cache.evict(0, |_| false);
        let held = cache.entries.capacity() * size_of::<(RecordKey, Entry)>()
            + cache.order.capacity() * size_of::<RecordKey>();
        assert!(held <= 1 << 20 && cache.knows(&key(19_999)), "{held}");
    }
}
