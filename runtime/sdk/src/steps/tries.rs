//! Runs the body of a step until it has a result or a final error.
//!
//! Each round asks the journal what to do ([`Site::next_try`]), and then runs [one try](super::one_try). A try only
//! queues its entry. The handler gets the outcome from the journal, so the first run sees the same as all later runs.
//!
//! A [`Site`] is one call of a step in the handler. Before a step returns or starts its body, it normally waits for its
//! [turn](super::order), which keeps the order of parallel steps the same on every run.

use super::api::{Steps, encode};
use super::bodies::BodyKind;
use super::child::Child;
use super::failed::StepFailed;
use super::journal::{Journal, Record, Stored};
use super::keys::Step;
use super::names::StepName;
use super::one_try::Queued;
use super::options::{FAIL_ON_PURPOSE, OnBug, OnError, StepDefaults};
use super::order::{OutcomePosition, TurnKind};
use super::site::{Blocked, Site};
use super::state::{RunState, Stop};
use super::waiters::Need;
use crate::codec::Codec;
use crate::worker::HandlerError;
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use leasehold_core::policy::{Backoff, RetryPolicy};
use leasehold_core::steps::{EntryKind, NewEntry};
use leasehold_fleet::panic_message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// The remedy for a stored result that does not decode.
pub(super) const RENAME: &str = "give the changed step a new name, or keep its type compatible";

type Body<'a, T> = Box<dyn FnMut(Step) -> BoxFuture<'a, Result<T, HandlerError>> + Send + 'a>;

type Undo<'a, T> = Box<dyn FnOnce(&T) -> Child + Send + 'a>;

/// The options of a step that do not depend on its type.
#[derive(Debug, Default)]
struct RunOptions {
    tries: StepDefaults,
    kind: BodyKind,
    /// The full names of the steps that it reverses.
    undoes: Vec<String>,
}

/// A step with a body; see [`Steps::run`]. Set its options, and then await it.
///
/// Once a step is stored, later runs ignore its arguments. Parallel steps are stored in batches. During a backoff of 5
/// s or more, the workflow parks.
///
/// A server outage, a full store, a revoked API key and a shutdown neither fail a step nor use a retry. A result or
/// an undo that cannot be stored [parks](super#misuse) the execution.
#[must_use = "a step does nothing until it is awaited"]
pub struct Run<'a, T> {
    /// Taken by the first poll, which creates `running`.
    call: Option<(Site, Body<'a, T>)>,
    /// The scopes of its name.
    scope: String,
    options: RunOptions,
    undo: Option<Undo<'a, T>>,
    /// The future of the step. Until the first poll it is a placeholder that never ends.
    running: BoxFuture<'a, Result<T, StepFailed>>,
}

impl Steps {
    /// Returns the stored outcome of this name. Without one, calls `body` and returns once its result is durable.
    ///
    /// The value is stored as JSON, and every run gets the decoded form. A body runs at least once:
    /// pass [`Step::idempotency_key`] to outside services.
    ///
    /// A failed try is repeated by the [`StepDefaults`], and uses none of the execution's retries.
    /// A permanent error and the last error are a [`StepFailed`].
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # use std::time::Duration;
    /// # async fn charge(_cents: u64, key: String) -> anyhow::Result<String> { Ok(key) }
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// const REFUND: TaskDef<String> = TaskDef::new("refund");
    ///
    /// let receipt = steps
    ///     .run("charge", |step| charge(4900, step.idempotency_key()))
    ///     .retries(10)
    ///     .timeout(Duration::from_secs(30))
    ///     .undo(|receipt| REFUND.child(receipt))
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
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

    /// Marks the body as *shielded*: it may finish after a cancellation or a timeout, so that its result is stored.
    pub(super) const fn shielded(mut self) -> Self {
        self.options.kind = BodyKind::Shielded;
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
    ///
    /// A timeout uses a retry. The side effect may still happen, so before a fallback, void that effect in a step that
    /// uses the same idempotency key.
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
    ///
    /// An `Ok` result is stored even after a cancellation, so that the step can be undone. A body that stops early must
    /// therefore return an error. After a timeout, the body gets `cancel_grace` to finish before the try fails, so the
    /// task's timeout must leave room for both. No other step returns while the body runs, and dropping the future
    /// meanwhile is [misuse](super#misuse).
    ///
    /// An undo does not inherit budgets. It inherits the lane, unless its task sets one.
    pub fn undo(mut self, undo: impl FnOnce(&T) -> Child + Send + 'a) -> Self {
        self.undo = Some(Box::new(undo));
        self.shielded()
    }

    /// States that this body reverses an earlier step of the same scope. That step's undo is dropped in the commit of
    /// this result, so a later failure does not reverse it twice.
    ///
    /// It is [misuse](super#misuse) beside [`Self::undo`], or if this run has no result of that step.
    ///
    /// Once this step has been tried, a step that failed after the reversed step stays failed, also in a parallel
    /// branch. To retry only such a branch, replay `--from` its failed step.
    ///
    /// ```
    /// # use leasehold_sdk::Steps;
    /// # async fn refund(_: &str, _: String) -> anyhow::Result<()> { Ok(()) }
    /// # async fn example(steps: Steps, receipt: &str) -> anyhow::Result<()> {
    /// steps.run("refund", |step| refund(receipt, step.idempotency_key())).undoes("charge").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn undoes(mut self, step: impl Into<StepName>) -> Self {
        self.options.undoes.push(format!("{}{}", self.scope, step.into().0));
        self.shielded()
    }
}

