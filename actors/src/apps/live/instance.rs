//! Defines an application's actor without its types, so that the code that runs it is compiled only once.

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
    fn start(&self, inputs: Inputs) -> BoxFuture<'_, Result<Box<dyn Instance>, StartFailure>>;

    /// Returns false for a keyed actor, which has neither named methods nor inputs.
    fn is_live(&self) -> bool {
        false
    }
}

/// The state of one key, from its start hook to its stop hook.
pub trait Instance: Send {
    /// Runs a message that the definition has prepared.
    fn call(&mut self, message: Message) -> BoxFuture<'_, Reply>;

    /// Runs the stop hook.
    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>>;

    /// Returns its timers, streams and topics.
    fn inputs(&mut self) -> Option<&mut Inputs>;
}

/// The result of a method.
pub enum Reply {
    /// The method has its result.
    Now(Result<Payload, HookError>),
    /// A task of its own produces the result, while the actor continues.
    Later(BoxFuture<'static, Result<Payload, HookError>>),
}

/// The reason why an instance did not start.
#[derive(Debug)]
pub enum StartFailure {
    /// The constructor of a keyed actor has panicked with this text. That fails the first message, even a tell.
    Constructor(String),
    /// The start hook has returned an error.
    Hook(HookError),
}

/// Returns the message of an error, followed by those of its sources.
pub(super) fn describe(error: &HookError) -> String {
    let chain = std::iter::successors(Some(&**error as &dyn std::error::Error), |error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
