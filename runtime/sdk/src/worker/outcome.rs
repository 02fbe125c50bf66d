//! Converts the return values of handlers into outcomes.
//!
//! [`HandlerOutcome`] carries only the reason, the category and the class of a failure. To tell a bug from an intended
//! failure, a workflow's run (`steps/ending.rs`) also needs to know where an error came from, so the conversion leaves
//! that in a task-local variable, which [`with_raised`] reads.
//!
//! The *class* of a failure says whether it can be retried, and its *category* is a name that retry policies can list.
//! In a mailbox, a *rejection* is a failure that refuses one message and lets the next one run.

use super::category;
use bytes::Bytes;
use leasehold_core::backoff::FailureClass;
use leasehold_core::mailbox::{REJECTED, is_rejection};
use leasehold_core::time::TimestampMs;
use leasehold_fleet::{HandlerContext, HandlerOutcome};
use serde::Serialize;
use std::borrow::Cow;
use std::cell::Cell;
use std::time::{Duration, SystemTime};

tokio::task_local! {
    /// The origin of the last error that the handler has turned into an outcome.
    static RAISED: Cell<Raised>;
    /// Set while the handler of a message is polled.
    static IN_MAILBOX: ();
    /// Tells the engine's time, which a test can skip.
    static CLOCK: HandlerContext;
}

/// The origin of a handler's error. [`HandlerOutcome`] has no room for it.
#[derive(Clone, Debug, Default, Eq)]
pub(crate) struct Raised {
    /// The names of the failed steps that caused the error.
    pub steps: Vec<String>,
    cause: Cause,
    /// True if the database asks for a repeat of the transaction.
    #[cfg(any(feature = "transact-postgres", feature = "transact-sqlite"))]
    is_conflict: bool,
}

/// The origin of an error's class.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Cause {
    /// The handler or the SDK has chosen the class.
    #[default]
    Chosen,
    /// `?` has converted another error.
    Converted,
    /// The body of a step has panicked, or a Tokio task that the handler has joined.
    Panic,
    /// It is permanent only because a step has used up its retries.
    FailedStep,
}

impl Raised {
    /// Returns true if `?` has converted the error, and the handler has chosen no class.
    pub fn is_converted(&self) -> bool {
        matches!(self.cause, Cause::Converted | Cause::Panic)
    }

    /// Returns the step whose failure the handler has passed on without choosing a class.
    pub fn uncaught_step(&self) -> Option<&str> {
        self.steps.first().filter(|_| self.cause == Cause::FailedStep).map(String::as_str)
    }
}

/// Ignores the cause, so that an error from `?` equals `HandlerError::transient` with the same message.
impl PartialEq for Raised {
    fn eq(&self, other: &Self) -> bool {
        self.steps == other.steps
    }
}

/// Awaits a handler, and also returns the origin of its error.
pub(crate) async fn with_raised<T>(handler: impl Future<Output = T>) -> (T, Raised) {
    RAISED.scope(Cell::default(), async { (handler.await, RAISED.with(Cell::take)) }).await
}

/// Awaits the handler of a message. Its permanent errors, also in the bodies of steps, become rejections.
pub(super) fn in_mailbox<F: Future>(handler: F) -> impl Future<Output = F::Output> {
    IN_MAILBOX.scope((), handler)
}

/// Awaits a handler whose delays count from the time of this context's engine.
pub(super) fn with_clock<F: Future>(context: &HandlerContext, handler: F) -> impl Future<Output = F::Output> + use<F> {
    CLOCK.scope(context.clone(), handler)
}

/// A handler's return value.
///
/// A handler of `on` completes without a result for `()`, with JSON for `Json<T>`, and with raw bytes for `String`,
/// `&'static str`, `Vec<u8>` and `Bytes`. A Rust caller can read such bytes as a `String`, unless the text is `null` or
/// a JSON string, array or object, so return `Json<String>` to be safe. `Err` fails the attempt, and
/// `HandlerOutcome::Cancel` cancels the execution.
pub trait IntoOutcome {
    /// Converts the value into the outcome reported to the engine.
    fn into_outcome(self) -> HandlerOutcome;
}

