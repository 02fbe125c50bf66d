//! Defines handlers, and the context that one receives with its task.
//!
//! The SDK builds its own context on this one. Most of its calls to the engine are retried during an outage. The
//! context reaches the engine through a [`Host`], which hides whether the engine is in this process or on a server.

use crate::lease::Lease;
use crate::outcome::HandlerOutcome;
use crate::pausing::SuspendError;
use crate::pool::Pool;
use crate::retry::{Until, retry};
use crate::{Fault, Host};
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_contract::{
    AppendFrame, AppendFrameOutcome, EngineError, EngineResult, Frame, Handle, ProgressUpdated, SuspendArgs,
    SuspendOutcome, Task, TaskTerms,
};
use leasehold_core::ids::{ExecutionId, LeaseFence};
use leasehold_core::time::TimestampMs;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// A host with its own type of handler.
pub trait RunsHandlers: Host + Sized {
    /// The code that a fleet runs for each claimed execution.
    type Handler: ?Sized + Send + Sync + 'static;

    /// Starts the handler on one execution.
    fn run(handler: &Self::Handler, task: Task, context: HandlerContext<Self>) -> BoxFuture<'static, HandlerOutcome>;
}

/// Gives a running handler access to its lease and to the engine.
pub struct HandlerContext<H: ?Sized = dyn Host> {
    pub(crate) host: Arc<H>,
    pub(crate) pool: Arc<Pool>,
    pub(crate) lease: Arc<Lease>,
}

impl<H: ?Sized> Clone for HandlerContext<H> {
    fn clone(&self) -> Self {
        Self { host: self.host.clone(), pool: self.pool.clone(), lease: self.lease.clone() }
    }
}

impl<H: Host + ?Sized> HandlerContext<H> {
    /// Returns the same context without the type of its host.
    pub fn erased(&self) -> HandlerContext {
        HandlerContext { host: self.pool.host.clone(), pool: self.pool.clone(), lease: self.lease.clone() }
    }

    /// Retries a call to the engine during an outage, until the lease has expired. If the handler fails after that, its
    /// execution is requeued without using a retry.
    pub async fn repeat<T, F: Future<Output = EngineResult<T>>>(&self, call: impl FnMut() -> F) -> EngineResult<T> {
        self.repeat_until(Until::Expired, call).await
    }

    /// Retries a call during an outage until `until` is reached. If the retries end before the outage, the lease is
    /// marked as cut off, so that a failure of the handler is not blamed on the handler.
    pub(crate) async fn repeat_until<T, F: Future<Output = EngineResult<T>>>(
        &self,
        until: Until,
        call: impl FnMut() -> F,
    ) -> EngineResult<T> {
        let _calling = Calling::begin(&self.pool, &self.lease);
        let answer = retry(&self.pool, &self.lease, until, call).await;
        if answer.as_ref().is_err_and(|error| self.host.fault(error) == Fault::Outage) {
            self.lease.is_cut_off.store(true, Ordering::Release);
        }
        answer
    }

    /// Runs a call that stores finished work on the background runtime, where no other handler can delay it or its
    /// retries.
    pub(crate) async fn in_background<T, F>(&self, call: impl FnOnce(HandlerContext) -> F) -> EngineResult<T>
    where
        T: Send + 'static,
        F: Future<Output = EngineResult<T>> + Send + 'static,
    {
        let _calling = Calling::begin(&self.pool, &self.lease);
        let response = self.pool.background.run(Box::pin(call(self.erased()))).await;
        // There is no response if the background runtime stopped during the call, which may have taken effect.
        response.unwrap_or(Err(EngineError::OutcomeUnknown { op: "fleet" }))
    }

    /// Returns true if user code may have returned early because of a shutdown or an outage. Discard its result then.
    pub fn may_have_stopped_early(&self) -> bool {
        self.lease.may_have_stopped_early()
    }

