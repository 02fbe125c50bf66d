//! Keeps journals between the runs of their executions, so that a worker reads each entry once.
//!
//! A workflow runs again after every wait, and each run needs the whole journal. Without this cache, every run would
//! read all earlier entries again.

use super::journal::Journal;
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::panic::Location;
use tokio_util::sync::CancellationToken;

/// An execution with its creation time, because an id can be used again after its execution is deleted.
pub(super) type Key = (ExecutionId, TimestampMs);

/// The journals of one worker. A run takes its journal out and puts it back. The oldest one is dropped first.
pub(crate) struct Cache {
    /// The memory that all cached journals may take together.
    bytes_max: usize,
    shelf: Mutex<Shelf>,
}

/// The contents of the cache, behind its lock.
#[derive(Default)]
struct Shelf {
    /// Each journal with its key in `by_age`.
    journals: HashMap<Key, (u64, Journal)>,
    /// The journals in the order in which they were put back.
    by_age: BTreeMap<u64, Key>,
    /// Counts the calls of `put`, and so supplies the keys of `by_age`.
    puts: u64,
    bytes: usize,
    /// The runs that are parking. Each token is cancelled when the journal is back.
    parking: HashMap<Key, CancellationToken>,
    /// The source lines for which the worker has already warned that a park dropped a future that is not a step.
    warned: HashSet<&'static Location<'static>>,
}

/// Makes the next run wait for a journal until this is dropped. The worker may claim the execution again before the
/// parking run has received the response to its last write and put its journal back.
pub(super) struct Handover<'a> {
    cache: &'a Cache,
    key: Key,
    done: CancellationToken,
}

impl Cache {
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes_max, shelf: Mutex::default() }
    }

    pub(super) fn take(&self, key: Key) -> Option<Journal> {
        self.shelf.lock().take(key)
    }

    pub(super) fn put(&self, key: Key, journal: Journal) {
        let mut shelf = self.shelf.lock();
        shelf.take(key);
        if journal.length == 0 || journal.bytes > self.bytes_max {
            return;
        }
        shelf.puts += 1;
        shelf.bytes += journal.bytes;
        let age = shelf.puts;
        shelf.by_age.insert(age, key);
        shelf.journals.insert(key, (age, journal));
        while shelf.bytes > self.bytes_max
            && let Some((_, oldest)) = shelf.by_age.pop_first()
        {
            shelf.take(oldest);
        }
    }

    /// Announces that a run is about to park, so that the next run waits for its journal instead of reading it again.
    pub(super) fn announce(&self, key: Key) -> Handover<'_> {
        let token = CancellationToken::new();
        self.shelf.lock().parking.insert(key, token.clone());
        Handover { cache: self, key, done: token }
    }

    /// Returns a token that is cancelled when the announced journal is back.
    pub(super) fn announced(&self, key: Key) -> Option<CancellationToken> {
        self.shelf.lock().parking.get(&key).cloned()
    }

    /// Returns true the first time for each source line, so that the warning about that line is logged only once.
    pub(super) fn is_new(&self, line: &'static Location<'static>) -> bool {
        self.shelf.lock().warned.insert(line)
    }
}

impl Default for Cache {
    fn default() -> Self {
        Self::new(64 << 20)
    }
}

impl Shelf {
    fn take(&mut self, key: Key) -> Option<Journal> {
        let (age, journal) = self.journals.remove(&key)?;
        self.by_age.remove(&age);
        self.bytes -= journal.bytes;
        Some(journal)
    }
}

impl Drop for Handover<'_> {
    fn drop(&mut self) {
        let mut shelf = self.cache.shelf.lock();
        // A later run may have announced the same execution meanwhile. Its token must stay.
        if shelf.parking.get(&self.key) == Some(&self.done) {
            shelf.parking.remove(&self.key);
        }
        self.done.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::super::journal::tests::journal;
    use super::*;

    #[test]
    fn a_full_cache_drops_the_journal_that_has_rested_longest() {
        let small = || journal(r#""kind":"woke""#);
        let key = |created_at| (ExecutionId::from_parts(0, uuid::Uuid::nil()), TimestampMs(created_at));
        let cache = Cache::new(2 * small().bytes);
        for created_at in [1, 2, 1, 3] {
            cache.put(key(created_at), small());
        }
        cache.put(key(4), journal(&"\"kind\":\"woke\"\n".repeat(3)));
        assert_eq!([1, 2, 3, 4].map(|created_at| cache.take(key(created_at)).is_some()), [true, false, true, false]);
        assert_eq!(cache.shelf.lock().bytes, 0);
    }
}
