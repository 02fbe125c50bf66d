//! Defines an application's actor without its types, so that the code that runs it is compiled only once.
//!
//! The SDK implements these traits for each typed actor. A [`Definition`] stands for a registered type of actor, and an
//! [`Instance`] for the value of one key, from its start hook to its stop hook.

use super::HookError;
use super::inputs::Inputs;
use super::payload::{Message, Payload};
use futures::future::BoxFuture;
use leasehold_contract::EngineResult;

/// The code of one kind of actors.
pub trait Definition: Send + Sync {
    /// Converts a message to the form that [`Instance::call`] takes, or returns the reason why this code cannot run it.
    fn prepare(&self, message: &mut Message) -> EngineResult<()>;

    /// Builds an instance, which includes its start hook.
    fn start(&self, inputs: Inputs) -> BoxFuture<'_, Result<Box<dyn Instance>, HookError>>;
}

/// The state of one key, from its start hook to its stop hook.
pub trait Instance: Send {
    /// Runs a message that the definition has prepared.
    fn call(&mut self, message: Message) -> BoxFuture<'_, Reply>;

    /// Runs the stop hook.
    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>>;

    /// Returns its timers, streams and topics.
    fn inputs(&mut self) -> &mut Inputs;
}

/// The result of a method.
pub enum Reply {
    /// The method has its result.
    Now(Result<Payload, HookError>),
    /// A task of its own produces the result, while the actor continues.
    Later(BoxFuture<'static, Result<Payload, HookError>>),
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
