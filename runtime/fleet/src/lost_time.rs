//! Lets the SDK wait for an external blob store without using up the task's attempt timeout.
//!
//! A codec can offload large payloads and results to such a store, which is not the engine's store. If it is slow, the
//! handler is not to blame, so the wait counts as lost time.
//!
//! The engine times an attempt out at the first lease renewal after its limit. The fleet therefore gives lost time
//! back by sending no renewal around the limit, until the lost time has passed too. The lease may expire during
//! that pause, so only a limited time can be given back. [`crate::timing`] has the details.

use crate::context::{Calling, HandlerContext};
use crate::retry::Retrying;
use std::time::Duration;

impl HandlerContext {
    /// Counts a wait as time that the handler has lost, like the retries of a call to the engine.
    pub async fn losing_time<T>(&self, wait: impl Future<Output = T>) -> T {
        // A task without a timeout has nothing to make up for.
        let _guards = self.lease.limits.timeout.map(|_| {
            // `Calling` keeps the fleet from treating the handler's result as overdue, and `Retrying` postpones the
            // renewal at which the engine would time the attempt out.
            (Calling::begin(&self.pool, &self.lease), Retrying::begin(&self.pool, &self.lease, self.host.steady_now()))
        });
        wait.await
    }

    /// Returns how long the SDK should wait for one response of the blob store before it sends the request again,
    /// or `None` if the task has no timeout.
    ///
    /// The lease is not renewed while the task makes up for lost time, so a hung request must be retried before the
    /// lease expires.
    pub fn patience(&self) -> Option<Duration> {
        let halfway = self.lease.limits.halfway()?;
        // Wait until half of the attempt timeout has passed. Later requests still get a sixth of a lease each,
        // which leaves room for several tries before the lease expires.
        Some(Duration::from_millis(halfway.since(self.host.steady_now())).max(self.pool.options.lease_ttl / 6))
    }
}
