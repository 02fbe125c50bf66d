//! Handles a wait that a handler drops during its notification, for example in a timeout.
//!
//! An application can notify others of a new wait, as with an email that asks for an approval. The SDK calls `suspend`
//! once before that notification (`Notification::Started`) and once after it. If the handler drops the wait in between,
//! the fleet makes the second call instead, and closes the wait.
//!
//! A wait with one waitpoint is closed, and the handler continues. A wait with several has already freed the quota
//! slot, so the run ends and the execution is suspended.
//!
//! A destructor cannot await the closing call, so it stores the call for [`crate::run`] to send. Nothing is sent
//! when the fleet drops the whole handler, because the next worker continues the wait.

use crate::HandlerContext;
use crate::lease::{Lease, means_lost};
use crate::pausing::DroppedWait;
use crate::pool::Pool;
use crate::retry::{Until, retry};
use leasehold_contract::SuspendArgs;
use leasehold_core::suspension::note::Notification;
use std::convert::Infallible;

impl HandlerContext {
    /// Awaits a notification. If the handler drops this future, the fleet calls `suspend` with `closing`.
    pub async fn closing_on_drop<T>(&self, closing: SuspendArgs, notification: impl Future<Output = T>) -> T {
        let mut guard = Guard { wait: &self.lease.pausing.dropped_wait, closing: Some(Box::new(closing)) };
        let output = notification.await;
        // The notification has finished, so no closing call is needed.
        guard.closing.take();
        output
    }

    /// Ends the run if the handler has dropped a wait with several waitpoints. Call this before starting more work.
    pub async fn leave_after_dropped_wait(&self) {
        leave_if_needed(&self.lease).await;
    }

    /// Closes a dropped wait now, or ends the run if that wait has several waitpoints.
    pub async fn close_dropped_wait(&self) {
        close(&self.pool, &self.lease).await;
    }
}

/// Hands `closing` to the fleet if it is dropped while it still has that call.
struct Guard<'a> {
    wait: &'a DroppedWait,
    closing: Option<Box<SuspendArgs>>,
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        // A panic must fail the attempt, and not suspend it.
        if let Some(closing) = self.closing.take().filter(|call| !(ends_run(call) && std::thread::panicking())) {
            *self.wait.call.lock() = Some(closing);
            self.wait.dropped.notify_one();
        }
    }
}

/// Returns true for the `suspend` call that precedes the notification of a wait with several waitpoints. That call
/// frees the execution's share of its quota.
pub(crate) fn frees_quota_slot(call: &SuspendArgs) -> bool {
    stage(call) == Some(Notification::Started) && call.waitpoints.len() > 1
}

/// Reads how far the notification has come, from the note that the SDK attaches to a `suspend` call.
const fn stage(call: &SuspendArgs) -> Option<Notification> {
    call.note.notification
}

/// Returns true if a closing call reports the notification as sent. The execution then really waits, so the run
/// ends.
fn ends_run(call: &SuspendArgs) -> bool {
    stage(call) == Some(Notification::Sent)
}

/// Ends the run if a dropped wait requires that.
pub(crate) async fn leave_if_needed(lease: &Lease) {
    let call = lease.pausing.dropped_wait.call.lock().clone();
    let Some(call) = call.filter(|call| ends_run(call) && !lease.token.is_cancelled()) else { return };

    // The call stays stored, so that every branch of the handler stops here.
    if lease.pausing.suspend_after_run(call) {
        tracing::warn!(
            execution = %lease.claimed.execution_id,
            "a handler dropped a wait during its notification; the execution waits anyway, so check that everyone \
             was notified, and use Wait::timeout to limit a wait"
        );
    }
    match lease.pausing.leave().await {}
}

/// Closes each wait as it is dropped.
pub(crate) async fn watch(pool: &Pool, lease: &Lease) -> Infallible {
    loop {
        lease.pausing.dropped_wait.dropped.notified().await;
        close(pool, lease).await;
    }
}

/// Closes a dropped wait, if there is one. Never returns if that wait ends the run.
pub(crate) async fn close(pool: &Pool, lease: &Lease) {
    leave_if_needed(lease).await;

    // The call stays stored until its response, because this future may be dropped too.
    let closing = lease.pausing.dropped_wait.call.lock().clone();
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
    // Clear the stored call, unless the handler has dropped another wait meanwhile.
    lease.pausing.dropped_wait.call.lock().take_if(|call| call.suspension_id == closing.suspension_id);
}
