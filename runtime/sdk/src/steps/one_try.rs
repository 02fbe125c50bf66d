//! Runs one try of a body within its time limit, and queues its `result` or its `error`.
//!
//! A try can end in three ways. Usually its outcome is stored, and an `error` carries a backoff while the step has
//! retries left. A spent budget or `on_error` delays the whole execution instead. If the run is being cancelled, the
//! try is discarded. Only a stored error uses one of the step's retries.

use super::bodies::BodyKind;
use super::entries::{error_entry, is_final_error};
use super::failed::StepFailed;
use super::keys::Step;
use super::options::{OnBug, StepDefaults};
use super::retry_mark::TryOutput;
use super::site::Site;
use super::state::Stop;
use crate::worker::{HandlerError, IntoOutcome, category};
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use leasehold_core::backoff::{FailureClass, delay_ms, should_retry};
use leasehold_core::policy::RetryPolicy;
use leasehold_core::steps::{BUG_PREFIX, NewEntry};
use leasehold_fleet::{HandlerOutcome, panic_message};
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tracing::{Instrument, Span};

/// A timeout from this length on means none. Adding it to a time could overflow.
const ENDLESS: Duration = Duration::from_hours(100 * 365 * 24);

/// Describes the entry that a try has queued.
#[derive(Clone, Copy)]
pub(super) struct Queued {
    /// The journal position (`seq`) of the step's previous entry. Once the journal has a later entry of the step, the
    /// queued entry is stored.
    pub after: Option<u64>,
    /// The pause before the next try, if one follows.
    pub backoff: Option<Duration>,
    /// The time for which the body ran.
    pub took: Duration,
}

/// The consequence of a try.
enum Verdict {
    /// The run stores this `result` or `error`.
    Store(Box<NewEntry>),
    /// A spent budget or `on_error` delays the whole execution. The step uses no retry.
    Delay(HandlerOutcome),
    /// The body has a bug, and its policy allows no retry. The execution waits for an operator.
    Halt(String),
    /// The run is ending, so the try does not count.
    Discard,
}

/// The error of one try.
struct FailedTry {
    reason: String,
    category: String,
    class: FailureClass,
    /// The shortest pause before the next try, if the error asks for one.
    least_ms: u64,
    /// True for a panic under `OnBug::Park`.
    is_bug: bool,
}

/// Turns the panic of a body into a failed try.
pub(super) fn panicked<T>(panic: Box<dyn std::any::Any + Send>) -> Result<T, HandlerError> {
    Err(HandlerError::panicked(panic_message(&*panic)))
}

impl Site {
    /// Runs one try, and queues its `result` or its `error`. Never returns if the try ends the run.
    pub async fn try_once(
        &self,
        step: &Step,
        options: StepDefaults,
        kind: BodyKind,
        body: BoxFuture<'_, Result<NewEntry, HandlerError>>,
    ) -> Result<Queued, StepFailed> {
        let context = &self.run.context;
        // If the handler has dropped a `Steps::wait` with several waitpoints while it was notifying them, the execution
        // must still suspend. This call then ends the run instead of starting more work.
        context.leave_after_dropped_wait().await;
        // No new body starts while the run is being cancelled or the worker shuts down.
        if !context.may_begin_step() {
            return self.end(Stop::Leave).await;
        }

        let begun = self.run.now();
        let span = leasehold_fleet::step_span(step.name());
        let body = match options.on_error {
            Some(react) => body.or_else(move |error| self.react(react, error).map(Err)).boxed(),
            None => body,
        };
        // Track the frames that the body writes to the execution's output stream. If another try follows, `withdraw`
        // appends a marker that tells readers to discard them.
        let (output, body) = TryOutput::observe(self, body);
        let body = super::current::STEP.scope(step.clone(), body);
        let shield = self.shield(kind);
        let tried = tokio::select! {
            biased;
            tried = self.as_body(kind, AssertUnwindSafe(body).catch_unwind().instrument(span.clone())) => tried,
            error = self.time_out(options.timeout, kind) => Ok(Err(error)),
        };
        shield.disarm();

        let mut entry = match self.classify(tried.unwrap_or_else(panicked), step, options, kind, &span) {
            Verdict::Store(entry) => *entry,
            Verdict::Discard => {
                if self.run.state().needs_fix() {
                    Box::pin(output.withdraw(self)).await;
                }
                return self.end(Stop::Leave).await;
            }
            Verdict::Halt(reason) => {
                self.run.state().stop_for_operator(reason);
                Box::pin(output.withdraw(self)).await;
                return self.end(Stop::Leave).await;
            }
            Verdict::Delay(delay) => {
                Box::pin(output.withdraw(self)).await;
                return self.end(Stop::Report(delay)).await;
            }
        };
        let took = self.run.now().saturating_sub(begun);
        let backoff = entry.sleep_ms.map(Duration::from_millis);
        entry.took_ms = u64::try_from(took.as_millis()).ok();
        // Withdraw before the entry is queued. The write that stores a backoff may also park the execution until the
        // next try, which ends the lease, and the marker needs the lease.
        if backoff.is_some() {
            Box::pin(output.withdraw(self)).await;
        }

        let mut state = self.run.state();
        // An error that no try follows is stored only once all other bodies have ended. The handler receives it only
        // then, and the journal must have the outcomes in the order in which the handler receives them.
        if is_final_error(&entry) {
            state.failures.hold_back(entry);
        } else {
            state.writes.push(entry);
        }
        Ok(Queued { after: state.journal.record(&self.name).map(|record| record.seq), backoff, took })
    }

