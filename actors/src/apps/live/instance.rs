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
use std::borrow::Cow;

/// Writes the reply of one method as JSON.
pub type ToJson = fn(Payload) -> EngineResult<Bytes>;

/// The facts about a method that the engine needs before it calls that method.
#[derive(Clone)]
pub struct Signature {
    /// The name by which messages call it.
    pub name: Cow<'static, str>,
    /// Turns an argument into the method's type, which for one from another node means decoding it.
    pub convert: fn(&mut Payload) -> EngineResult<()>,
    /// True if it returns a `Later`.
    pub may_reply_late: bool,
    /// True if it is a plain function that an asker may run itself.
    pub is_pure: bool,
}

/// The code of one kind of actors.
pub trait Definition: Send + Sync {
    /// Returns its methods. A method's position in this list is its *index*.
    fn signatures(&self) -> Box<[Signature]>;

    /// Returns the call of an exposed method with a JSON argument, and the function that writes its reply.
    fn read_json(&self, method: &str, argument: &[u8]) -> EngineResult<(Message, ToJson)>;

    /// Builds an instance, which includes its start hook.
    fn start(&self, inputs: Inputs) -> BoxFuture<'_, Result<Box<dyn Instance>, HookError>>;
}

/// The state of one key, from its start hook to its stop hook.
pub trait Instance: Send {
    /// Runs the method with this index, whose [`Signature`] has converted the argument.
    fn call(&mut self, index: usize, argument: Payload) -> BoxFuture<'_, Reply>;

    /// Like [`Self::call`], for a pure method.
    fn call_pure(&mut self, index: usize, argument: Payload) -> Result<Payload, HookError>;

    /// Runs the stop hook.
    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>>;

    /// Returns its access to the engine.
    fn inputs(&mut self) -> &mut Inputs;
}
