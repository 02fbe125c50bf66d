//! Counts the partitions that are still reading the state that they need before they can serve.
//!
//! The engine reports this number, and a partition with a fair lane waits briefly for it to reach zero.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Notify;

#[derive(Default)]
struct Counter {
    count: AtomicUsize,
    reached_zero: Notify,
}

/// The number of a node's partitions that are loading.
#[derive(Default)]
pub(crate) struct LoadingPartitions(Arc<Counter>);

/// Counts one partition as loading until it is dropped.
pub(crate) struct Loading(Arc<Counter>);

impl Drop for Loading {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.0.reached_zero.notify_waiters();
        }
    }
}

impl LoadingPartitions {
    /// Counts one more partition as loading.
    pub(crate) fn begin(&self) -> Loading {
        self.0.count.fetch_add(1, Ordering::Relaxed);
        Loading(self.0.clone())
    }

    pub(crate) fn count(&self) -> usize {
        self.0.count.load(Ordering::Relaxed)
    }

    /// Waits until no partition is loading.
    pub(crate) async fn all_loaded(&self) {
        // Subscribe before the check, so that a load that ends in between is not missed.
        let reached_zero = self.0.reached_zero.notified();
        if self.count() > 0 {
            reached_zero.await;
        }
    }
}