    /// Decides and logs the consequence of a try. It changes no state of the run.
    fn classify(
        &self,
        tried: Result<NewEntry, HandlerError>,
        step: &Step,
        options: StepDefaults,
        kind: BodyKind,
        span: &Span,
    ) -> Verdict {
        let context = &self.run.context;
        // The error of a body that was cancelled or misused must not use up a retry.
        let counts = !context.token().is_cancelled() && !self.run.state().needs_fix();
        let least_ms = tried.as_ref().err().map_or(0, HandlerError::retry_after_ms);
        let is_bug = self.run.on_bug == OnBug::Park && tried.as_ref().is_err_and(HandlerError::is_panic);

        match tried.map_err(IntoOutcome::into_outcome) {
            // A body that watches the cancellation token may have returned with half of its work done. The result of a
            // shielded body still counts, or nothing would undo its effect.
            Ok(_) if kind == BodyKind::Plain && context.may_have_stopped_early() => Verdict::Discard,
            Ok(entry) => Verdict::Store(Box::new(entry)),
            Err(HandlerOutcome::Fail { reason, category, class }) if counts => {
                leasehold_fleet::mark_failed(span);
                tracing::warn!(parent: span, step = step.name(), category, reason, "a try of a step failed");
                let policy = options.into_policy();
                if is_bug && !should_retry(Some(&policy), 0, Some(class), &category) {
                    return Verdict::Halt(format!(
                        "step {:?} has a bug and allows no retry: {reason}; deploy a fix, then run \
                         `leasehold promote ID --now` to repeat the step with the same key, or cancel the execution",
                        self.name
                    ));
                }
                let failure = FailedTry { reason, category, class, least_ms, is_bug };
                Verdict::Store(Box::new(self.failure_entry(step, &policy, &failure)))
            }
            Err(HandlerOutcome::Fail { reason, .. }) => {
                if kind == BodyKind::Shielded && context.is_lease_lost() {
                    self.warn(&format!(
                        "a step failed after the worker lost its lease, so the failure is not recorded and the \
                         step's undo will not run: {reason}"
                    ));
                }
                Verdict::Discard
            }
            Err(delay) => Verdict::Delay(delay),
        }
    }

    /// Waits until a try has used its time, and returns its error. A shielded body also gets `cancel_grace`.
    async fn time_out(&self, timeout: Option<Duration>, kind: BodyKind) -> HandlerError {
        let Some(timeout) = timeout.filter(|timeout| *timeout < ENDLESS) else { return std::future::pending().await };
        let grace = if kind == BodyKind::Shielded { self.run.context.cancel_grace() } else { Duration::ZERO };
        self.run.context.engine().clock().sleep(timeout + grace).await;
        if kind == BodyKind::Shielded {
            self.warn("a step did not finish within its timeout and cancel_grace, so this try will not be undone");
        }
        HandlerError::transient(format!("the step timed out after {timeout:?}")).with_category(category::STEP_TIMEOUT)
    }

    /// Returns the `error` entry of a failed try. It has a backoff while retries are left, and is final otherwise.
    ///
    /// The final error of a bug is marked with `BUG_PREFIX`. The execution then parks, and tries the step again each
    /// time it wakes up, until a deployment fixes the code.
    fn failure_entry(&self, step: &Step, policy: &RetryPolicy, failure: &FailedTry) -> NewEntry {
        let FailedTry { reason, category, class, least_ms, is_bug } = failure;
        let allows_retry = |retries_used| should_retry(Some(policy), retries_used, Some(*class), category);
        // This is set only if a bug in this step has already parked the execution. It counts the tries before that.
        let earlier_tries = self.run.state().journal.bugs.tries_before_park(&self.name);
        // Those tries do not count, so if the fixed code fails with an ordinary error, it has all its retries again.
        let retries_used = step.retry_count.saturating_sub(earlier_tries.unwrap_or(0));

        // A step that panics again after such a park is not fixed yet, so it parks again without further retries.
        if *is_bug && (earlier_tries.is_some() || !allows_retry(retries_used)) {
            return error_entry(Some(step.name()), &format!("{BUG_PREFIX}{reason}"), category);
        }

        let mut entry = error_entry(Some(step.name()), reason, category);
        if allows_retry(retries_used) {
            let backoff_ms = delay_ms(&policy.backoff, retries_used, self.run.context.engine().entropy().unit());
            entry.sleep_ms = Some(backoff_ms.max(*least_ms));
        }
        entry
    }
}
