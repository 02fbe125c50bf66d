//! Collects the rows that a [store move](super) reads into chunks of bounded size. The move writes and compares one
//! chunk at a time.

use leasehold_backend::transfer::Transfer;
use leasehold_backend::{LoggedEvent, StoreResult, Wanted};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Blob, BlobKey, Record, RecordKey};
use std::collections::BTreeMap;

/// A chunk is full once it reaches any of these bounds.
const ROWS_MAX: usize = 2048;
const BYTES_MAX: usize = 2 << 20;
const PARTITIONS_MAX: usize = 32;

/// The most keys in one load. The time that SQLite needs to bind them grows with the square of their number.
const LOAD_KEYS: usize = 128;

/// Counts what has been read from a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The partitions that are complete.
    pub partitions: usize,
    /// Executions.
    pub executions: usize,
    /// All other records, with payloads and results.
    pub records: usize,
    /// Entries of the event log.
    pub events: usize,
}

pub(super) enum Row {
    Record(Record),
    Blob(BlobKey, Blob),
    Event(LoggedEvent),
}

/// Some rows of one partition.
#[derive(Default)]
pub(super) struct Rows {
    /// A map, because a scan may return a record twice, and a commit must contain it only once.
    pub records: BTreeMap<RecordKey, Record>,
    pub blobs: BTreeMap<BlobKey, Blob>,
    /// These follow the events of the chunk before.
    pub events: Vec<LoggedEvent>,
}

#[derive(Default)]
pub(super) struct Chunk {
    pub partitions: BTreeMap<Partition, Rows>,
    /// The totals of this chunk and all earlier ones.
    pub counts: Counts,
    rows: usize,
    bytes: usize,
}

impl Chunk {
    pub fn push(&mut self, partition: Partition, row: Row, bytes: usize) {
        self.count(&row);
        self.rows += 1;
        self.bytes += bytes;

        let rows = self.partitions.entry(partition).or_default();
        match row {
            Row::Record(record) => _ = rows.records.insert(record.key(), record),
            Row::Blob(key, blob) => _ = rows.blobs.insert(key, blob),
            Row::Event(event) => rows.events.push(event),
        }
    }

    /// Adds a row to the totals. The match has no wildcard on purpose: a new variant of [`Record`] needs a scan of its
    /// own.
    const fn count(&mut self, row: &Row) {
        match row {
            Row::Record(Record::Execution(_)) => self.counts.executions += 1,
            Row::Record(
                Record::Attempt(_)
                | Record::Idempotency(_)
                | Record::Lane(_)
                | Record::Wait(_)
                | Record::Flow(_)
                | Record::Named(_),
            )
            | Row::Blob(..) => self.counts.records += 1,
            Row::Event(_) => self.counts.events += 1,
        }
    }

    pub fn is_full(&self) -> bool {
        self.rows >= ROWS_MAX || self.bytes >= BYTES_MAX || self.partitions.len() >= PARTITIONS_MAX
    }

    /// Returns this chunk, and starts the next one.
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self { counts: self.counts, ..Self::default() })
    }

    /// Returns what a store has under the keys of this chunk's records and blobs.
    pub async fn load_from(&self, store: &dyn Transfer) -> StoreResult<BTreeMap<Partition, Rows>> {
        let mut wanted = Vec::new();
        for (partition, rows) in &self.partitions {
            let mut records = rows.records.keys().cloned();
            let mut blobs = rows.blobs.keys().copied();
            // Loads that mix both would give SQLite many more statements to prepare and to keep.
            while records.len() > 0 {
                wanted.push(Wanted::new(*partition, records.by_ref().take(LOAD_KEYS).collect(), Vec::new()));
            }
            while blobs.len() > 0 {
                wanted.push(Wanted::new(*partition, Vec::new(), blobs.by_ref().take(LOAD_KEYS).collect()));
            }
        }
        let loaded = store.load_many(&wanted).await?;

        let mut found = BTreeMap::<_, Rows>::new();
        for (wanted, loaded) in wanted.into_iter().zip(loaded) {
            let rows = found.entry(wanted.partition).or_default();
            rows.records.extend(existing(wanted.keys, loaded.records));
            rows.blobs.extend(existing(wanted.blobs, loaded.blobs));
        }
        Ok(found)
    }
}

/// Pairs the keys of a load with the values that it has found.
pub(super) fn existing<K, V>(keys: Vec<K>, values: Vec<Option<V>>) -> impl Iterator<Item = (K, V)> {
    keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?)))
}
