//! Defines what a method returns, and the text that its asker gets for an error.

use super::HookError;
use super::payload::Payload;
use futures::future::BoxFuture;

/// The result of a method.
pub enum Reply {
    /// The method has its result.
    Now(Result<Payload, HookError>),
    /// A task of its own produces the result, while the actor continues.
    Later(Box<LateReply>),
}

/// A result that is still to be computed.
pub struct LateReply {
    /// The computation.
    pub result: BoxFuture<'static, Result<Payload, HookError>>,
    /// True if it ends when its asker leaves.
    pub is_cancellable: bool,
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
