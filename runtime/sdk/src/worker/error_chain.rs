//! Converts between [`HandlerError`] and the error types of an application.
//!
//! An error's *class* says whether it is retried. It must survive a round trip, as when `?` turns a `HandlerError` into
//! an `anyhow::Error` and the worker converts that back.
//!
//! `HandlerError` converts from every [`Error`], as a transient failure. So the SDK's own errors cannot implement that
//! trait, or the same conversion would apply to them and lose their class. Instead, they enter `anyhow` or a box with
//! an [`Original`] as their source, which the conversion back looks for. It has to be a source, because only the
//! sources of an arbitrary error can be downcast.
//!
//! The SDK's errors also dereference to `dyn Error`, as `anyhow::Error` does, which is all that thiserror's `#[from]`
//! needs.

use super::{HandlerError, SpendError};
use crate::StepFailed;
use ref_cast::RefCast;
use std::cell::OnceCell;
use std::error::Error;
use std::fmt::{self, Debug, Display, Formatter};
use std::ops::Deref;

tokio::task_local! {
    /// Set during a conversion, and holds the first `HandlerError` that the chain displays. That is the only way to
    /// find one that is no source, as in `.context(HandlerError::permanent(..))` or a field of an application's error.
    static DISPLAYED: OnceCell<HandlerError>;
}

impl Display for HandlerError {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let record = |first: &OnceCell<Self>| {
            first.get_or_init(|| self.clone());
        };
        // Outside a conversion there is nothing to record.
        DISPLAYED.try_with(record).unwrap_or_default();

        f.write_str(self.message())
    }
}

/// An error of the SDK at the end of a chain. The error before it displays the message.
#[derive(Debug)]
struct Original(HandlerError);

impl Display for Original {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "category {}", self.0.category())
    }
}

impl Error for Original {}

/// An error of the SDK in a box.
#[derive(Debug)]
struct Boxed(Original);

impl Display for Boxed {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(&self.0.0, f)
    }
}

impl Error for Boxed {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&self.0)
    }
}

/// An error of the SDK as the source of an application's error. The conversion back finds it by displaying it.
#[derive(Debug, RefCast)]
#[repr(transparent)]
struct Source<E>(E);

impl<E: Display> Display for Source<E> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(&self.0, f)
    }
}

impl<E: Debug + Display> Error for Source<E> {}

impl HandlerError {
    /// Converts a `Box<dyn Error + Send + Sync>`, for which Rust's coherence rules allow no `From`.
    ///
    /// The failure is transient, unless the box holds a `HandlerError` or the failure of a step.
    ///
    /// ```
    /// use leasehold_sdk::HandlerError;
    ///
    /// fn connect() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    ///     Err("connection refused".into())
    /// }
    ///
    /// let error = connect().map_err(HandlerError::from_boxed).unwrap_err();
    /// assert_eq!(error.message(), "connection refused");
    /// ```
    pub fn from_boxed(error: Box<dyn Error + Send + Sync + '_>) -> Self {
        Self::from_chain(&*error)
    }

    /// Joins the messages of a chain. Everything else comes from its outermost error of the SDK, if there is one.
    fn from_chain(error: &dyn Error) -> Self {
        DISPLAYED.sync_scope(OnceCell::new(), || {
            let converted = Self::from_sources(error);
            match DISPLAYED.with(|first| first.get().cloned()) {
                Some(outermost) => outermost.with_message(converted.message().to_owned()),
                None => converted,
            }
        })
    }

    /// Joins the messages of an error and its sources. If one source is an [`Original`], the result keeps its class and
    /// category.
    fn from_sources(error: &dyn Error) -> Self {
        let sources = std::iter::successors(error.source(), |source| (*source).source());
        let mut messages = vec![error.to_string()];

        for source in sources.clone() {
            let Some(Original(original)) = source.downcast_ref() else {
                // With `#[error("cannot read: {0}")]`, the last message already ends with its source.
                let message = source.to_string();
                if !messages.last().is_some_and(|last| last.ends_with(&message)) {
                    messages.push(message);
                }
                continue;
            };
            // The error before the original repeats its message, though a failed step omits its number of tries.
            messages.pop_if(|last| original.message().starts_with(last.as_str()));
            messages.push(original.message().to_owned());
            return original.clone().with_message(messages.join(": "));
        }

        if messages.iter().any(|message| is_joined_panic(message)) {
            return Self::panicked(messages.join(": "));
        }

        let converted = Self::converted(messages.join(": "));
        #[cfg(any(feature = "transact-postgres", feature = "transact-sqlite"))]
        let converted = converted.with_conflict(sources.clone().any(crate::transact::is_conflict));
        converted
    }
}

