//! Keeps one client's submissions of a key in order, because the order of arrival decides which one takes effect.
//!
//! The key is an idempotency key, or that of a singleton, a replacement or a debounce. Concurrent requests could
//! overtake each other, so each key has a lock that its submissions take in turn.

use super::draft::Draft;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Weak};
use tokio::sync::OwnedMutexGuard;

/// An idempotency key, or a kind with its singleton, replacing or debounce key.
type Key = (Option<Arc<str>>, String);

/// The fair lock of one key. It counts the calls that have taken it, so that a retry can notice a later call.
type Queue = tokio::sync::Mutex<u64>;

/// The locks of the keys that a client is submitting.
#[derive(Default)]
pub(super) struct KeyOrder(Mutex<HashMap<Key, Weak<Queue>>>);

impl KeyOrder {
    /// Waits for the earlier submissions of these keys. Later ones wait until the guards are dropped.
    pub async fn enter(&self, drafts: &[Draft]) -> Vec<OwnedMutexGuard<u64>> {
        let mut guards = Vec::new();
        // The keys are locked in sorted order, so two batches cannot deadlock.
        for key in drafts.iter().filter_map(key_of).collect::<BTreeSet<_>>() {
            // Tokio makes a task yield once it has done much work in one poll. Without `unconstrained`, that could
            // happen before this call has joined the queue, and a later call could overtake it.
            let mut guard = tokio::task::unconstrained(self.queue(key).lock_owned()).await;
            *guard += 1;
            guards.push(guard);
        }
        guards
    }

    /// Returns the lock of a key. Before the map would grow, it drops the keys that no call uses.
    fn queue(&self, key: Key) -> Arc<Queue> {
        let mut queues = self.0.lock();
        if queues.len() == queues.capacity() {
            queues.retain(|_, queue| queue.strong_count() > 0);
            // Otherwise a nearly full map would be swept again for each new key.
            let live = queues.len();
            queues.reserve(live);
        }
        let queue = queues.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        queues.insert(key, Arc::downgrade(&queue));
        queue
    }
}

/// The position of a call in the queues of its keys: each key's lock, with its count when the call took it.
#[cfg(feature = "engine")]
pub(super) struct Position(Vec<(Arc<Queue>, u64)>);

#[cfg(feature = "engine")]
impl Position {
    pub fn of(guards: &[OwnedMutexGuard<u64>]) -> Self {
        Self(guards.iter().map(|guard| (OwnedMutexGuard::mutex(guard).clone(), **guard)).collect())
    }

    /// Takes the keys again for a retry. Returns `None` if a later call has entered, which a retry would overwrite.
    pub async fn reenter(self) -> Option<Vec<OwnedMutexGuard<u64>>> {
        let mut guards = Vec::new();
        for (queue, position) in self.0 {
            let guard = queue.lock_owned().await;
            if *guard != position {
                return None;
            }
            guards.push(guard);
        }
        Some(guards)
    }
}

/// Returns the key by which a submission must be ordered, if it has one.
fn key_of(draft: &Draft) -> Option<Key> {
    match &draft.keys.mode {
        Some(unique) => Some((Some(draft.args.execution_kind.clone()), unique.key.clone())),
        None => draft.args.idempotency_key.as_deref().filter(|key| !key.is_empty()).map(|key| (None, key.to_owned())),
    }
}
