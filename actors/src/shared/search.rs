//! Limits the expensive reads of searches, so that partitions still get connections to the store.

use tokio::sync::Semaphore;

/// The most concurrent reads of all searches: half the readers of a default store.
const READERS: usize = 2;

/// One permit for each read that the searches of a node may run at once.
pub(crate) struct SearchPermits(Semaphore);

impl Default for SearchPermits {
    fn default() -> Self {
        Self(Semaphore::new(READERS))
    }
}

impl SearchPermits {
    /// Runs a read once a permit is free.
    pub(crate) async fn read<T>(&self, read: impl Future<Output = T>) -> T {
        let _permit = self.0.acquire().await;
        read.await
    }
}
