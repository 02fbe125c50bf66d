//! Runs the body of a step until it has a result or a final error.

use super::child::Child;
use super::failed::StepFailed;
use super::handle::{Steps, encode};
use super::journal::bugs::BUG_PREFIX;
use super::journal::{Journal, Record, Stored};
use super::name::{Step, StepName};
use super::options::{OnBug, OnError, StepDefaults};
use super::order::OutcomePosition;
use super::retry_mark::Try;
use super::site::{Blocked, Site};
use super::state::{Need, Stop, error_entry};
use crate::codec::Codec;
use crate::worker::{HandlerError, IntoOutcome, category};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use leasehold_core::backoff::{FailureClass, delay_ms, should_retry};
use leasehold_core::policy::{Backoff, RetryPolicy};
use leasehold_core::steps::{EntryKind, NewEntry};
use leasehold_fleet::{HandlerOutcome, panic_message};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tracing::Instrument;

/// The remedy for a stored result that does not decode.
pub(super) const RENAME: &str = "give the changed step a new name, or keep its type compatible";

/// A timeout from this length on means none. Adding it to a time could overflow.
const ENDLESS: Duration = Duration::from_hours(100 * 365 * 24);

type Body<'a, T> = Box<dyn FnMut(Step) -> BoxFuture<'a, Result<T, HandlerError>> + Send + 'a>;

type Undo<'a, T> = Box<dyn FnOnce(&T) -> Child + Send + 'a>;

/// The options of a step that do not depend on its type.
#[derive(Debug, Default)]
struct RunOptions {
    tries: StepDefaults,
    /// True for a body that has an undo or a transaction, or that reverses a step.
    is_shielded: bool,
    /// The full names of the steps that it reverses.
    undoes: Vec<String>,
}

/// A step with a body; see [`Steps::run`]. Set its options, and then await it.
#[must_use = "a step does nothing until it is awaited"]
pub struct Run<'a, T> {
    call: Option<(Site, Body<'a, T>)>,
    /// The scopes of its name.
    scope: String,
    options: RunOptions,
    undo: Option<Undo<'a, T>>,
    running: BoxFuture<'a, Result<T, StepFailed>>,
}

impl Steps {
    /// Returns the stored outcome of this name. Without one, calls `body` and returns once its result is durable.
    ///
    /// The value is stored as JSON, and every run gets the decoded form. A body runs at least once:
    /// pass [`Step::idempotency_key`] to outside services.
    ///
    /// A failed try is repeated by the [`StepDefaults`], and uses none of the execution's retries.
    /// A permanent error, the last error and a value that cannot be stored are a [`StepFailed`].
    #[track_caller]
    pub fn run<'a, T, E, Fut>(&self, name: impl Into<StepName>, body: impl FnMut(Step) -> Fut + Send + 'a) -> Run<'a, T>
    where
        Fut: Future<Output = Result<T, E>> + Send + 'a,
        T: Serialize + DeserializeOwned + Send + 'a,
        E: Into<HandlerError> + 'a,
    {
        Run::new(self, self.site(name.into()), body)
    }
}

impl<'a, T> Run<'a, T> {
    pub(super) fn new<E, Fut>(steps: &Steps, site: Site, mut body: impl FnMut(Step) -> Fut + Send + 'a) -> Self
    where
        Fut: Future<Output = Result<T, E>> + Send + 'a,
        T: Send + 'a,
        E: Into<HandlerError> + 'a,
    {
        let body: Body<'a, T> = Box::new(move |step| body(step).map(|tried| tried.map_err(Into::into)).boxed());
        let running = std::future::pending().boxed();
        Self {
            call: Some((site, body)),
            scope: steps.prefix.clone(),
            options: RunOptions::default(),
            undo: None,
            running,
        }
    }

    /// Lets its body end after a cancel or a timeout, so that its result is stored.
    pub(super) const fn shielded(mut self) -> Self {
        self.options.is_shielded = true;
        self
    }

    /// Sets the number of tries after the first. The default is 3.
    pub const fn retries(mut self, retries: u32) -> Self {
        self.options.tries.retries = Some(retries);
        self
    }

    /// Sets the pauses between tries. By default they double from a second to a minute.
    pub const fn backoff(mut self, backoff: Backoff) -> Self {
        self.options.tries.backoff = Some(backoff);
        self
    }

    /// Sets the retries, the backoff and the categories that are retried.
    pub fn retry_policy(mut self, policy: RetryPolicy) -> Self {
        self.options.tries = self.options.tries.retry_policy(policy);
        self
    }

    /// Limits the time of each try. A try that exceeds it is dropped, and fails with the category `step_timeout`.
    ///
    /// A body with an undo or a transaction also gets the worker's `cancel_grace`. Its result in that time counts.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.options.tries.timeout = Some(timeout);
        self
    }