impl<'a, T: Serialize + DeserializeOwned + Send + 'a> Future for Run<'a, T> {
    type Output = Result<T, StepFailed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some((site, body)) = self.call.take() {
            // The fast path returns a result that an earlier run has stored. A value that does not decode takes the
            // slow path below, which reports the misuse.
            if let Some(Ok(value)) = site.result_without_turn().map(|json| serde_json::from_slice(&json)) {
                return Poll::Ready(Ok(value));
            }

            let options = std::mem::take(&mut self.options);
            let undo = self.undo.take();
            self.running = async move {
                // If the handler drops this future before `end`, the guard notes that the step was abandoned.
                let guard = site.awaiting().await?;
                let outcome = run(&site, body, &options, undo).await;
                guard.end(outcome)
            }
            .boxed();
        }
        self.running.as_mut().poll(cx)
    }
}

impl<T> std::fmt::Debug for Run<'_, T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Run").field("options", &self.options).finish_non_exhaustive()
    }
}

/// Tries the body until the journal has the outcome of the step, and returns that outcome.
async fn run<'a, T: Serialize + DeserializeOwned + Send + 'a>(
    site: &Site,
    mut body: Body<'a, T>,
    options: &RunOptions,
    mut undo: Option<Undo<'a, T>>,
) -> Result<T, StepFailed> {
    let RunOptions { tries, kind, undoes } = options;
    if !undoes.is_empty() {
        // A step that failed between a reversed step and this one may rely on the reversed work. Note the reversal, so
        // that such a step is not run again.
        site.run.state().fallbacks.note_reversal(&site.name, undoes);
    }

    // Describes the entry that this run's last try has queued. It is `None` until the body has run.
    let mut queued = None;
    loop {
        let step = match site.next_try(queued, *kind).await? {
            Next::Return(value) => {
                // The body has run in this run, so a test may want the handler to start again now.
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

        // One try: call the body, and build the journal entry for its result and its undo.
        let tried = async {
            let value = body(step.clone()).await?;
            let codec = &site.run.context.codec;
            let mut entry = result_entry(&step, &value, codec).map_err(|reason| site.unstored(&reason))?;
            if let Some(undo) = undo.take() {
                let child = std::panic::catch_unwind(AssertUnwindSafe(|| undo(&value)))
                    .map_err(|panic| format!("its undo function panicked: {}", panic_message(&*panic)));
                let request = child.and_then(|child| child.into_request(codec));
                entry.undo = Some(request.map_err(|reason| site.unstored(&reason))?);
            }
            entry.names = (!undoes.is_empty()).then(|| undoes.clone());
            Ok(entry)
        };
        // The box keeps the future of a stored step small.
        queued = Some(Box::pin(site.try_once(&step, tries.or(&site.run.defaults), *kind, tried.boxed())).await?);
    }
}

/// Returns the `result` of a value.
pub(super) fn result_entry<T: Serialize + DeserializeOwned>(
    step: &Step,
    value: &T,
    codec: &Codec,
) -> Result<NewEntry, String> {
    Ok(NewEntry::named(EntryKind::Result, step.name()).with_value(storable(value, codec)?))
}

/// Encodes a value. Every run must be able to read it.
pub(super) fn storable<T: Serialize + DeserializeOwned>(value: &T, codec: &Codec) -> Result<Bytes, String> {
    let json = encode(value, codec)?;
    match crate::decoding::decode::<T>(&json) {
        Ok(_) => Ok(json),
        Err(error) => Err(format!("the value cannot be read back from its JSON: {error}")),
    }
}

/// The next thing to do for a step with a body.
pub(super) enum Next {
    /// Return this stored result.
    Return(Option<Bytes>),
    /// Run the body.
    Try(Step),
}

impl Site {
    /// Parks the execution, because the body's result cannot be stored. The error that it returns is not stored.
    pub fn unstored(&self, reason: &str) -> HandlerError {
        self.run.state().stop_unstored(&self.name, reason);
        HandlerError::permanent(reason)
    }

    /// Starts the step, and returns its stored result at once if that is a [sequential result](super::order).
    ///
    /// Every run passes all earlier steps again, so this shortcut matters for a long workflow.
    fn result_without_turn(&self) -> Option<Bytes> {
        let mut state = self.run.state();
        state.note_start(&self.name);
        let may_skip_turn = state.order.may_skip_turn(state.journal.sequential_results) && !self.run.has_given_up;
        if !may_skip_turn || !matches!(self.enter(&mut state), Poll::Ready(Ok(()))) {
            return None;
        }

        let Stored::Result { value, of: None } = state.journal.stored(&self.name)? else { return None };
        value.clone().inspect(|_| state.order.count_result())
    }

    /// Counts a result that has had its turn, and tells later runs if they can take it without one.
    fn count_result(&self) {
        let mut state = self.run.state();
        state.order.count_result();
        if let Some(count) = state.order.sequential_results() {
            state.journal.sequential_results = count;
        }
    }

    /// Stops the run as a misuse unless each step in `undoes` has a result. The body would otherwise reverse work
    /// that was never done. It is also a misuse if this step has an undo of its own.
    async fn check_undoes(&self, undoes: &[String], has_undo: bool) -> Result<(), StepFailed> {
        self.until(|state| {
            if has_undo {
                return Err(Blocked::Misuse("a step cannot have both undo and undoes; use only one".to_owned()));
            }

            let is_done = |name: &str| {
                let stored = state.journal.stored(name);
                state.names.contains(name)
                    && matches!(stored, Some(Stored::Result { .. } | Stored::Child { end: Some((_, Ok(_))), .. }))
            };
            let Some(name) = undoes.iter().find(|name| !is_done(name)) else { return Ok(()) };
            Err(Blocked::Misuse(format!("it undoes {name:?}, which has no result in this run; await that step first")))
        })
        .await
    }

    /// Waits until the step may return its outcome or start its next try. `queued` comes from this run's last try.
    pub async fn next_try(&self, queued: Option<Queued>, kind: BodyKind) -> Result<Next, StepFailed> {
        let name = &self.name;
        let mut place = OutcomePosition::START;
        let backoff = || Blocked::Need(Need::One((EntryKind::Error, name.clone())));
        // Wait out a short backoff in this run instead of parking.
        let _holding = queued.and_then(|queued| self.run.wait_out(queued.backoff?, queued.took));

        let next = self.until(|state| {
            let record = state.journal.record(name);
            if let Some(queued) = queued.filter(|queued| queued.after == record.map(|record| record.seq)) {
                // The last try's entry is not stored yet. A backoff already counts as a wait, so that its entry and
                // the park can share a write.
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
                    // Wait until the backoff is over. Each stored error has used one try.
                    timer.ended_by.map(|_| *errors).ok_or_else(backoff)?
                }
                Some(Record { stored: Stored::Failed(failure), .. }) if self.must_park(state) => {
                    let reason = format!("step {name:?} needs a code fix: {}; {FAIL_ON_PURPOSE}", failure.reason);
                    state.stop(Stop::StepBug { reason, failed: Vec::new() });
                    return Err(Blocked::Need(Need::Write(name.clone())));
                }
                Some(Record { stored: Stored::Failed(failure), seq, errors }) => {
                    place = OutcomePosition::of(*seq);
                    let failed = StepFailed::new(name, &failure.reason, &failure.category);
                    return Err(Blocked::Failed(Box::new(StepFailed { tries: *errors, ..failed })));
                }
                Some(other) => return Err(Blocked::other(name, &other.stored)),
            };

            // Another try is due. After a cancellation, the engine waits for a running body only if the execution has a
            // journal, so make sure of that before a body whose result must be stored.
            if kind == BodyKind::Shielded {
                state.writes.require_journal();
            }

            // If this step follows a failed or dropped one, record that it has started. See `fallbacks.rs`.
            state.fallbacks.mark(&state.journal, &mut state.writes);
            // A park for a bug has discarded the step's stored errors. `Step::retry_count` still includes those tries.
            let earlier_tries = state.journal.bugs.tries_before_park(name).unwrap_or(0);
            Ok(Next::Try(self.step(&state.journal, earlier_tries + retry_count)))
        });

        let next = next.await;
        if kind == BodyKind::Shielded && matches!(next, Ok(Next::Try(_))) {
            return self.turn(OutcomePosition::START, TurnKind::ShieldedStart).await.and(next);
        }
        self.deliver(place, next).await
    }

    /// Returns true if the step's final error is a bug that parks the execution.
    fn must_park(&self, state: &RunState) -> bool {
        self.run.on_bug == OnBug::Park
            && state.journal.bugs.contains(&self.name)
            && state.uncatchable_bugs().contains(&*self.name)
    }

    /// Describes a try of this step to its body.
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
}
