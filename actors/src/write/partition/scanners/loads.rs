//! Tracks the records and blobs (payloads and results) that a partition lacks. One load is under way at a time.
//!
//! A command asks for the records that it needs and that are not cached. All keys that are wanted during one load share
//! the next, which batches the reads without a timer.

use crate::env::Env;
use crate::env::allowance::ROW;
use leasehold_core::record::{BlobKey, RecordKey};
use std::collections::BTreeSet;

/// The maximum number of records and blobs in one load.
const LOAD_MAX: usize = 1024;

/// The loads that may fail in a row without a pause.
const LOADS_UNPAUSED: u32 = 2;

#[derive(Default)]
struct Keys {
    records: BTreeSet<RecordKey>,
    blobs: BTreeSet<BlobKey>,
}

impl Keys {
    fn is_empty(&self) -> bool {
        self.records.is_empty() && self.blobs.is_empty()
    }
}

/// Removes and returns the first `count` items of a set.
fn take_first<T: Ord>(set: &mut BTreeSet<T>, count: usize) -> BTreeSet<T> {
    let mut taken = BTreeSet::new();
    while taken.len() < count
        && let Some(item) = set.pop_first()
    {
        taken.insert(item);
    }
    taken
}

#[derive(Default)]
pub(crate) struct Loads {
    /// The keys for the next load.
    wanted: Keys,
    /// The keys of the running load.
    loading: Keys,
    /// True if a decision is waiting for more records. Evicting those it has already read could stop it from finishing.
    has_partial_decisions: bool,
    /// The loads that have failed in a row.
    failures: u32,
}

impl Loads {
    pub fn want(&mut self, key: &RecordKey) {
        if !self.loading.records.contains(key) {
            self.wanted.records.insert(key.clone());
        }
    }

    pub fn is_loading(&self, key: &RecordKey) -> bool {
        self.loading.records.contains(key)
    }

    /// Returns true if a record or a blob is wanted or being loaded.
    pub fn awaits(&self, key: &RecordKey, blob: &BlobKey) -> bool {
        [&self.wanted, &self.loading].iter().any(|keys| keys.records.contains(key) || keys.blobs.contains(blob))
    }

    pub fn want_blob(&mut self, key: BlobKey) {
        if !self.loading.blobs.contains(&key) {
            self.wanted.blobs.insert(key);
        }
    }

    /// Returns the keys of the next load, unless one is under way or nothing is wanted.
    pub fn begin(&mut self, env: &Env) -> Option<(Vec<RecordKey>, Vec<BlobKey>)> {
        if !self.loading.is_empty() || self.wanted.is_empty() {
            return None;
        }
        // The allowance is the size limit of one load in bytes, which shrinks while the store is slow. Each record
        // counts as `ROW` bytes.
        self.loading.records =
            take_first(&mut self.wanted.records, (env.loads.allowance.size() / ROW).clamp(1, LOAD_MAX));
        self.loading.blobs =
            take_first(&mut self.wanted.blobs, env.loads.blobs_max().min(LOAD_MAX - self.loading.records.len()));
        Some((self.loading.records.iter().cloned().collect(), self.loading.blobs.iter().copied().collect()))
    }

    pub fn end(&mut self, succeeded: bool) {
        self.loading = Keys::default();
        self.failures = if succeeded { 0 } else { self.failures.saturating_add(1) };
    }

    /// Returns true if so many loads have failed that the next one must wait.
    pub fn must_pause(&self) -> bool {
        self.failures > LOADS_UNPAUSED
    }

    /// Notes that a rule has read some records and now waits for more, which pauses eviction.
    pub fn begin_partial_decision(&mut self) {
        self.has_partial_decisions = true;
    }

    /// Allows eviction again, because the waiting commands are about to run or fail.
    pub fn end_partial_decisions(&mut self) {
        self.has_partial_decisions = false;
    }

    pub fn has_partial_decisions(&self) -> bool {
        self.has_partial_decisions
    }

    /// Returns the empty state for the next generation, which keeps the count of failures.
    pub fn successor(&self) -> Self {
        Self { failures: self.failures, ..Self::default() }
    }
}