    /// Decides what an error of the body means, such as a delay for the category of HTTP 429.
    ///
    /// Timeouts and panics do not reach it. Set it for many steps in the [`StepDefaults`].
    pub const fn on_error(mut self, react: fn(&HandlerError) -> OnError) -> Self {
        self.options.tries.on_error = Some(react);
        self
    }

    /// Names the child that reverses this step if the execution ends without success.
    ///
    /// It is stored with the result, so the engine starts it without this handler. It has at most 64 KiB.
    pub fn undo(mut self, undo: impl FnOnce(&T) -> Child + Send + 'a) -> Self {
        self.undo = Some(Box::new(undo));
        self.shielded()
    }

    /// States that this body reverses an earlier step of the same scope. That step's undo is dropped in the commit of
    /// this result, so a later failure does not reverse it twice.
    ///
    /// It is [misuse](super#misuse) beside [`Self::undo`], or if this run has no result of that step.
    pub fn undoes(mut self, step: impl Into<StepName>) -> Self {
        self.options.undoes.push(format!("{}{}", self.scope, step.into().0));
        self.shielded()
    }
}

impl<'a, T: Serialize + DeserializeOwned + Send + 'a> Future for Run<'a, T> {
    type Output = Result<T, StepFailed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some((site, body)) = self.call.take() {
            if let Some(Ok(value)) = site.straight_result().map(|json| serde_json::from_slice(&json)) {
                return Poll::Ready(Ok(value));
            }
            let (options, undo) = (std::mem::take(&mut self.options), self.undo.take());
            self.running = async move { site.awaiting().await?.end(run(&site, body, &options, undo).await) }.boxed();
        }
        self.running.as_mut().poll(cx)
    }
}

impl<T> std::fmt::Debug for Run<'_, T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Run").field("options", &self.options).finish_non_exhaustive()
    }
}

async fn run<'a, T: Serialize + DeserializeOwned + Send + 'a>(
    site: &Site,
    mut body: Body<'a, T>,
    options: &RunOptions,
    mut undo: Option<Undo<'a, T>>,
) -> Result<T, StepFailed> {
    let RunOptions { tries, is_shielded, undoes } = options;
    let mut queued = None;
    loop {
        let step = match site.next_try(queued, *is_shielded).await? {
            Next::Return(value) => {
                if queued.is_some() {
                    site.rerun_if_enabled().await?;
                }
                site.count_result();
                return site.decode(value, RENAME).await;
            }
            Next::Try(step) => step,
        };
        if !undoes.is_empty() {
            Box::pin(site.check_undoes(undoes, undo.is_some())).await?;
        }
        let tried = async {
            let value = body(step.clone()).await?;
            let codec = &site.run.context.codec;
            let mut entry = result_entry(&step, &value, codec)?;
            entry.undo = undo.take().map(|undo| undo(&value).into_request(codec)).transpose().map_err(unstorable)?;
            entry.names = (!undoes.is_empty()).then(|| undoes.clone());
            Ok(entry)
        };
        // The box keeps the future of a stored step small.
        queued = Some(Box::pin(site.attempt(&step, tries.or(&site.run.defaults), *is_shielded, tried.boxed())).await?);
    }
}

/// Returns the `result` of a value.
pub(super) fn result_entry<T: Serialize + DeserializeOwned>(
    step: &Step,
    value: &T,
    codec: &Codec,
) -> Result<NewEntry, HandlerError> {
    Ok(NewEntry::named(EntryKind::Result, step.name()).with_value(storable(value, codec)?))
}

/// Encodes a value. Every run must be able to read it.
pub(super) fn storable<T: Serialize + DeserializeOwned>(value: &T, codec: &Codec) -> Result<Bytes, HandlerError> {
    let json = encode(value, codec).map_err(unstorable)?;
    match serde_json::from_slice::<T>(&json) {
        Ok(_) => Ok(json),
        Err(error) => Err(unstorable(format!("the value cannot be read back from its JSON: {error}"))),
    }
}

/// Turns the panic of a body into a failed try.
pub(super) fn panicked<T>(panic: Box<dyn std::any::Any + Send>) -> Result<T, HandlerError> {
    Err(HandlerError::panicked(panic_message(&*panic)))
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
    backoff: Option<Duration>,
    took: Duration,
}

/// The error of one try.
struct FailedTry {
    reason: String,
    category: String,
    class: FailureClass,
    /// The least pause before the next try.
    least_ms: u64,
    is_panic: bool,
}

