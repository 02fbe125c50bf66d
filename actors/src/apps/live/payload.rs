//! Carries a message, a reply or a published item of any type, and encodes it only for another node.
//!
//! A message to an actor on the same node is passed as a boxed value, which costs no serialisation.
//! A *definition* is the code of one kind of actors.

use crate::engine::EngineHandle;
use bytes::Bytes;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::wire;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::any::{Any, type_name};
use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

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
    /// A message as it arrives from another node.
    Plain(Payload),
    /// A call of a live actor's method.
    Call {
        /// The method's name.
        method: Cow<'static, str>,
        /// The method's position on this node, which the definition fills in.
        index: usize,
        /// The argument.
        argument: Payload,
    },
    /// A request for the items of a topic.
    Subscribe(Cow<'static, str>),
}

/// A call between nodes. The method's name is inside the message, because a 0.5.0 node rejects new request fields.
#[derive(Serialize, Deserialize)]
struct EncodedCall {
    leasehold_method: Cow<'static, str>,
    argument: Bytes,
}

impl Message {
    /// Returns the call of a method.
    pub const fn call(method: Cow<'static, str>, argument: Payload) -> Self {
        Self::Call { method, index: 0, argument }
    }

    /// Turns a call that another node has sent back into a [`Self::Call`].
    pub fn decode_call(&mut self) -> EngineResult<()> {
        if let Self::Plain(value) = self {
            let EncodedCall { leasehold_method, argument } = wire::decode_message(&value.encode()?)?;
            *self = Self::call(leasehold_method, Box::new(Encoded(argument)));
        }
        Ok(())
    }

    pub(super) fn encode(&self) -> EngineResult<Bytes> {
        match self {
            Self::Plain(value) => value.encode(),
            Self::Call { method, argument, .. } => {
                wire::encode(&EncodedCall { leasehold_method: method.clone(), argument: argument.encode()? })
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

/// Makes [`check_encoding`] warn on this node.
pub fn enable_encoding_checks(engine: &EngineHandle) {
    engine.node.kinds.checks_encoding.store(true, Ordering::Relaxed);
}

/// On a test node, warns if a value could not travel between nodes.
///
/// It only warns, because a program with one node may send values that have no encoding, such as channels.
pub fn check_encoding<T: Serialize>(
    engine: &EngineHandle,
    kind: &str,
    value: &T,
    decode: fn(&[u8]) -> EngineResult<T>,
) {
    if engine.node.kinds.checks_encoding.load(Ordering::Relaxed)
        && let Err(error) = wire::encode(value).and_then(|bytes| decode(&bytes))
    {
        warn_of_encoding(kind, type_name::<T>(), &error);
    }
}

fn warn_of_encoding(kind: &str, value_type: &str, error: &EngineError) {
    tracing::warn!(kind, value_type, %error, "a live actor's value cannot be serialized, so it would fail in a cluster");
}
