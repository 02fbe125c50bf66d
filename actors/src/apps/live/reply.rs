//! Defines what a method returns, and the text that its asker gets for an error.

use super::HookError;
use super::payload::{Encoded, Payload};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};

/// The result of a method.
pub enum Reply {
    /// The method has its result.
    Now(Result<Payload, HookError>),
    /// A task of its own produces the result, while the actor continues.
    Later {
        /// The work of that task.
        result: BoxFuture<'static, Result<Payload, HookError>>,
        /// True if the task ends when its asker leaves.
        is_cancellable: bool,
    },
}

impl Reply {
    /// Encodes the result for another node. The actor does this, so that a large reply delays no other actor's.
    ///
    /// A value without an encoding stays as it is, and fails when it is sent.
    pub(super) fn encoded(self) -> Self {
        let encode = |value: Payload| value.encode().map_or(value, |bytes| Box::new(Encoded(bytes)));
        match self {
            Self::Now(result) => Self::Now(result.map(encode)),
            Self::Later { result, is_cancellable } => {
                Self::Later { result: result.map_ok(encode).boxed(), is_cancellable }
            }
        }
    }
}

/// Returns the message of an error, followed by those of its sources that it does not already end with.
pub(super) fn describe(error: &HookError) -> String {
    let sources = std::iter::successors(error.source(), |error| error.source()).map(ToString::to_string);
    sources.fold(
        error.to_string(),
        |text, source| if text.ends_with(&source) { text } else { format!("{text}: {source}") },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Wrapper(&'static str, std::io::Error);

    impl std::fmt::Display for Wrapper {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str(self.0)
        }
    }

    impl std::error::Error for Wrapper {
        fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
            Some(&self.1)
        }
    }

    #[test]
    fn a_cause_is_named_once() {
        for text in ["cannot save", "cannot save: disk full"] {
            let error: HookError = Box::new(Wrapper(text, std::io::Error::other("disk full")));
            assert_eq!(describe(&error), "cannot save: disk full");
        }
    }
}
