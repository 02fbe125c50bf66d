//! Middleware: functions that wrap each run of a worker's handlers and actor methods.

use super::{Call, IntoOutcome};
use futures::future::{BoxFuture, FutureExt};
use leasehold_fleet::HandlerOutcome;
use std::fmt::{self, Debug, Formatter};
use std::sync::Arc;

type Running = BoxFuture<'static, HandlerOutcome>;

type Layer = Arc<dyn Fn(Call, Next) -> Running + Send + Sync>;

/// The remaining middleware and the handler, for a function that you pass to a worker's `middleware`.
///
/// A middleware can change the call, change the outcome, or return an outcome without running the handler.
/// Read shared values with [`FromCall`](super::FromCall), as in `Data::<Pool>::from_call(&call)`.
///
/// When a workflow starts to wait, its future is dropped along with the middleware's, and both start again afterwards.
/// Put cleanup that must follow every run into a `Drop` guard.
///
/// ```
/// use leasehold_sdk::worker::{Call, HandlerOutcome, Next};
///
/// async fn report_errors(call: Call, next: Next) -> HandlerOutcome {
///     let kind = call.task.execution_kind.clone();
///     let outcome = next.run(call).await;
///     if let HandlerOutcome::Fail { reason, .. } = &outcome {
///         eprintln!("{kind} failed: {reason}");
///     }
///     outcome
/// }
///
/// # fn example(worker: leasehold_sdk::WorkerBuilder) {
/// let worker = worker.middleware(report_errors);
/// # }
/// ```
///
/// The worker reports the outcome that your middleware returns. To reject a task, return
/// `HandlerError::permanent("why").into_outcome()` without calling `next`. An actor's state changes only if both the
/// method and the middleware succeed.
///
/// Middleware sees only a step's final error. Use the step's `on_error` to see every error.
///
/// A worker with middleware does not batch an actor's pure methods. To keep batching, register those methods on a
/// second worker.
pub struct Next(Box<dyn FnOnce(Call) -> Running + Send>);

impl Next {
    pub(crate) fn new(run: impl FnOnce(Call) -> Running + Send + 'static) -> Self {
        Self(Box::new(run))
    }

    /// Runs the remaining middleware and the handler. A panic of the handler unwinds through this call.
    #[must_use = "return this outcome; otherwise a failed task is reported as completed"]
    pub async fn run(self, call: Call) -> HandlerOutcome {
        (self.0)(call).await
    }
}

impl Debug for Next {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Next").finish_non_exhaustive()
    }
}

/// Everything that a worker applies around each run.
#[derive(Clone, Default)]
pub(crate) struct Middleware {
    /// The outermost comes first.
    layers: Vec<Layer>,
    /// True if a test wants handlers to start again after each step, and pure methods to run twice.
    pub reruns: bool,
}

impl Middleware {
    pub fn push<Fut>(&mut self, layer: impl Fn(Call, Next) -> Fut + Send + Sync + 'static)
    where
        Fut: Future<Output = HandlerOutcome> + Send + 'static,
    {
        // `into_outcome` validates the time of a delay.
        self.layers.push(Arc::new(move |call, next| layer(call, next).map(IntoOutcome::into_outcome).boxed()));
    }

    /// Returns true if [`Self::around`] would do nothing.
    pub fn is_empty(&self) -> bool {
        self.layers.is_empty() && !self.reruns
    }

    /// Runs `inner` inside all layers.
    pub fn around(&self, call: Call, inner: Next) -> Running {
        if let Some(run) = call.steps.as_ref().filter(|_| self.reruns) {
            run.enable_rerun();
        }

        let wrap = |next, layer: Layer| Next::new(move |call| layer(call, next));
        let Next(outermost) = self.layers.iter().rev().cloned().fold(inner, wrap);
        outermost(call)
    }
}
