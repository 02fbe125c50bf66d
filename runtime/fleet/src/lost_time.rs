//! Lets the SDK wait for a codec's store without using up the task's timeout.
//!
//! That store holds the large values that a codec has offloaded. [`crate::timing`] explains how lost time is made up.

use crate::HandlerContext;
use std::time::Duration;

impl HandlerContext {
    /// Counts a wait as time that the handler has lost, like the retries of a call to the engine.
    #[doc(hidden)]
    pub async fn losing_time<T>(&self, wait: impl Future<Output = T>) -> T {
        let _loss = self.lease.limits.timeout.map(|_| Loss::begin(self));
        wait.await
    }

    /// Returns how long a task with a timeout can afford to wait for a response. Its lease is not renewed while it
    /// makes up for lost time, so a retry must come before the lease expires.
    #[doc(hidden)]
    pub fn patience(&self) -> Option<Duration> {
        let halfway = self.lease.limits.halfway()?;
        Some(Duration::from_millis(halfway.since(self.host.steady_now())).max(self.pool.options.lease_ttl / 6))
    }
}

/// Counts the time until it is dropped as lost, even if the wait is cancelled.
struct Loss<'a>(&'a HandlerContext);

impl<'a> Loss<'a> {
    fn begin(context: &'a HandlerContext) -> Self {
        let now = context.host.steady_now();
        let mut timing = context.lease.timing();
        timing.begin_call(now);
        timing.retries.begin(now);
        Self(context)
    }
}

impl Drop for Loss<'_> {
    fn drop(&mut self) {
        let now = self.0.host.steady_now();
        let mut timing = self.0.lease.timing();
        timing.end_call(now);
        timing.retries.end(now);
    }
}