    /// Records that user code has returned. Storing its outcome does not count toward the attempt's timeout.
    pub fn note_return(&self) {
        self.lease.note_return(&*self.pool.host);
    }

    /// Returns true if the lease has expired on this worker's clock, but the engine may still accept finished work.
    pub fn is_lease_presumed_lost(&self) -> bool {
        self.lease.is_presumed_lost()
    }

    /// Returns true while an engine call of this context is in flight. Parking now would cancel the code that awaits
    /// it.
    pub fn is_calling(&self) -> bool {
        self.lease.timing.lock().is_calling()
    }

    /// Returns the limits of the execution.
    pub fn terms(&self) -> Option<&TaskTerms> {
        self.lease.terms.as_ref()
    }

    /// Returns true if the execution is known to be cancelled or expired.
    pub fn has_ended(&self) -> bool {
        self.lease.has_ended()
    }

    /// Returns true if the engine may be waiting for this handler to return. It does so after the execution [has
    /// ended](Self::has_ended), and before it retries a timed-out actor message or task with a quota.
    pub fn is_lingering(&self) -> bool {
        self.lease.is_lingering()
    }

    /// Returns the fleet's [`cancel_grace`](crate::FleetOptions::cancel_grace).
    pub fn cancel_grace(&self) -> Duration {
        self.pool.options.cancel_grace
    }

    /// Cancelled when the lease is lost, the execution is suspended or parked, or the grace period of a stop is over.
    ///
    /// The handler can then simply return. Its result does not count, and after a stop its task runs again.
    pub fn token(&self) -> &CancellationToken {
        self.lease.is_token_shared.store(true, Ordering::Release);
        &self.lease.token
    }

    /// Returns the token for the SDK's own use. Unlike [`Self::token`], it does not record that user code can see the
    /// cancellation and may return early.
    #[doc(hidden)]
    pub fn internal_token(&self) -> &CancellationToken {
        &self.lease.token
    }

    /// The execution.
    pub fn execution_id(&self) -> ExecutionId {
        self.lease.claimed.execution_id
    }

    /// Returns the span that submitted the execution, if it was given.
    pub fn trace_context(&self) -> Option<&leasehold_core::trace::TraceContext> {
        self.lease.trace.as_deref()
    }

    /// Returns the lease's fence, for writes to systems that check it.
    pub fn fence(&self) -> LeaseFence {
        self.lease.claimed.fence()
    }

    /// Returns the lease as an opaque [`Handle`], for the engine operations that take one.
    pub fn handle(&self) -> Handle {
        self.host.handle(&self.lease.claimed)
    }

    /// The engine.
    pub fn engine(&self) -> &H {
        &self.host
    }

    /// Returns the lease's expiry, as of the last renewal.
    pub fn lease_expires_at(&self) -> TimestampMs {
        self.lease.expires_at()
    }

    /// Returns true if the lease is known to be lost.
    pub fn is_lease_lost(&self) -> bool {
        let is_lost = self.lease.is_lost();
        if is_lost {
            // A handler that knows of the loss may return early, as if its token were cancelled.
            self.lease.is_token_shared.store(true, Ordering::Release);
        }
        is_lost
    }

    /// Returns the engine's time, by which delays and deadlines are measured.
    pub fn now(&self) -> TimestampMs {
        self.host.now()
    }

    /// Stores the handler's progress. `None` leaves that value unchanged. Retries during an outage.
    ///
    /// # Errors
    ///
    /// `invalid_input` for a percentage over 100. It also fails if the lease is lost or the store is full.
    pub async fn progress(&self, percent: Option<u8>, message: Option<String>) -> EngineResult<ProgressUpdated> {
        let handle = self.handle();
        self.repeat(|| self.host.engine().progress(&handle, percent, message.clone()).map(unless_full)).await?
    }

