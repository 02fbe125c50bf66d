//! Carries a message or a reply of any type, and encodes it only for another node.

use bytes::Bytes;
use leasehold_contract::EngineResult;
use leasehold_core::wire;
use serde::Serialize;
use std::any::Any;

/// A value of the application, or its encoded form.
pub(super) type Payload = Box<dyn Content>;

pub(super) trait Content: Any + Send {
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

/// Takes the value out. Another type goes through its encoded form, so the owner's place does not change the result.
pub(super) fn unpack<T: 'static>(payload: Payload, decode: fn(&[u8]) -> EngineResult<T>) -> EngineResult<Box<T>> {
    if (&*payload as &dyn Any).is::<T>() {
        return Ok((payload as Box<dyn Any>).downcast().expect("the type was checked"));
    }
    decode(&payload.encode()?).map(Box::new)
}
