//! Carries a message, a reply or a published item of any type, and encodes it only for another node.
//!
//! A message to an actor on the same node is passed as a boxed value, which costs no serialisation.

use super::chain::Chain;
use crate::cluster::protocol::MethodCall;
use bytes::Bytes;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::wire;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

/// A value of the application, or its encoded form.
pub type Payload = Box<dyn Content>;

/// A published value, which the subscribers of one node share.
pub type Item = Arc<Published<dyn Content + Sync>>;

/// A larger argument or reply is encoded on a thread of its own, so that it delays no other actor.
pub(crate) const LARGE_BYTES: usize = 64 << 10;

/// The memory that a queued item takes beside its value.
const ITEM_OVERHEAD: usize = 64;

/// A value for subscribers, with its size once that has been measured.
pub struct Published<T: ?Sized> {
    bytes: OnceLock<usize>,
    pub(super) value: T,
}

impl<T: Content + Sync> Published<T> {
    /// Wraps a value.
    pub fn item(value: T) -> Item {
        Arc::new(Self { bytes: OnceLock::new(), value })
    }
}

impl Published<dyn Content + Sync> {
    /// Estimates its memory from its encoded form, if it has one.
    pub(super) fn bytes(&self) -> usize {
        let measure = || self.value.encode().map_or(size_of_val(&self.value), |encoded| encoded.len());
        ITEM_OVERHEAD + *self.bytes.get_or_init(measure)
    }
}

/// A value that can travel to another node.
pub trait Content: Any + Send {
    /// Returns its encoded form. Fails early if that would exceed `bytes_max`.
    fn encode_within(&self, bytes_max: usize) -> EngineResult<Bytes>;

    /// Returns its encoded form.
    fn encode(&self) -> EngineResult<Bytes> {
        self.encode_within(usize::MAX)
    }
}

impl<T: Serialize + Send + 'static> Content for T {
    fn encode_within(&self, bytes_max: usize) -> EngineResult<Bytes> {
        wire::encode_value_within(self, bytes_max)
    }
}

/// A value as another node has sent it.
pub(super) struct Encoded(pub Bytes);

impl Content for Encoded {
    fn encode_within(&self, bytes_max: usize) -> EngineResult<Bytes> {
        let fits = self.0.len() <= bytes_max;
        fits.then(|| self.0.clone()).ok_or_else(|| EngineError::invalid_input(format!("it exceeds {bytes_max} bytes")))
    }
}

/// A call of a live actor's method.
pub struct Message {
    /// The method's name.
    pub(super) method: Cow<'static, str>,
    /// The argument.
    pub(super) argument: Payload,
    /// The method's index on this node, which `Kind::prepare` fills in.
    pub(super) index: usize,
    pub(super) chain: Chain,
}

impl Message {
    /// Returns the call of a method.
    #[inline]
    pub fn call(method: Cow<'static, str>, argument: Payload) -> Self {
        Self { method, argument, index: 0, chain: Chain::default() }
    }

    /// Returns the call that another node has sent. Its argument stays encoded until the method's type is known.
    pub(super) fn received(call: MethodCall) -> Self {
        let message = Self::call(call.method.into(), Box::new(Encoded(call.argument)));
        Self { chain: Chain::received(call.chain), ..message }
    }

    /// Encodes the call for another node, with the trace of the current span.
    pub(super) fn encode(&self) -> EngineResult<MethodCall> {
        self.encode_within(usize::MAX)
    }

    /// Like [`Self::encode`], but fails early if the argument would exceed `bytes_max`.
    pub(super) fn encode_within(&self, bytes_max: usize) -> EngineResult<MethodCall> {
        Ok(MethodCall {
            method: self.method.to_string(),
            argument: self.argument.encode_within(bytes_max)?,
            chain: self.chain.encode(),
            trace: leasehold_fleet::current_trace(),
        })
    }
}

/// Reads an argument from JSON. As between nodes, an unknown field is refused, so that it is not silently lost.
pub fn from_json<T: Serialize + DeserializeOwned + Send + 'static>(json: &[u8]) -> Result<Payload, String> {
    let value: serde_json::Value = serde_json::from_slice(json).map_err(|error| error.to_string())?;
    let mut unknown = None;
    let read = serde_ignored::deserialize(&value, |path| unknown = unknown.take().or_else(|| is_set(&value, &path)));
    let argument: T = read.map_err(|error| error.to_string())?;
    unknown.map_or_else(|| Ok(Box::new(argument) as Payload), |field| Err(format!("unknown field `{field}`")))
}

/// Returns the path of a field as text, unless it is `null`. That is how serde writes a new optional field.
fn is_set(value: &serde_json::Value, path: &serde_ignored::Path<'_>) -> Option<String> {
    let text = path.to_string();
    let pointer: String = text.split('.').filter(|part| *part != "?").flat_map(|part| ["/", part]).collect();
    value.pointer(&pointer).is_none_or(|field| !field.is_null()).then_some(text)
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
    if (&*payload as &dyn Any).is::<T>() { Ok(take(payload)) } else { wire::decode_value(&payload.encode()?) }
}

/// Returns a copy of a published value.
pub fn read_item<T: DeserializeOwned + Clone + 'static>(item: &Item) -> EngineResult<T> {
    match (&item.value as &dyn Any).downcast_ref::<T>() {
        Some(value) => Ok(value.clone()),
        None => wire::decode_value(&item.value.encode()?),
    }
}