/// A handler's return value that is stored as JSON, as in `Ok(Json(receipt))`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Json<T>(pub T);

impl IntoOutcome for HandlerOutcome {
    fn into_outcome(self) -> HandlerOutcome {
        match self {
            Self::Delay(until) => HandlerError::delay(until).into_outcome(),
            other => other,
        }
    }
}

impl IntoOutcome for () {
    fn into_outcome(self) -> HandlerOutcome {
        HandlerOutcome::Complete(None)
    }
}

impl IntoOutcome for Bytes {
    fn into_outcome(self) -> HandlerOutcome {
        HandlerOutcome::Complete(Some(self))
    }
}

impl IntoOutcome for Vec<u8> {
    fn into_outcome(self) -> HandlerOutcome {
        Bytes::from(self).into_outcome()
    }
}

impl IntoOutcome for String {
    fn into_outcome(self) -> HandlerOutcome {
        Bytes::from(self).into_outcome()
    }
}

impl IntoOutcome for &'static str {
    fn into_outcome(self) -> HandlerOutcome {
        Bytes::from_static(self.as_bytes()).into_outcome()
    }
}

impl<T: Serialize> IntoOutcome for Json<T> {
    fn into_outcome(self) -> HandlerOutcome {
        match crate::json::to_vec(&self.0) {
            Ok(json) => json.into_outcome(),
            Err(error) => HandlerError::permanent(format!("the result cannot be serialized as JSON: {error}"))
                .with_category(category::HANDLER_RESULT)
                .into_outcome(),
        }
    }
}

impl<T: IntoOutcome, E: Into<HandlerError>> IntoOutcome for Result<T, E> {
    fn into_outcome(self) -> HandlerOutcome {
        match self {
            Ok(value) => value.into_outcome(),
            Err(error) => error.into().into_outcome(),
        }
    }
}

/// A handler's failure: its message, its category, and whether it is retried.
///
/// `?` converts any [`std::error::Error`] into a transient failure of the category `handler_error`, with the messages
/// of all its sources. For a `Box<dyn Error + Send + Sync>`, use [`Self::from_boxed`].
///
/// The Cargo feature `anyhow` also converts `anyhow::Error`, `String` and `Box<dyn Error>`, so handlers, steps and
/// async actor methods can return `anyhow::Result`. A `HandlerError` keeps its class and category inside `anyhow`,
/// as in `bail!(HandlerError::permanent("card declined"))`. The feature `eyre` does the same for `eyre::Result`.
///
/// Your own error type keeps the class of a `HandlerError` or a failed step that is its source, as with thiserror's
/// `#[from]`, or that it displays, as with `#[error("{}", HandlerError::permanent("card declined"))]`.
///
/// The outermost `HandlerError` of a chain decides. If a variant has one as its source and displays another, the
/// displayed one decides. An error that you rebuild from text, as with `anyhow!("{error}")`, is transient. With eyre,
/// add context to a step with `.map_err(eyre::Report::from).wrap_err(..)`.
///
/// ```
/// use leasehold_sdk::HandlerError;
///
/// async fn import(path: String) -> Result<(), HandlerError> {
///     let text = std::fs::read_to_string(path)?; // retried, if the task has retries
///     if text.is_empty() {
///         return Err(HandlerError::permanent("the file is empty").with_category("empty"));
///     }
///     Ok(())
/// }
/// ```
///
/// With your own error type:
///
/// ```
/// use leasehold_sdk::{HandlerError, StepFailed};
///
/// #[derive(Debug, thiserror::Error)]
/// enum ShopError {
///     #[error("the bank is unreachable")]
///     Bank(#[from] std::io::Error), // is retried
///
///     #[error("{}", HandlerError::permanent(format!("card declined: {}", .0)).with_category("declined"))]
///     Declined(String), // is not retried
///
///     #[error(transparent)]
///     Step(#[from] StepFailed), // keeps the step's category, and does not run the step again
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandlerError {
    message: String,
    category: Cow<'static, str>,
    class: FailureClass,
    /// The time at which the handler runs again, in place of a failure.
    retry_at: Option<TimestampMs>,
    /// The shortest pause before a step's next try.
    retry_after_ms: u64,
    raises: Raised,
}

