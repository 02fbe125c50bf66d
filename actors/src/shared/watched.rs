//! Shares a value that several tasks wait on.
//!
//! Tokio's `watch` wakes its receivers in a random order, so a simulation would not be reproducible from its seed.

use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Notify;

/// A value whose changes wake the waiting tasks in the order of their waits. Clones share it.
#[derive(Debug, Default)]
pub(crate) struct Watched<T>(Arc<(Mutex<T>, Notify)>);

impl<T> Clone for Watched<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> Watched<T> {
    /// Changes the value, and wakes all waiting tasks.
    pub fn change(&self, change: impl FnOnce(&mut T)) {
        change(&mut self.0.0.lock());
        self.0.1.notify_waiters();
    }

    /// Waits until `find` finds something in the value, and returns that.
    pub async fn until<R>(&self, find: impl Fn(&T) -> Option<R>) -> R {
        loop {
            let changed = self.0.1.notified();
            if let Some(found) = find(&self.0.0.lock()) {
                return found;
            }
            changed.await;
        }
    }
}

/// A counter that tasks can wait on to learn that something has changed.
pub(crate) type Changes = Watched<u64>;

impl Changes {
    pub fn note(&self) {
        self.change(|count| *count += 1);
    }

    pub fn count(&self) -> u64 {
        *self.0.0.lock()
    }

    /// Waits for a change after the first `seen` ones.
    pub async fn after(&self, seen: u64) {
        self.until(|count| (*count > seen).then_some(())).await;
    }
}