impl Site {
    /// Returns the stored result if an earlier run has shown that it needs no [turn](super::order).
    fn straight_result(&self) -> Option<Bytes> {
        let mut state = self.run.state();
        state.note_start(&self.name);
        let is_known = state.order.results < state.journal.straight_results && !state.order.has_branched;
        if !is_known || self.run.has_given_up || !matches!(self.enter(&mut state), Poll::Ready(Ok(()))) {
            return None;
        }
        let Stored::Result { value, of: None } = state.journal.stored(&self.name)? else { return None };
        value.clone().inspect(|_| state.order.results += 1)
    }

    fn count_result(&self) {
        let mut state = self.run.state();
        state.order.results += 1;
        if !state.order.has_branched {
            state.journal.straight_results = state.order.results;
        }
    }

    /// Ends the run before a body reverses a step whose undo could not be dropped.
    async fn check_undoes(&self, undoes: &[String], has_undo: bool) -> Result<(), StepFailed> {
        let is_served = self.run.context.steps().is_some_and(|steps| steps.version >= Some(3));
        self.until(|state| {
            let is_done = |name: &str| {
                let stored = state.journal.stored(name);
                state.named.contains(name)
                    && matches!(stored, Some(Stored::Result { .. } | Stored::Child { end: Some((_, Ok(_))), .. }))
            };
            let mistake = match undoes.iter().find(|name| !is_done(name)) {
                _ if has_undo => "a step cannot have both undo and undoes; use only one".to_owned(),
                Some(name) => format!("it undoes {name:?}, which has no result in this run; await that step first"),
                None if is_served => return Ok(()),
                None => {
                    "this server does not support undoes; upgrade all nodes, and run `leasehold migrate`".to_owned()
                }
            };
            Err(Blocked::Misuse(mistake))
        })
        .await
    }

    /// Waits for the turn of the step's outcome, or for that of its next try.
    pub async fn next_try(&self, queued: Option<Queued>, is_shielded: bool) -> Result<Next, StepFailed> {
        let (name, mut place) = (&self.name, OutcomePosition::START);
        let backoff = || Blocked::Need(Need::One((EntryKind::Error, name.clone())));
        let _holding = queued.and_then(|queued| self.run.wait_out(queued.backoff?, queued.took));
        let next = self.until(|state| {
            let record = state.journal.record(name);
            if let Some(queued) = queued.filter(|queued| queued.after == record.map(|record| record.seq)) {
                // A backoff is a wait at once, so that its entry and the park share a write.
                return Err(if queued.backoff.is_some() {
                    backoff()
                } else {
                    Blocked::Need(Need::Write(name.clone()))
                });
            }
            let retry_count = match record {
                None => 0,
                Some(Record { stored: Stored::Result { value, of: None }, seq, .. }) => {
                    place = OutcomePosition::of(*seq);
                    return Ok(Next::Return(value.clone()));
                }
                Some(Record { stored: Stored::Backoff(timer), errors, .. }) => {
                    timer.ended_by.map(|_| *errors).ok_or_else(backoff)?
                }
                Some(Record { stored: Stored::Failed(failure), seq, errors }) => {
                    place = OutcomePosition::of(*seq);
                    let failed = StepFailed::new(name, &failure.reason, &failure.category);
                    return Err(Blocked::Failed(Box::new(StepFailed { tries: *errors, ..failed })));
                }
                Some(other) => return Err(Blocked::other(name, &other.stored)),
            };
            // After a cancel the engine waits only for the bodies of an execution that has a journal.
            state.must_write |= is_shielded && state.has_version_2 && !state.has_journal;
            state.mark_fallbacks();
            let earlier_tries = state.journal.bugs.tries_before_park(name).unwrap_or(0);
            Ok(Next::Try(self.step(&state.journal, earlier_tries + retry_count)))
        });
        let next = next.await;
        if is_shielded && matches!(next, Ok(Next::Try(_))) {
            return self.shielded_start().await.and(next);
        }
        self.deliver(place, next).await
    }

    pub fn step(&self, journal: &Journal, retry_count: u32) -> Step {
        let task = &self.run.task;
        Step {
            execution_id: task.claimed.execution_id,
            created_at: task.created_at,
            name: self.name.clone(),
            seed: self.run.key_seed.clone(),
            generation: journal.generation(&self.name),
            retry_count,
        }
    }

    /// Waits until a try has used its time, and returns its error.
    async fn time_out(&self, timeout: Option<Duration>, is_shielded: bool) -> HandlerError {
        let Some(timeout) = timeout.filter(|timeout| *timeout < ENDLESS) else { return std::future::pending().await };
        let grace = if is_shielded { self.run.context.cancel_grace() } else { Duration::ZERO };
        self.run.context.engine().clock().sleep(timeout + grace).await;
        HandlerError::transient(format!("the step timed out after {timeout:?}")).with_category(category::STEP_TIMEOUT)
    }