impl HandlerError {
    /// Returns a failure of any class. [`Self::transient`] and [`Self::permanent`] cover the usual two.
    pub fn new(message: impl Into<String>, class: FailureClass) -> Self {
        let category = Cow::Borrowed(category::HANDLER_ERROR);
        Self { message: message.into(), category, class, retry_at: None, retry_after_ms: 0, raises: Raised::default() }
    }

    /// Returns a failure that is retried, if the step or the execution has a retry left.
    pub fn transient(message: impl Into<String>) -> Self {
        Self::new(message, FailureClass::Transient)
    }

    /// A failure that will happen again: never retried. In a mailbox it rejects the message, and the next one runs.
    pub fn permanent(message: impl Into<String>) -> Self {
        Self::new(message, FailureClass::Permanent)
    }

    /// Runs the handler again at this time without using a retry, for example after an HTTP 429.
    ///
    /// It is [`HandlerOutcome::Delay`] for code that returns a `Result`, such as a typed handler or a step.
    pub fn delay(until: TimestampMs) -> Self {
        match leasehold_input::instant_ms(until.0) {
            Ok(_) => Self::transient("the handler requested a delay").delayed(until),
            Err(error) => Self::permanent(format!("delay: {error}")).with_category(category::HANDLER_RESULT),
        }
    }

    /// Runs the handler again after this pause, without using a retry. The pause counts on the engine's clock.
    pub fn delay_for(pause: Duration) -> Self {
        #[expect(clippy::disallowed_methods, reason = "a thread that the handler has started has no other clock")]
        let now = CLOCK.try_with(HandlerContext::now).unwrap_or_else(|_| SystemTime::now().into());
        let until = now.plus(crate::queueing::ceil_ms(pause)).min(leasehold_core::steps::NEVER);
        Self::transient("the handler requested a delay").delayed(until)
    }

    /// Returns the failure for an error that `?` has converted.
    pub(super) fn converted(message: String) -> Self {
        let mut error = Self::transient(message);
        error.raises.cause = Cause::Converted;
        error
    }

    pub(crate) fn with_message(self, message: String) -> Self {
        Self { message, ..self }
    }

    /// Returns the failure for a panic of a step's body, or of a joined Tokio task.
    pub(crate) fn panicked(message: String) -> Self {
        let mut error = Self::transient(message).with_category(category::HANDLER_PANIC);
        error.raises.cause = Cause::Panic;
        error
    }

    pub(crate) fn is_panic(&self) -> bool {
        self.raises.cause == Cause::Panic
    }

    /// Sets the category, which a retry policy's `retryable_categories` can list.
    #[must_use]
    pub fn with_category(mut self, category: impl Into<Cow<'static, str>>) -> Self {
        self.category = category.into();
        self
    }

    /// Sets the least pause before a step's next try, such as a provider's `Retry-After`.
    ///
    /// The try still uses a retry. Outside the body of a step, the task's own backoff applies.
    #[must_use]
    pub fn with_retry_after(mut self, pause: Duration) -> Self {
        self.retry_after_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        self
    }

    pub(crate) const fn retry_after_ms(&self) -> u64 {
        self.retry_after_ms
    }

    /// Changes the class.
    #[must_use]
    pub fn with_class(mut self, class: FailureClass) -> Self {
        self.class = class;
        self.retry_at = None;
        self.raises.cause = Cause::Chosen;
        self
    }