/// Returns true for the message of Tokio's `JoinError` after a panic, as from `spawn_blocking`. It goes by the text,
/// because the outermost error of a chain cannot be downcast.
fn is_joined_panic(message: &str) -> bool {
    let id = message.strip_prefix("task ").and_then(|rest| rest.split_once(" panicked"));
    id.is_some_and(|(id, _)| id.parse::<u64>().is_ok())
}

#[cfg(not(feature = "anyhow"))]
impl<E: Error> From<E> for HandlerError {
    fn from(error: E) -> Self {
        Self::from_chain(&error)
    }
}

// This is opt-in because it conflicts with an application's own `From` for a type that converts into a box.
#[cfg(feature = "anyhow")]
impl<'a, E: Into<Box<dyn Error + 'a>>> From<E> for HandlerError {
    fn from(error: E) -> Self {
        Self::from_chain(&*error.into())
    }
}

/// Adds `anyhow` context to the result of a step, a wait or a budget call. Needs the feature `anyhow`.
///
/// `anyhow::Context` does not apply to these results, because their errors do not implement [`Error`].
/// You can import both traits. If the compiler then finds two `context` methods, name the type, as in `parse::<u32>()`.
///
/// ```
/// use anyhow::Context;
/// use leasehold_sdk::{ErrorContext, Steps};
///
/// async fn order(id: u64, steps: Steps) -> anyhow::Result<u32> {
///     let price = steps.run("price", |_| async { "42".parse::<u32>().context("reading the price") });
///     Ok(price.await.context(format!("order {id}"))?)
/// }
/// ```
///
/// With the `anyhow` feature, an error type that converts into both `HandlerError` and `Box<dyn Error>` does not
/// compile as a handler's error. Remove one conversion. An async actor method that is a closure must specify its error
/// type, as in `anyhow::Ok(())`.
#[cfg(feature = "anyhow")]
pub trait ErrorContext<T>: Sized {
    /// Puts `context` before the error's message.
    fn context<C: Display + Send + Sync + 'static>(self, context: C) -> anyhow::Result<T> {
        self.with_context(|| context)
    }

    /// Like [`Self::context`], but builds the context only if there is an error.
    fn with_context<C: Display + Send + Sync + 'static>(self, context: impl FnOnce() -> C) -> anyhow::Result<T>;
}

/// Lets each of the SDK's errors convert into a box, `anyhow` and `eyre` without losing its class.
macro_rules! into_application_errors {
    ($($error:ty),*) => {$(
        impl Deref for $error {
            type Target = dyn Error + Send + Sync;

            fn deref(&self) -> &Self::Target {
                Source::ref_cast(self)
            }
        }

        impl From<$error> for Box<dyn Error + Send + Sync> {
            fn from(error: $error) -> Self {
                Box::new(Boxed(Original(error.into())))
            }
        }

        #[cfg(feature = "anyhow")]
        impl From<$error> for anyhow::Error {
            fn from(error: $error) -> Self {
                // As a context, the error stays available to `downcast_ref`.
                Self::new(Original(error.clone().into())).context(error)
            }
        }

        #[cfg(feature = "eyre")]
        impl From<$error> for eyre::Report {
            fn from(error: $error) -> Self {
                Self::new(Original(error.clone().into())).wrap_err(error)
            }
        }

        #[cfg(feature = "anyhow")]
        impl<T> ErrorContext<T> for Result<T, $error> {
            fn with_context<C: Display + Send + Sync + 'static>(self, context: impl FnOnce() -> C) -> anyhow::Result<T> {
                self.map_err(|error| anyhow::Error::from(error).context(context()))
            }
        }
    )*};
}

into_application_errors!(HandlerError, StepFailed, SpendError);
