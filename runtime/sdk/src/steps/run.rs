//! Runs the body of a step until it has a result or a final error.

use super::child::Child;
use super::failed::StepFailed;
use super::handle::{Steps, encode};
use super::journal::{Record, Stored};
use super::name::{Step, StepName};
use super::site::{BODY, Blocked, Shared, Site};
use super::state::{Need, Stop, error_entry};
use crate::worker::{HandlerError, IntoOutcome, category};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use leasehold_core::backoff::{delay_ms, should_retry};
use leasehold_core::policy::{Backoff, RetryPolicy};
use leasehold_core::steps::{EntryKind, NewEntry};
use leasehold_fleet::{HandlerOutcome, panic_message};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::task::{Context, Poll};
use tracing::Instrument;

/// The remedy for a stored result that does not decode.
pub(super) const RENAME: &str = "give the changed step a new name, or keep its type readable";

type Body<'a, T> = Box<dyn FnMut(Step) -> BoxFuture<'a, Result<T, HandlerError>> + Send + 'a>;

type Undo<'a, T> = Box<dyn FnOnce(&T) -> Child + Send + 'a>;

/// A step with a body; see [`Steps::run`]. Set its options, and then await it.
#[must_use = "a step does nothing until it is awaited"]
pub struct Run<'a, T> {
    call: Option<(Site, Body<'a, T>)>,
    policy: RetryPolicy,
    undo: Option<Undo<'a, T>>,
    running: BoxFuture<'a, Result<T, StepFailed>>,
}

impl Steps {
    /// Returns the stored outcome of this name. Without one, calls `body` and returns once its result is durable.
    ///
    /// The value is stored as JSON, and every run gets the decoded form. A body runs at least once:
    /// pass [`Step::key`] to outside services.
    ///
    /// A failed try is repeated by [`RetryPolicy::default`], and uses none of the execution's retries.
    /// A permanent error, the last error and a value that cannot be stored are a [`StepFailed`].
    #[track_caller]
    pub fn run<'a, T, E, Fut>(&self, name: impl Into<StepName>, body: impl FnMut(Step) -> Fut + Send + 'a) -> Run<'a, T>
    where
        Fut: Future<Output = Result<T, E>> + Send + 'a,
        T: Serialize + DeserializeOwned + Send + 'a,
        E: Into<HandlerError> + 'a,
    {
        Run::new(self.site(name.into()), body)
    }
}

impl<'a, T> Run<'a, T> {
    pub(super) fn new<E, Fut>(site: Site, mut body: impl FnMut(Step) -> Fut + Send + 'a) -> Self
    where
        Fut: Future<Output = Result<T, E>> + Send + 'a,
        T: Send + 'a,
        E: Into<HandlerError> + 'a,
    {
        let body: Body<'a, T> = Box::new(move |step| body(step).map(|tried| tried.map_err(Into::into)).boxed());
        let running = std::future::pending().boxed();
        Self { call: Some((site, body)), policy: RetryPolicy::default(), undo: None, running }
    }

    /// Sets the number of tries after the first. The default is 3.
    pub const fn retries(mut self, retries: u32) -> Self {
        self.policy.max_retries = retries;
        self
    }

    /// Sets the pauses between tries. By default they double from a second to a minute.
    pub const fn backoff(mut self, backoff: Backoff) -> Self {
        self.policy.backoff = backoff;
        self
    }

    /// Sets the retries, the backoff and the categories that are retried.
    pub fn retry_policy(mut self, policy: RetryPolicy) -> Self {
        self.policy = policy;
        self
    }

    /// Names the child that reverses this step if the execution ends without success.
    ///
    /// It is stored with the result, so the engine starts it without this handler. It has at most 64 KiB.
    pub fn undo(mut self, undo: impl FnOnce(&T) -> Child + Send + 'a) -> Self {
        self.undo = Some(Box::new(undo));
        self
    }
}

impl<'a, T: Serialize + DeserializeOwned + Send + 'a> Future for Run<'a, T> {
    type Output = Result<T, StepFailed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some((site, body)) = self.call.take() {
            self.running = run(site, body, std::mem::take(&mut self.policy), self.undo.take()).boxed();
        }
        self.running.as_mut().poll(cx)
    }
}

impl<T> std::fmt::Debug for Run<'_, T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Run").field("policy", &self.policy).finish_non_exhaustive()
    }
}

async fn run<'a, T: Serialize + DeserializeOwned + Send + 'a>(
    site: Site,
    mut body: Body<'a, T>,
    policy: RetryPolicy,
    mut undo: Option<Undo<'a, T>>,
) -> Result<T, StepFailed> {
    let mut queued = None;
    loop {
        let step = match site.next_try(queued).await? {
            Next::Return(value) => return site.decode(value, RENAME).await,
            Next::Try(step) => step,
        };
        let tried = async {
            let value = body(step.clone()).await?;
            let mut entry = result_entry(&step, &value)?;
            entry.undo = undo.take().map(|undo| undo(&value).into_request()).transpose().map_err(unstorable)?;
            Ok(entry)
        };
        queued = Some(site.attempt(&step, &policy, tried.boxed()).await?);
    }
}

