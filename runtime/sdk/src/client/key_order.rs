//! Keeps one client's submissions of a key in order, because the last to arrive wins.

use super::draft::Draft;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use tokio::sync::OwnedMutexGuard;

/// A kind and a key.
type Key = (Arc<str>, String);

#[derive(Default)]
pub(super) struct KeyOrder(Mutex<HashMap<Key, Weak<tokio::sync::Mutex<()>>>>);

impl KeyOrder {
    /// Waits for the earlier submissions of these keys. Later ones wait until the guards are dropped.
    pub async fn enter(&self, drafts: &[Draft]) -> Vec<OwnedMutexGuard<()>> {
        let mut guards = Vec::new();
        // Two batches take their keys in the same order, so neither blocks the other for good.
        for key in drafts.iter().filter_map(key_of).collect::<BTreeSet<_>>() {
            // With Tokio's budget spent, the call would yield before it has joined the queue.
            guards.push(tokio::task::unconstrained(self.queue(key).lock_owned()).await);
        }
        guards
    }

    fn queue(&self, key: Key) -> Arc<tokio::sync::Mutex<()>> {
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if queues.len() == queues.capacity() {
            queues.retain(|_, queue| queue.strong_count() > 0);
        }
        let queue = queues.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        queues.insert(key, Arc::downgrade(&queue));
        queue
    }
}

fn key_of(draft: &Draft) -> Option<Key> {
    draft.keys.mode.as_ref().map(|(_, _, key)| (draft.args.execution_kind.clone(), key.clone()))
}
