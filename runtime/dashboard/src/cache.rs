//! Caches the results of expensive reads, so that additional viewers add little load.
//!
//! Each caller chooses how long its entry lasts. Most use ten seconds.

use futures::future::BoxFuture;
use leasehold_access::Rights;
use leasehold_contract::EngineResult;
use leasehold_core::ids::Namespace;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// The maximum number of entries. When the cache is full, a new entry replaces the oldest.
const ENTRIES_MAX: usize = 256;

/// A cached value of any type.
pub(crate) type Kept = Arc<dyn Any + Send + Sync>;

/// The viewer's permissions and selected namespace, and the value's type and name. Viewers with different permissions
/// never share an entry.
pub(crate) type Key = (Rights, Option<Namespace>, TypeId, String);

struct Entry {
    made: TimestampMs,
    ends: TimestampMs,
    value: Arc<OnceCell<Kept>>,
}

/// Concurrent requests for the same key wait for a single read. A failed read is not cached.
#[derive(Default)]
pub(crate) struct Cache(Mutex<HashMap<Key, Entry>>);

impl Cache {
    /// Returns the cached value, or else awaits `read` and keeps its result for `for_ms`.
    pub async fn get(
        &self,
        key: Key,
        now: TimestampMs,
        for_ms: u64,
        read: BoxFuture<'_, EngineResult<Kept>>,
    ) -> EngineResult<Kept> {
        self.cell(key, now, for_ms).get_or_try_init(|| read).await.cloned()
    }

    /// Removes all entries, so that the page after a change shows that change.
    pub fn clear(&self) {
        self.0.lock().clear();
    }

    /// Returns the cell that holds or will hold a key's value. Drops expired entries, and makes room for a new one.
    fn cell(&self, key: Key, now: TimestampMs, for_ms: u64) -> Arc<OnceCell<Kept>> {
        let mut entries = self.0.lock();
        // Drop expired entries, and those from the future, which would last too long after the clock was set back. One
        // second is tolerated, because concurrent requests read the clock at slightly different times.
        entries.retain(|_, entry| now < entry.ends && entry.made.since(now) < 1000);
        if entries.len() >= ENTRIES_MAX && !entries.contains_key(&key) {
            let oldest = entries.iter().min_by_key(|(_, entry)| entry.made).map(|(key, _)| key.clone());
            oldest.and_then(|key| entries.remove(&key));
        }
        let new = || Entry { made: now, ends: now.plus(for_ms), value: Arc::default() };
        entries.entry(key).or_insert_with(new).value.clone()
    }
}