    /// Appends frames to the attempt's stream, durably and exactly once. Retries during an outage.
    ///
    /// # Errors
    ///
    /// The errors of [`AppendFrame`]. A full store is not retried, so that the handler can still finish.
    pub async fn append_frames(&self, frames: Vec<Frame>) -> EngineResult<AppendFrameOutcome> {
        let mut sequence = self.lease.appends.lock().await;
        *sequence += 1;
        let mut args = AppendFrame::new(self.execution_id(), self.fence(), frames);
        args.sequence = Some(*sequence);
        self.repeat(|| self.host.engine().append_frame(args.clone()).map(unless_full)).await?
    }

    /// Suspends the execution. Retries during an outage.
    ///
    /// After [`SuspendOutcome::Suspended`], the lease is released and the token is cancelled. Call [`Self::leave`]
    /// next: anything that the handler returns is ignored. After [`SuspendOutcome::AlreadySatisfied`], the handler
    /// keeps its lease and continues.
    ///
    /// # Errors
    ///
    /// [`SuspendError`]. The execution is then not suspended, unless the fleet stopped while the outcome was unknown.
    pub async fn suspend(&self, args: SuspendArgs) -> Result<SuspendOutcome, SuspendError> {
        self.suspend_as(args, false).await
    }

    /// Like [`Self::suspend`], for an idempotency key and new waitpoint ids that were generated for this call.
    ///
    /// # Errors
    ///
    /// As [`Self::suspend`].
    pub async fn suspend_anew(&self, args: SuspendArgs) -> Result<SuspendOutcome, SuspendError> {
        self.suspend_as(args, true).await
    }

    async fn suspend_as(&self, args: SuspendArgs, mut has_new_ids: bool) -> Result<SuspendOutcome, SuspendError> {
        let asking = self.lease.pausing.begin(&args)?;

        let send = || {
            // The ids are new only on the first try, which may store them even if it returns an error.
            let has_new_ids = std::mem::take(&mut has_new_ids);
            let args = args.clone();
            async move {
                if has_new_ids {
                    self.host.suspend_anew(&self.lease.claimed, args).await
                } else {
                    self.host.engine().suspend(&self.handle(), args).await
                }
            }
        };
        let outcome = self.repeat_until(Until::Refused, send).await;

        if matches!(outcome, Ok(SuspendOutcome::Suspended { .. })) {
            asking.suspended();
            self.lease.lose();
        } else {
            asking.kept();
        }
        outcome.map_err(SuspendError::Refused)
    }

    /// Ends the run immediately. The handler's future is dropped, so this call never returns.
    ///
    /// Unless the execution is suspended, it is requeued and its handler runs again from the beginning.
    pub async fn leave(&self) -> Infallible {
        self.lease.pausing.leave().await
    }
}

/// Counts a call to the engine as in flight until this guard is dropped. The time in such calls is left out when
/// the fleet judges whether a handler has overrun its timeout.
pub(crate) struct Calling<'a> {
    pool: &'a Pool,
    lease: &'a Lease,
}

impl<'a> Calling<'a> {
    pub fn begin(pool: &'a Pool, lease: &'a Lease) -> Self {
        lease.timing.lock().begin_call(pool.host.steady_now());
        Self { pool, lease }
    }
}

impl Drop for Calling<'_> {
    fn drop(&mut self) {
        self.lease.timing.lock().end_call(self.pool.host.steady_now());
    }
}

/// Moves a "store full" error into the inner result, so that the retry loop returns it instead of retrying.
pub(crate) fn unless_full<T>(answer: EngineResult<T>) -> EngineResult<EngineResult<T>> {
    match answer {
        Err(full @ EngineError::ResourceExhausted { pool: "store", .. }) => Ok(Err(full)),
        other => other.map(Ok),
    }
}

impl<H: ?Sized> std::fmt::Debug for HandlerContext<H> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HandlerContext").field("lease", &self.lease.claimed).finish_non_exhaustive()
    }
}
