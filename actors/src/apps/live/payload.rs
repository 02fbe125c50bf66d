//! Carries a message, a reply or a published item of any type, and encodes it only for another node.
//!
//! A message to an actor on the same node is passed as a boxed value, which costs no serialisation.

use crate::cluster::protocol::MethodCall;
use bytes::Bytes;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::wire;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::borrow::Cow;
use std::sync::Arc;

/// A value of the application, or its encoded form.
pub type Payload = Box<dyn Content>;

/// A published value, which the subscribers of one node share.
pub type Item = Arc<dyn Content + Sync>;

/// A value that can travel to another node.
pub trait Content: Any + Send {
    /// Returns its encoded form.
    fn encode(&self) -> EngineResult<Bytes>;
}

impl<T: Serialize + Send + 'static> Content for T {
    fn encode(&self) -> EngineResult<Bytes> {
        wire::encode(self)
    }
}

/// A value as another node has sent it.
pub(super) struct Encoded(pub Bytes);

impl Content for Encoded {
    fn encode(&self) -> EngineResult<Bytes> {
        Ok(self.0.clone())
    }
}

/// The content of an envelope.
pub enum Message {
    /// A call of a live actor's method.
    Call {
        /// The method's name.
        method: Cow<'static, str>,
        /// The method's position on this node, which `Definition::prepare` fills in.
        index: usize,
        /// The argument.
        argument: Payload,
    },
    /// A request for the items of a topic.
    Subscribe(Cow<'static, str>),
}

impl Message {
    /// Returns the call of a method.
    pub const fn call(method: Cow<'static, str>, argument: Payload) -> Self {
        Self::Call { method, index: 0, argument }
    }

    /// Returns the call that another node has sent. Its argument stays encoded until the method's type is known.
    pub(super) fn received(call: MethodCall) -> Self {
        Self::call(call.method.into(), Box::new(Encoded(call.argument)))
    }

    /// Encodes the call for another node.
    pub(super) fn encode(&self) -> EngineResult<MethodCall> {
        match self {
            Self::Call { method, argument, .. } => {
                Ok(MethodCall { method: method.to_string(), argument: argument.encode()? })
            }
            Self::Subscribe(_) => Err(EngineError::invalid_input("a subscription has its own request")),
        }
    }

    /// Returns the name of the method that it runs.
    pub(super) fn method(&self) -> Cow<'static, str> {
        if let Self::Call { method, .. } = self { method.clone() } else { Cow::Borrowed("handle") }
    }
}

/// Converts an argument to `T`, or leaves it unchanged if that fails.
///
/// Another type goes through its encoded form, so the result is the same wherever the actor runs.
pub fn convert<T: Serialize + DeserializeOwned + Send + 'static>(payload: &mut Payload) -> EngineResult<()> {
    if !(&**payload as &dyn Any).is::<T>() {
        *payload = Box::new(wire::decode_message::<T>(&payload.encode()?)?);
    }
    Ok(())
}

/// Takes out a value that [`convert`] has accepted.
pub fn take<T: 'static>(payload: Payload) -> T {
    *(payload as Box<dyn Any>).downcast().expect("the value has been converted")
}

/// Takes out a reply.
pub fn unpack<T: DeserializeOwned + 'static>(payload: Payload) -> EngineResult<T> {
    if (&*payload as &dyn Any).is::<T>() { Ok(take(payload)) } else { wire::decode_answer(&payload.encode()?) }
}

/// Returns a copy of a published value.
pub fn read_item<T: DeserializeOwned + Clone + 'static>(item: &Item) -> EngineResult<T> {
    match (&**item as &dyn Any).downcast_ref::<T>() {
        Some(value) => Ok(value.clone()),
        None => wire::decode_answer(&item.encode()?),
    }
}