    /// Returns the `error` of a try: with a backoff while retries are left, and else final or marked as a bug.
    fn failure_entry(&self, step: &Step, policy: &RetryPolicy, failure: &FailedTry) -> NewEntry {
        let FailedTry { reason, category, class, least_ms, is_panic } = failure;
        let allows_retry = |retries_used| should_retry(Some(policy), retries_used, Some(*class), category);
        let earlier_tries = self.run.state().journal.bugs.tries_before_park(&self.name);
        // Code that has fixed a bug gets all retries again.
        let retries_used = step.retry_count.saturating_sub(earlier_tries.unwrap_or(0));

        let is_bug = self.run.on_bug == OnBug::Park && *is_panic && allows_retry(0);
        if is_bug && (earlier_tries.is_some() || !allows_retry(retries_used)) {
            return error_entry(Some(step.name()), &format!("{BUG_PREFIX}{reason}"), category);
        }

        let mut entry = error_entry(Some(step.name()), reason, category);
        if allows_retry(retries_used) {
            let backoff_ms = delay_ms(&policy.backoff, retries_used, self.run.context.engine().entropy().unit());
            entry.sleep_ms = Some(backoff_ms.max(*least_ms));
        }
        entry
    }

    /// Runs one try, and queues its `result` or its `error`.
    pub async fn attempt(
        &self,
        step: &Step,
        options: StepDefaults,
        is_shielded: bool,
        body: BoxFuture<'_, Result<NewEntry, HandlerError>>,
    ) -> Result<Queued, StepFailed> {
        let context = &self.run.context;
        context.leave_after_dropped_wait().await;
        if !context.may_begin_step() {
            return self.end(Stop::Leave).await;
        }
        let begun = self.run.now();
        let span = leasehold_fleet::step_span(step.name());
        let body = match options.on_error {
            Some(react) => body.or_else(move |error| self.react(react, error).map(Err)).boxed(),
            None => body,
        };
        let (observed, body) = Try::observe(self, body);
        let body = super::current::STEP.scope(step.clone(), body);
        let tried = tokio::select! {
            biased;
            tried = self.as_body(is_shielded, AssertUnwindSafe(body).catch_unwind().instrument(span.clone())) => tried,
            error = self.time_out(options.timeout, is_shielded) => Ok(Err(error)),
        };
        let tried = tried.unwrap_or_else(panicked);
        // The error of a body that was cancelled or misused must not use up a retry.
        let counts = !context.token().is_cancelled() && !matches!(self.run.state().stop, Some(Stop::Misuse(_)));
        let least_ms = tried.as_ref().err().map_or(0, HandlerError::retry_after_ms);
        let is_panic = tried.as_ref().is_err_and(HandlerError::is_panic);
        let entry = match tried.map_err(IntoOutcome::into_outcome) {
            // A body that watches the token may have returned with half of its work done.
            // The result of a shielded body still counts, or nothing would undo its effect.
            Ok(_) if !is_shielded && context.may_have_stopped_early() => Err(Stop::Leave),
            Ok(entry) => Ok(entry),
            Err(HandlerOutcome::Fail { reason, category, class }) if counts => {
                leasehold_fleet::mark_failed(&span);
                tracing::warn!(parent: &span, step = step.name(), category, reason, "a try of a step failed");
                let failure = FailedTry { reason, category, class, least_ms, is_panic };
                Ok(self.failure_entry(step, &options.into_policy(), &failure))
            }
            Err(HandlerOutcome::Fail { reason, .. }) => {
                if is_shielded && context.is_lease_lost() {
                    self.warn(&format!(
                        "a step failed after the worker lost its lease, so the failure is not recorded and the \
                         step's undo will not run: {reason}"
                    ));
                }
                Err(Stop::Leave)
            }
            // A spent budget or `on_error` delays the whole execution.
            Err(delay) => {
                Box::pin(observed.retract(self)).await;
                Err(Stop::Report(delay))
            }
        };
        let mut entry = match entry {
            Ok(entry) => entry,
            Err(stop) => return self.end(stop).await,
        };
        let (took, backoff) = (self.run.now().saturating_sub(begun), entry.sleep_ms.map(Duration::from_millis));
        entry.took_ms = u64::try_from(took.as_millis()).ok();
        if backoff.is_some() {
            Box::pin(observed.retract(self)).await;
        }
        let mut state = self.run.state();
        if entry.kind == EntryKind::Error && backoff.is_none() {
            state.final_errors.push(entry);
        } else {
            state.queue.push_back(entry);
        }
        Ok(Queued { after: state.journal.record(&self.name).map(|record| record.seq), backoff, took })
    }
}