    /// Records the failed steps that caused this error. With `is_rejection`, the class counts as the handler's own
    /// choice, so the error can reject a message.
    pub(crate) fn raising(mut self, names: Vec<String>, is_rejection: bool) -> Self {
        self.raises.steps = names;
        self.raises.cause = if is_rejection { Cause::Chosen } else { Cause::FailedStep };
        self
    }

    /// Returns the message, with those of all sources.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the category.
    pub fn category(&self) -> &str {
        &self.category
    }

    /// Returns false for a delay, and for a failure of the SDK itself.
    pub(crate) fn is_of_handler(&self) -> bool {
        self.retry_at.is_none() && !category::UNCHOSEN.contains(&self.category())
    }

    /// Returns the category to store. In a mailbox, a permanent error that the handler has chosen gets the prefix
    /// [`REJECTED`], which tells the engine to continue with the next message.
    fn marked_category(&self) -> String {
        let rejects = self.class == FailureClass::Permanent
            && self.raises.cause != Cause::FailedStep
            && !category::UNCHOSEN.contains(&&*self.category)
            && IN_MAILBOX.try_with(|()| ()).is_ok();
        let prefix = if rejects && !is_rejection(&self.category) { REJECTED } else { "" };
        [prefix, &self.category].concat()
    }

    /// Turns it into a delay, which costs no attempt.
    pub(crate) const fn delayed(mut self, until: TimestampMs) -> Self {
        self.retry_at = Some(until);
        self
    }
}

#[cfg(any(feature = "transact-postgres", feature = "transact-sqlite"))]
impl HandlerError {
    /// Returns true if the database has aborted a transaction that should simply be repeated, and the handler has not
    /// changed the error's class.
    pub(crate) fn is_conflict(&self) -> bool {
        self.raises.is_conflict && self.class == FailureClass::Transient
    }

    pub(super) const fn with_conflict(mut self, is_conflict: bool) -> Self {
        self.raises.is_conflict = is_conflict;
        self
    }
}

impl IntoOutcome for HandlerError {
    fn into_outcome(self) -> HandlerOutcome {
        if let Some(until) = self.retry_at {
            return HandlerOutcome::Delay(until);
        }
        let category = self.marked_category();

        // `RAISED` is unset for a handler without steps, where nothing reads it.
        RAISED.try_with(|raised| raised.set(self.raises)).unwrap_or_default();
        HandlerOutcome::Fail { reason: self.message, category, class: self.class }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_become_results() {
        assert_eq!(().into_outcome(), HandlerOutcome::Complete(None));
        assert_eq!(String::new().into_outcome(), HandlerOutcome::Complete(Some(Bytes::new())));
        assert_eq!(Json([1, 2]).into_outcome(), HandlerOutcome::Complete(Some(Bytes::from_static(b"[1,2]"))));
    }

    #[test]
    fn a_source_that_the_message_already_shows_is_not_repeated() {
        #[derive(Debug, thiserror::Error)]
        #[error("cannot read: {0}")]
        struct Unreadable(#[from] std::io::Error);

        let error = HandlerError::from(Unreadable(std::io::Error::other("disk full")));
        assert_eq!(error.message(), "cannot read: disk full");
    }

    #[test]
    fn errors_carry_their_sources_and_a_chosen_category() {
        let parse = || -> Result<u8, HandlerError> { Ok("x".parse::<u8>()?) };
        let Err(error) = parse() else { panic!("x is no number") };
        let outcome = error.with_category("bad_number").with_class(FailureClass::Permanent).into_outcome();
        let HandlerOutcome::Fail { reason, category, class } = outcome else { panic!("not failed") };
        assert_eq!((reason.as_str(), category.as_str()), ("invalid digit found in string", "bad_number"));
        assert_eq!(class, FailureClass::Permanent);
    }
}
