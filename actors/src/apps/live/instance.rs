//! Defines an application's actor without its types, so that the code that runs it is compiled only once.
//!
//! The SDK implements these traits for each typed actor. A [`Definition`] stands for a registered type of actor, and an
//! [`Instance`] for the value of one key, from its start hook to its stop hook.

use super::HookError;
use super::inputs::Inputs;
use super::payload::{Message, Payload};
use super::reply::Reply;
use bytes::Bytes;
use futures::future::BoxFuture;
use leasehold_contract::EngineResult;

/// Writes the reply of one method as JSON.
pub type ToJson = fn(Payload) -> EngineResult<Bytes>;

/// The code of one kind of actors.
pub trait Definition: Send + Sync {
    /// Converts a message to the form that [`Instance::call`] takes, or returns the reason why this code cannot run it.
    fn prepare(&self, message: &mut Message) -> EngineResult<()>;

    /// Returns true if any method is [pure](Instance::call_pure).
    fn has_pure_methods(&self) -> bool;

    /// Returns the call of an exposed method with a JSON argument, and the function that writes its reply.
    fn read_json(&self, method: &str, argument: &[u8]) -> EngineResult<(Message, ToJson)>;

    /// Builds an instance, which includes its start hook.
    fn start(&self, inputs: Inputs) -> BoxFuture<'_, Result<Box<dyn Instance>, HookError>>;
}

/// The state of one key, from its start hook to its stop hook.
pub trait Instance: Send {
    /// Runs a message that the definition has prepared.
    fn call(&mut self, message: Message) -> BoxFuture<'_, Reply>;

    /// Like [`Self::call`], for a message whose `is_pure` is set: its method is a plain function.
    fn call_pure(&mut self, message: Message) -> Result<Payload, HookError>;

    /// Runs the stop hook.
    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>>;

    /// Returns its access to the engine.
    fn inputs(&mut self) -> &mut Inputs;
}
