//! Gives each call of a store a deadline, so that one unanswered request cannot hold a task for ever.

use super::envelope::{BoxError, Codec, Store, hex_digest};
use bytes::Bytes;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const CALL_TIME: Duration = Duration::from_mins(1);
const LIST_TIME: Duration = Duration::from_hours(1);

/// An upload gets one more second for this many bytes.
const BYTES_PER_SECOND: u64 = 64 << 10;

const DOUBLINGS_MAX: usize = 4;
const TIMEOUTS_KEPT: usize = 1024;

impl Codec {
    /// Sets the store of large values. Each of its calls gets a deadline.
    #[must_use]
    pub fn store(mut self, store: impl Store) -> Self {
        let store = WithDeadlines { store: Box::new(store), timeouts: Mutex::default() };
        Arc::make_mut(&mut self.0).store = Some((Arc::new(store), hex_digest));
        self
    }
}

struct WithDeadlines {
    store: Box<dyn Store>,
    /// The names of the latest calls that timed out. Each doubles its next deadline, in case the object is just large.
    timeouts: Mutex<VecDeque<String>>,
}

impl WithDeadlines {
    fn timeouts(&self) -> MutexGuard<'_, VecDeque<String>> {
        self.timeouts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn call<T>(
        &self,
        name: &str,
        time: Duration,
        call: impl Future<Output = Result<T, BoxError>>,
    ) -> Result<T, BoxError> {
        // `Codec::encode` and `decode` also work on other executors, which have no timer for us.
        if tokio::runtime::Handle::try_current().is_err() {
            return call.await;
        }

        let doublings = self.timeouts().iter().filter(|late| *late == name).take(DOUBLINGS_MAX).count();
        let time = time * (1 << doublings);
        if let Ok(done) = tokio::time::timeout(time, call).await {
            return done;
        }

        let mut timeouts = self.timeouts();
        timeouts.push_front(name.to_owned());
        timeouts.truncate(TIMEOUTS_KEPT);
        Err(format!("timed out after {} s", time.as_secs()).into())
    }
}

#[async_impl]
impl Store for WithDeadlines {
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BoxError> {
        let time = CALL_TIME + Duration::from_secs(data.len() as u64 / BYTES_PER_SECOND);
        self.call(name, time, self.store.put(name, data)).await
    }

    async fn get(&self, name: &str) -> Result<Bytes, BoxError> {
        self.call(name, CALL_TIME, self.store.get(name)).await
    }

    async fn list(&self) -> Result<Vec<(String, TimestampMs)>, BoxError> {
        self.call("", LIST_TIME, self.store.list()).await
    }

    async fn delete(&self, name: &str) -> Result<(), BoxError> {
        self.call(name, CALL_TIME, self.store.delete(name)).await
    }
}
