//! Defines the options that a worker or a task sets for all its steps: retries, timeouts, and the reaction to an error
//! or a bug.

use crate::worker::HandlerError;
use leasehold_core::policy::{Backoff, RetryPolicy};
use std::time::Duration;

/// The reaction to the error of a body; see [`Run::on_error`](super::Run::on_error).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnError {
    /// Leaves the error as it is.
    Keep,
    /// Delays the execution for this time, and then calls the body again. That stores no error and uses no retry.
    Delay(Duration),
    /// Makes the error final.
    Permanent,
}

/// The options of steps that set none. For each option a step overrides its task, and a task its worker.
///
/// ```
/// # use leasehold_sdk::{StepDefaults, WorkerBuilder};
/// # use std::time::Duration;
/// # async fn example(worker: WorkerBuilder) -> anyhow::Result<()> {
/// let worker = worker.step_defaults(StepDefaults::new().retries(10).timeout(Duration::from_secs(30)));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
#[must_use = "defaults do nothing until they are given to a task or a worker"]
pub struct StepDefaults {
    pub(super) retries: Option<u32>,
    pub(super) backoff: Option<Backoff>,
    /// The categories of errors that are retried.
    categories: Option<Vec<String>>,
    pub(super) timeout: Option<Duration>,
    pub(super) on_error: Option<fn(&HandlerError) -> OnError>,
}

impl StepDefaults {
    /// Returns defaults that change nothing.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the default of [`Run::retries`](super::Run::retries).
    pub const fn retries(mut self, retries: u32) -> Self {
        self.retries = Some(retries);
        self
    }

    /// Sets the default of [`Run::backoff`](super::Run::backoff).
    pub const fn backoff(mut self, backoff: Backoff) -> Self {
        self.backoff = Some(backoff);
        self
    }

    /// Sets the default of [`Run::retry_policy`](super::Run::retry_policy).
    pub fn retry_policy(mut self, policy: RetryPolicy) -> Self {
        self.categories = Some(policy.retryable_categories);
        self.retries(policy.max_retries).backoff(policy.backoff)
    }

    /// Sets the default of [`Run::timeout`](super::Run::timeout).
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Sets the default of [`Run::on_error`](super::Run::on_error).
    pub const fn on_error(mut self, react: fn(&HandlerError) -> OnError) -> Self {
        self.on_error = Some(react);
        self
    }

    /// Returns the defaults for the steps of a message whose failure would pause its mailbox. The retries last about a
    /// day, like those of the message itself.
    pub(crate) fn patient() -> Self {
        let backoff =
            Backoff::Exponential { initial_delay_ms: 1000, max_delay_ms: 600_000, multiplier: 2.0, jitter: false };
        Self::new().retries(150).backoff(backoff)
    }

    /// Fills the options that are not set.
    pub(crate) fn or(&self, wider: &Self) -> Self {
        Self {
            retries: self.retries.or(wider.retries),
            backoff: self.backoff.or(wider.backoff),
            categories: self.categories.as_ref().or(wider.categories.as_ref()).cloned(),
            timeout: self.timeout.or(wider.timeout),
            on_error: self.on_error.or(wider.on_error),
        }
    }

    /// Returns the retry policy, with the engine's defaults for the options that are not set.
    pub(super) fn into_policy(self) -> RetryPolicy {
        let usual = RetryPolicy::default();
        RetryPolicy {
            max_retries: self.retries.unwrap_or(usual.max_retries),
            backoff: self.backoff.unwrap_or(usual.backoff),
            retryable_categories: self.categories.unwrap_or(usual.retryable_categories),
        }
    }
}

/// The advice that comes with each park for a bug.
pub(super) const FAIL_ON_PURPOSE: &str =
    "deploy a fix or cancel the execution, and return HandlerError::permanent to fail on purpose";

/// The reaction to a bug in a workflow, once a step is stored and the retries are spent.
///
/// These failures count as bugs:
///
/// * A panic in the handler, a step or a child.
/// * An error that `?` has converted outside a step.
/// * A result that cannot be stored.
/// * An uncaught [`StepFailed`](super::StepFailed) for a message that does not decode.
///
/// A [`HandlerError`] that the handler has built itself, as with `HandlerError::permanent`, is never a bug.
///
/// ```
/// # use leasehold_sdk::{OnBug, WorkerBuilder};
/// # async fn example(worker: WorkerBuilder) -> anyhow::Result<()> {
/// let worker = worker.on_bug(OnBug::Fail);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnBug {
    /// Fails the execution, which starts its undos.
    Fail,
    /// Parks the execution until you deploy a fix, as a [misuse of steps](super#misuse) does.
    ///
    /// A workflow that has neither stored a step nor started a `wait` still fails. But a workflow's child or ask
    /// parks even without steps, because its failure would start the parent's undos. That includes a payload that it
    /// cannot decode.
    ///
    /// The handler cannot catch a step's panic. Its error in the journal starts with `[programming error]`. Each
    /// wake-up tries that step once, with the same idempotency key. If it then gets an ordinary error, it has all its
    /// retries again. A step that allows no retry waits for `leasehold promote` instead.
    ///
    /// A parked actor method, or a parked task with an ordered key, blocks the later ones of that actor or key.
    #[default]
    Park,
}
