//! Closes the suspension of a wait that a handler drops during its notification, for example in a timeout.
//!
//! The suspension would otherwise accept signals that nothing reads. A destructor cannot await a call, so it leaves the
//! call to [`crate::run`]. That makes none when it drops the whole handler, because the next worker continues the wait.

use crate::HandlerContext;
use crate::lease::{Lease, means_lost};
use crate::pausing::DroppedWait;
use crate::pool::Pool;
use crate::retry::{Until, retry};
use leasehold_contract::SuspendArgs;
use std::convert::Infallible;

impl HandlerContext {
    /// Awaits a notification. If the handler drops this future, the fleet calls `suspend` with `closing`.
    #[doc(hidden)]
    pub async fn closing_on_drop<T>(&self, closing: SuspendArgs, notification: impl Future<Output = T>) -> T {
        let mut guard = Guard { wait: &self.lease.pausing.dropped_wait, closing: Some(Box::new(closing)) };
        let output = notification.await;
        guard.closing.take();
        output
    }
}

struct Guard<'a> {
    wait: &'a DroppedWait,
    closing: Option<Box<SuspendArgs>>,
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        if let Some(closing) = self.closing.take() {
            *self.wait.call() = Some(closing);
            self.wait.dropped.notify_one();
        }
    }
}

/// Closes each wait as it is dropped.
pub(crate) async fn watch(pool: &Pool, lease: &Lease) -> Infallible {
    loop {
        lease.pausing.dropped_wait.dropped.notified().await;
        close(pool, lease).await;
    }
}

/// Closes a dropped wait, if there is one.
pub(crate) async fn close(pool: &Pool, lease: &Lease) {
    // The call stays stored until its response, because this future may be dropped too.
    let closing = lease.pausing.dropped_wait.call().clone();
    // A handler that obeys a shutdown also drops its wait, which must then stay open.
    let Some(closing) = closing.filter(|_| !lease.token.is_cancelled()) else { return };

    let handle = pool.host.handle(&lease.claimed);
    let send = || pool.host.engine().suspend(&handle, (*closing).clone());
    // After a lost lease, or once the next wait has started, this call is no longer needed.
    if let Err(error) = Box::pin(retry(pool, lease, Until::Refused, send)).await
        && !(lease.is_lost() || means_lost(&error) || error.code() == "waitpoint_not_found")
    {
        tracing::warn!(
            execution = %lease.claimed.execution_id,
            %error,
            "could not close a wait that the handler has cancelled; it still accepts signals, but nothing reads them"
        );
    }
    lease.pausing.dropped_wait.call().take_if(|call| call.suspension_id == closing.suspension_id);
}