/// Returns the `result` of a value.
pub(super) fn result_entry<T: Serialize + DeserializeOwned>(step: &Step, value: &T) -> Result<NewEntry, HandlerError> {
    Ok(NewEntry::named(EntryKind::Result, step.name()).with_value(storable(value)?))
}

/// Encodes a value. Every run must be able to read it.
pub(super) fn storable<T: Serialize + DeserializeOwned>(value: &T) -> Result<Bytes, HandlerError> {
    let json = encode(value).map_err(unstorable)?;
    match serde_json::from_slice::<T>(&json) {
        Ok(_) => Ok(json),
        Err(error) => Err(unstorable(format!("the value cannot be read back from its JSON: {error}"))),
    }
}

fn unstorable(reason: String) -> HandlerError {
    HandlerError::permanent(reason).with_category(category::STEP_REFUSED)
}

pub(super) enum Next {
    Return(Option<Bytes>),
    Try(Step),
}

/// An entry that a try has queued.
#[derive(Clone, Copy)]
pub(super) struct Queued {
    /// The `seq` of the step's entry before it.
    after: Option<u64>,
    is_backoff: bool,
}

/// Counts a body as running until it is dropped.
pub(super) struct Running<'a>(&'a Shared, u64);

impl<'a> Running<'a> {
    pub fn begin(run: &'a Shared) -> Self {
        Self(run, run.state().begin_body())
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.state().end_body(self.1);
    }
}

impl Site {
    /// Waits until the step has an outcome, or its next try is due.
    pub async fn next_try(&self, queued: Option<Queued>) -> Result<Next, StepFailed> {
        let (name, task) = (&self.name, &self.run.task);
        let backoff = || Blocked::Need(Need::One((EntryKind::Error, name.clone())));
        self.until(|state| {
            let record = state.journal.record(name);
            if let Some(queued) = queued.filter(|queued| queued.after == record.map(|record| record.seq)) {
                // A backoff is a wait at once, so that its entry and the park share a write.
                return Err(if queued.is_backoff { backoff() } else { Blocked::Need(Need::Write(name.clone())) });
            }
            let retry_count = match record {
                None => 0,
                Some(Record { stored: Stored::Result { value, of: None }, .. }) => {
                    return Ok(Next::Return(value.clone()));
                }
                Some(Record { stored: Stored::Backoff(timer), errors, .. }) => {
                    timer.ended_by.map(|_| *errors).ok_or_else(backoff)?
                }
                Some(other) => return Err(Blocked::other(name, &other.stored)),
            };
            let (execution_id, generation) = (task.claimed.execution_id, state.journal.generation(name));
            Ok(Next::Try(Step {
                execution_id,
                created_at: task.created_at,
                name: name.clone(),
                generation,
                retry_count,
            }))
        })
        .await
    }

    /// Runs one try, and queues its `result` or its `error`.
    pub async fn attempt(
        &self,
        step: &Step,
        policy: &RetryPolicy,
        body: BoxFuture<'_, Result<NewEntry, HandlerError>>,
    ) -> Result<Queued, StepFailed> {
        let (context, host) = (&self.run.context, self.run.context.engine());
        if context.token().is_cancelled() {
            return self.end(Stop::Leave).await;
        }
        let (running, begun) = (Running::begin(&self.run), host.clock().monotonic());
        let body = BODY.scope(Some(running.1), AssertUnwindSafe(body).catch_unwind());
        let tried = body.instrument(tracing::info_span!("step", name = step.name())).await.unwrap_or_else(|panic| {
            Err(HandlerError::transient(panic_message(&*panic)).with_category(category::HANDLER_PANIC))
        });
        // The error of a body that was cancelled or misused must not use up a retry.
        let counts = !context.token().is_cancelled() && !matches!(self.run.state().stop, Some(Stop::Misuse(_)));
        let entry = match tried.map_err(IntoOutcome::into_outcome) {
            Ok(entry) => Ok(entry),
            Err(HandlerOutcome::Fail { reason, category, class }) if counts => {
                let mut entry = error_entry(Some(step.name()), &reason, &category);
                if should_retry(Some(policy), step.retry_count, Some(class), &category) {
                    entry.sleep_ms = Some(delay_ms(&policy.backoff, step.retry_count, host.entropy().unit()));
                }
                Ok(entry)
            }
            Err(HandlerOutcome::Fail { .. }) => Err(Stop::Leave),
            // A spent budget delays the whole execution.
            Err(delay) => Err(Stop::Report(delay)),
        };
        drop(running);
        let mut entry = match entry {
            Ok(entry) => entry,
            Err(stop) => return self.end(stop).await,
        };
        entry.took_ms = u64::try_from(host.clock().monotonic().saturating_sub(begun).as_millis()).ok();
        let (mut state, is_backoff) = (self.run.state(), entry.sleep_ms.is_some());
        state.queue.push_back(entry);
        Ok(Queued { after: state.journal.record(&self.name).map(|record| record.seq), is_backoff })
    }
}
